package tasklog

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const testRate, testBurst = 64 << 10, 1 << 20

// limited returns a log that has its meter in its own directory.
func limited(dir string) *Log {
	l := New(dir, 0, 0)
	l.LimitRate(testRate, testBurst, dir)
	return l
}

// kibibytes returns numbered lines whose records have about that size.
func kibibytes(first, n int) io.Reader {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "%d %s\n", first+i, strings.Repeat("x", 976))
	}
	return strings.NewReader(b.String())
}

// checkAccounted checks that each line is in the log, or counted by a notice in its place.
func checkAccounted(t *testing.T, dir string, lines int) (dropped int) {
	t.Helper()
	next := 0
	for _, line := range readAll(t, dir, all) {
		n := 1
		if _, err := fmt.Sscanf(line, "warren: %d lines of output were dropped", &n); err == nil {
			dropped += n
		} else if !strings.HasPrefix(line, fmt.Sprint(next, " ")) {
			t.Fatalf("got %.20q, want line %d", line, next)
		}
		next += n
	}
	if next != lines {
		t.Errorf("the log accounts for %d lines, want %d", next, lines)
	}
	return dropped
}

func TestRateLimit(t *testing.T) {
	const seconds = 20
	for name, c := range map[string]struct {
		start, perSecond int
		drops            bool
	}{
		"a noisy start":          {start: 1000, perSecond: 1},
		"the burst and the rate": {start: 1024, perSecond: 60},
		"a flood":                {perSecond: 500, drops: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, began := t.TempDir(), time.Now()
				l := limited(dir)
				defer l.Close()
				l.Copy("stdout", kibibytes(0, c.start))
				for i := range seconds {
					time.Sleep(time.Second)
					l.Copy("stdout", kibibytes(c.start+i*c.perSecond, c.perSecond))
				}
				if waited := time.Since(began) - seconds*time.Second; waited > 0 {
					t.Errorf("the program has waited for %s", waited)
				}
				time.Sleep(5 * time.Second) // the last lines arrive without a later one
				dropped := checkAccounted(t, dir, c.start+seconds*c.perSecond)
				if (dropped > 0) != c.drops {
					t.Errorf("%d lines were dropped", dropped)
				}
				if most := int64(testBurst + (seconds+3)*testRate); Size(dir) > most {
					t.Errorf("the log has %d bytes, want at most %d", Size(dir), most)
				}
				if got := ReadCounts(dir); got.Written != Size(dir) || got.Dropped != int64(dropped) {
					t.Errorf("counts = %+v, want %d written and %d dropped", got, Size(dir), dropped)
				}
			})
		})
	}
}

func TestCrashLoopHasOneBurstAndKeepsItsLastLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const attempts = 5
		dir := t.TempDir()
		for i := range attempts {
			l := limited(dir)
			l.Copy("stdout", kibibytes(0, 1500))
			l.Copy("stderr", strings.NewReader(fmt.Sprintln("panic", i)))
			l.Copy("stdout", io.MultiReader(kibibytes(0, 500), strings.NewReader(fmt.Sprint("end ", i))))
			l.Close()
			got := readAll(t, dir, all)
			if !slices.Contains(got, fmt.Sprint("panic ", i)) || !slices.Contains(got, fmt.Sprint("end ", i)) {
				t.Errorf("the last lines of attempt %d are missing", i)
			}
			time.Sleep(time.Second)
		}
		if most := int64(testBurst + (attempts+2)*testRate); Size(dir) > most {
			t.Errorf("the log has %d bytes, want at most %d", Size(dir), most)
		}
	})
}

func TestGapEndsALongLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		l := New(dir, 0, 0)
		l.LimitRate(testRate, 1, dir)
		l.Copy("stdout", strings.NewReader(strings.Repeat("x", 300_000)))
		l.Close()
		if got := readAll(t, dir, all); len(got) != 3 || !strings.HasPrefix(got[1], "warren: ") {
			t.Errorf("got %.20q, want the start, a notice and the end", got)
		}
	})
}

func TestFilesOfALargeLog(t *testing.T) {
	dir := t.TempDir()
	l := New(dir, 1024, 7)
	l.Copy("stdout", kibibytes(0, 20))
	l.Close()
	if got := Files(dir); len(got) != 7 || got[0].Path != l.name(6) {
		t.Errorf("got %v, want 7 files, the oldest first", got)
	}
}
