package main

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func TestFigure(t *testing.T) {
	for in, want := range map[float64]string{0: "0", 0.0514: "0.051", 1.5: "1.5", 2: "2", 38.97: "39", 39.07: "39.1", 882.4: "882", 120000: "120000"} {
		if got := figure(in); got != want {
			t.Errorf("%v: %s, want %s", in, got, want)
		}
	}
}

func TestVerdict(t *testing.T) {
	for want, r := range map[string]row{
		"":                {Value: 7},
		"ok":              {Value: 1.4, Max: 2},
		"NO":              {Value: 400, Min: 500},
		"ok, goal missed": {Value: 38, Max: 40, Goal: 35},
	} {
		if got := r.verdict(); got != want {
			t.Errorf("%+v: %q, want %q", r, got, want)
		}
	}
	if (row{Value: 1, Zero: true}).ok() || !(row{Zero: true}).ok() {
		t.Error("a bound of nothing")
	}
}

func TestOnlyHardBoundsFail(t *testing.T) {
	r := &report{current: "x"}
	r.Rows = []row{{Measure: "x", Name: "slow", Value: 9, Max: 1}}
	if err := r.failedBounds(); err != nil {
		t.Error(err)
	}
	r.Rows = append(r.Rows, row{Measure: "x", Name: "bytes", Value: 9, Zero: true, Hard: true, Unit: "bytes"})
	if err := r.failedBounds(); err == nil || err.Error() != "x: bytes is 9 bytes, must be 0" {
		t.Error(err)
	}
	var out bytes.Buffer
	if r.print(&out); strings.Count(out.String(), "NO\n")+strings.Count(out.String(), "NO ") != 2 {
		t.Error(out.String())
	}
}

func TestQuantiles(t *testing.T) {
	s := samples{5, 1, 4, 2, 3}
	if s.median() != 3 || s.quantile(0.95) != 5 || (samples{}).median() != 0 || s[0] != 5*time.Nanosecond {
		t.Error(s.median(), s.quantile(0.95), s)
	}
}

func TestFlood(t *testing.T) {
	f := &flood{last: map[string]int{}}
	for _, line := range []string{"a-1 | line 1 xx", "a-1 | line 2 xx", "a-1  | line 3 xx", "ab-2 | line 1 xx", "ab-2 | line 3 xx", "a-1  | hello: listening on :8080"} {
		f.take([]byte(line), 3)
	}
	if f.inOrder != 4 || f.ended != 2 {
		t.Errorf("%+v", f)
	}
}

func TestChoose(t *testing.T) {
	if m, err := choose("api,start"); err != nil || len(m) != 2 || m[0].name != "api" {
		t.Error(m, err)
	}
	if _, err := choose("nothing"); err == nil {
		t.Error("accepted")
	}
}

func TestTable(t *testing.T) {
	x := &table{columns: []string{"a", "b"}}
	x.set("one", 1, "2 s")
	x.set("two", 0, "3 s")
	x.set("one", 0, "1 s")
	if got, want := x.String(), "| | a | b |\n|---|---|---|\n| one | 1 s | 2 s |\n| two | 3 s | |\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestPeersRunTheChecksOfTheWorkload(t *testing.T) {
	for _, c := range []struct {
		checked       bool
		before, after int // answered by 20 tasks, 30 s apart
		ok            bool
	}{
		{false, 0, 0, true}, {false, 0, 120, false}, {false, 20, 20, false},
		{true, 40, 160, true}, {true, 40, 145, true}, {true, 20, 20, false}, {true, 40, 60, false}, {true, 40, 640, false},
	} {
		now := time.Now()
		before, after := checkCount{answered: c.before, at: now}, checkCount{answered: c.after, at: now.Add(30 * time.Second)}
		if _, err := after.rateSince(before, workload{replicas: 20, checked: c.checked}); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestWarrenIsFirstOnlyWithLessOrNothing(t *testing.T) {
	for f, want := range map[figures]bool{{1, 2, 3}: true, {0, 20, 0}: true, {2, 3, 1}: false, {2, 1, 3}: false, {1, 1, 3}: false, {1, 0, 0}: false} {
		if got := isWarrenFirst(f[:]); got != want {
			t.Errorf("%v: %t", f, got)
		}
	}
}

func TestRowsUnderTwiceAreMarked(t *testing.T) {
	for f, want := range map[figures]string{{1, 2, 3}: "", {0, 0, 0}: "", {2, 9, 3}: " (only 1.5x)", {2, 1, 3}: " (only 0.5x)"} {
		if got := shortfall(f[:]); got != want {
			t.Errorf("%v: mark = %q, want %q", f, got, want)
		}
	}
}
