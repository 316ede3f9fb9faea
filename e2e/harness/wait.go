//go:build e2e

package harness

import (
	"cmp"
	"fmt"
	"regexp"
	"testing"
	"time"
)

// Timeout is how long anything that must happen may take, on a busy machine.
const Timeout = 90 * time.Second

// Waiter waits for conditions on behalf of a test.
type Waiter struct {
	T     *testing.T
	Limit time.Duration // of each wait; zero means Timeout
	State func() string // describes the machines after a wait in vain; may be nil
}

func (w Waiter) limit() time.Duration { return cmp.Or(w.Limit, Timeout) }

// Await waits until ok returns true, and ends the test if that takes longer than the limit.
func (w Waiter) Await(what string, ok func() bool) {
	w.T.Helper()
	w.AwaitSeeing(what, func() (string, bool) { return "", ok() })
}

// AwaitSeeing is Await for a condition that also tells what it sees. The last of that is returned, or shown with the
// failure.
func (w Waiter) AwaitSeeing(what string, look func() (seen string, ok bool)) string {
	w.T.Helper()
	return w.await(what, look, w.pause)
}

// AwaitMoment is Await for a cheap condition that the test has to act on at once, as by a kill.
func (w Waiter) AwaitMoment(what string, ok func() bool) {
	w.T.Helper()
	brief := func(_, _ time.Duration) time.Duration { return time.Millisecond }
	w.await(what, func() (string, bool) { return "", ok() }, brief)
}

func (w Waiter) await(what string, look func() (string, bool), pause func(_, _ time.Duration) time.Duration) string {
	w.T.Helper()
	for began := time.Now(); ; {
		asked := time.Now()
		seen, ok := look()
		if ok {
			return seen
		}
		if time.Since(began) > w.limit() {
			if w.State != nil {
				seen += "\n" + w.State()
			}
			w.T.Fatalf("not within %s: %s\n%s", w.limit(), what, seen)
		}
		time.Sleep(pause(time.Since(began), time.Since(asked)))
	}
}

// pause returns the time until the next look. Looking takes the processor from what is awaited, so the pause grows with
// the time so far, and with the time that a look takes.
func (w Waiter) pause(waited, look time.Duration) time.Duration {
	longest := min(w.limit()/Timeout*time.Second, 5*time.Second)
	return max(min(25*time.Millisecond+waited/10, 250*time.Millisecond), min(2*look, longest))
}

// AwaitText waits until what read returns matches a pattern, and returns it. ^ and $ match at each line.
func (w Waiter) AwaitText(pattern string, read func() string) string {
	w.T.Helper()
	want := regexp.MustCompile("(?m)" + pattern)
	return w.AwaitSeeing(fmt.Sprintf("a text with %q", pattern), func() (string, bool) {
		text := read()
		return text, want.MatchString(text)
	})
}

// Must ends the test if there is an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
