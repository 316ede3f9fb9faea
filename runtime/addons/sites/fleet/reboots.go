package fleet

import (
	"strings"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/policy/batches"
)

// SightingOf returns what a site says about its reboots. Of its managers, one may lag.
func SightingOf(s relay.Site) (latest batches.Sighting) {
	var stop batches.StopID
	for _, l := range s.Links {
		summary := ParseSummary(l.Summary)
		isCurrent := l.Quorum && !l.Twin && summary.Verdict != ""
		if isCurrent {
			stop = max(stop, summary.Reboot.Stop)
		}
		if !isCurrent || summary.Reboot.Number <= latest.Request.Number {
			continue
		}
		latest = batches.Sighting{Request: summary.Reboot, Service: batches.UnknownService}
		switch summary.Serving {
		case Serves:
			latest.Service = batches.FullService
		case DoesNotServe:
			latest.Service = batches.NoService
		}
	}
	latest.Request.Stop = stop
	return latest
}

// DescribeReboots names the nodes that wait for a reboot, and says what the relay has to do with that.
func (s Status) DescribeReboots(now time.Time) string {
	nodes := s.Facts.DescribeReboots(now)
	switch {
	case s.RebootTurn == batches.Lost:
		return strings.TrimSpace(nodes + " (has stopped all reboots)")
	case nodes == "":
	case s.RebootTurn == batches.Stopped:
		return nodes + " (reboots are stopped)"
	case s.RebootTurn == batches.Go:
		return nodes + " (has its turn)"
	}
	return nodes
}
