package pki

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store/durable"
)

// Clock is the clock of the machine, unless that is certainly slow: a machine without a battery boots in 1970. It is slow if it is before
// the floor, which is when this program was built plus the time that this node has run. No clock contributes to the floor, so one that
// was ahead leaves nothing in it.
//
// In place of a slow clock, a Clock counts on from an estimate: the last time of a clock that was not slow, or the latest that
// certificates of the cluster have shown since. The zero Clock has no floor.
type Clock struct {
	Wall func() time.Time // nil for the machine's clock

	uptime func() time.Duration // nil for that of the process

	mu        sync.Mutex
	buildTime time.Time // an estimate that is later by the lifetime of an authority is not believed
	floor     time.Time
	estimate  time.Time
	ticked    time.Duration        // the uptime at which floor and estimate hold
	saved     map[string]time.Time // by path
}

// systemClock is the clock of this process.
var systemClock = &Clock{}

var processStart = time.Now()

// Now returns the time for checking certificates.
func Now() time.Time { return systemClock.Now() }

// SetBuildTime sets when this program was built. Now is never earlier.
func SetBuildTime(t time.Time) { systemClock.setBuildTime(t) }

func (c *Clock) setBuildTime(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tick()
	c.buildTime, c.floor = t, later(c.floor, t)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (c *Clock) wallTime() time.Time {
	if c.Wall != nil {
		return c.Wall()
	}
	return time.Now()
}

// elapsed reads a clock that nobody can set.
func (c *Clock) elapsed() time.Duration {
	if c.uptime != nil {
		return c.uptime()
	}
	return time.Since(processStart)
}

// tick brings floor and estimate up to date, and returns what Now and Behind return. The caller holds the lock.
func (c *Clock) tick() (now time.Time, behind bool) {
	passed := max(c.elapsed()-c.ticked, 0)
	c.ticked += passed
	if !c.floor.IsZero() {
		c.floor = c.floor.Add(passed - passed/100) // a fast quartz must not carry it past the true time
	}
	if !c.estimate.IsZero() {
		c.estimate = c.estimate.Add(passed)
	}
	c.estimate = later(c.estimate, c.floor)
	wall := c.wallTime()
	if wall.Before(c.floor) || !meta.IsClockSet(wall) { // a program may not know when it was built
		return later(wall, c.estimate), wall.Before(c.estimate)
	}
	if c.believable(wall) {
		c.estimate = wall.Round(0)
	}
	return wall, false
}

// Now returns the machine's time or, if that is certainly slow, the estimate.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, behind := c.tick()
	if !behind {
		c.correctSaved(now)
	}
	return now
}

// correctSaved replaces an estimate that was saved while the clock was ahead, or the next boot in 1970 would count on from there. It tries
// once. The caller holds the lock.
func (c *Clock) correctSaved(now time.Time) {
	for path, saved := range c.saved {
		if saved.Sub(now) >= clockSaveInterval && filepath.Base(path) == estimateFile {
			c.saved[path] = now
			if writeTime(path, now) != nil {
				c.saved[path] = time.Time{} // the next save does it
			}
		}
	}
}

func writeTime(path string, t time.Time) error {
	return durable.Write(path, []byte(t.UTC().Format(time.RFC3339)+"\n"))
}

// Behind reports whether the machine's clock is certainly slow.
func (c *Clock) Behind() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, behind := c.tick()
	return behind
}

func (c *Clock) believable(t time.Time) bool {
	return c.buildTime.IsZero() || t.Before(c.buildTime.Add(lifetime))
}

// raiseEstimate notes a time that has passed by some clock of the cluster.
func (c *Clock) raiseEstimate(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tick(); c.believable(t) {
		c.estimate = later(c.estimate, t)
	}
}

// setEstimate takes the time from a certificate that a manager has just issued. It replaces an estimate that came from a clock that was
// ahead.
func (c *Clock) setEstimate(fresh *x509.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tick(); c.believable(fresh.NotBefore) {
		c.estimate = fresh.NotBefore.Add(backdate)
	}
}

// Files with a time in RFC 3339.
const (
	estimateFile = "clock"
	floorFile    = "clock.floor"
)

// load raises floor and estimate to the times in dir. It reads each file once, since this process knows better afterwards. Errors are
// ignored: the times are only hints.
func (c *Clock) load(dir string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tick()
	for name, to := range map[string]*time.Time{estimateFile: &c.estimate, floorFile: &c.floor} {
		path := filepath.Join(dir, name)
		if _, known := c.saved[path]; known {
			continue
		}
		text, _ := os.ReadFile(path)
		if t, err := time.Parse(time.RFC3339, strings.TrimSpace(string(text))); err == nil && c.believable(t) {
			*to = later(*to, t)
			c.noteSaved(path, t)
		}
	}
}

func (c *Clock) noteSaved(path string, t time.Time) {
	meta.SetEntry(&c.saved, path, t)
}

// clockSaveInterval is how far a time has to be from its file before it is saved.
const clockSaveInterval = time.Hour

// save saves floor and estimate together with something that was just written.
func (c *Clock) save(dir string) error {
	c.mu.Lock()
	now, _ := c.tick()
	floor := c.floor
	c.mu.Unlock()
	return errors.Join(c.saveTime(filepath.Join(dir, estimateFile), now), c.saveTime(filepath.Join(dir, floorFile), floor))
}

func (c *Clock) saveTime(path string, t time.Time) error {
	c.mu.Lock()
	saved := c.saved[path]
	c.mu.Unlock()
	if t.Sub(saved).Abs() < clockSaveInterval {
		return nil
	}
	if err := writeTime(path, t); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteSaved(path, t)
	return nil
}

// verify checks a certificate. One that is not valid yet is accepted: either the clock here is slow or that of the signer was ahead, and
// its holder has to get in to renew it. An expired certificate is accepted if late allows it, for the few calls that its holder can still
// make.
func (c *Clock) verify(cert *x509.Certificate, o x509.VerifyOptions, late func(*x509.Certificate) bool) error {
	o.CurrentTime = later(c.Now(), cert.NotBefore)
	if late != nil && o.CurrentTime.After(cert.NotAfter) && late(cert) {
		o.CurrentTime = cert.NotAfter
	}
	_, err := cert.Verify(o)
	if err == nil {
		c.raiseEstimate(cert.NotBefore)
	}
	return err
}
