package cachestore

import (
	"errors"
	"reflect"
	"time"

	"warren.io/warren/apis/meta"
)

// Only a node itself says how it is reached. If its disk was copied to another machine, both do, each as soon as it learns what the other
// has said, and every manager writes that to its disk. So a node that reports too often pauses.
const (
	maxOwnReports = 60
	// maxRepeats is how many reports may repeat a value, which somebody must have overwritten.
	// A node that starts has much to report, but all of it is new.
	maxRepeats      = 15
	ownReportWindow = 10 * time.Second
	ownReportPause  = time.Minute
)

var errDuplicateNode = errors.New("the description of this node keeps changing: does another machine have a copy of its disk? Run warren reset on one of them, and join it again")

// reportLimiter counts what a node reports about itself.
type reportLimiter struct {
	since   time.Time
	count   int
	repeats int
	until   time.Time // the pause ends
	last    patch     // the values reported in this window, by path
}

// add counts a report, and reports whether the node seems to have a twin. Too much news only waits for the next window.
func (c *reportLimiter) add(now time.Time, report patch) (hasTwin bool) {
	if now.Sub(c.since) >= ownReportWindow {
		*c = reportLimiter{since: now, last: patch{}}
	}
	c.count++
	if c.record("", report) {
		c.repeats++
	}
	switch {
	case c.repeats >= maxRepeats:
		c.until = now.Add(ownReportPause)
		return true
	case c.count >= maxOwnReports:
		c.until = c.since.Add(ownReportWindow)
	}
	return false
}

// record remembers the values of a report, and reports whether one of them is the same as last time.
func (c *reportLimiter) record(parent string, report patch) (repeats bool) {
	for name, value := range report {
		path := parent + "." + name
		if fields, ok := value.(map[string]any); ok {
			repeats = c.record(path, fields) || repeats
			continue
		}
		if last, ok := c.last[path]; ok && reflect.DeepEqual(last, value) {
			repeats = true
		}
		c.last[path] = value
	}
	return repeats
}

// isOwnNode reports whether an object is this node. The mutex is held.
func (r *reporter) isOwnNode(key meta.Key) bool {
	return key.Kind == "Node" && key.Name == r.config.Node
}

// retryAfter returns when an object may be sent. The mutex is held.
func (r *reporter) retryAfter(key meta.Key, e *entry) time.Time {
	if r.isOwnNode(key) && r.limiter.until.After(e.retryAt) {
		return r.limiter.until
	}
	return e.retryAt
}
