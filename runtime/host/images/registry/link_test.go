package registry

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestParseWindow(t *testing.T) {
	at := func(text string) time.Time {
		now, err := time.Parse(time.RFC3339, text)
		if err != nil {
			t.Fatal(err)
		}
		return now
	}
	for _, c := range []struct{ window, now, want string }{
		{"01:00-05:00", "2026-12-24T01:00:00Z", ""},
		{"01:00-05:00", "2026-12-24T05:00:00Z", "waits for the pull window, 01:00 to 05:00 UTC"},
		{"22:00-04:00", "2026-12-24T03:59:59Z", ""},
		{"22:00-23:00,01:00-05:00 Europe/Berlin", "2026-12-24T21:30:00Z", ""},
		{"22:00-23:00,01:00-05:00 Europe/Berlin", "2026-12-24T22:00:00Z", "waits for the pull window, 22:00 to 23:00 and 01:00 to 05:00 Europe/Berlin"},
		{"12:00 - 13:00, 20:00-24:00 Europe/Berlin", "2026-12-24T22:59:59Z", ""},
		{"12:00 - 13:00, 20:00-24:00 Europe/Berlin", "2026-12-24T23:00:00Z", "waits for the pull window, 12:00 to 13:00 and 20:00 to 00:00 Europe/Berlin"},
		{"00:00-00:00", "2026-12-24T12:00:00Z", ""},
		{"00:00-00:00", "1970-01-01T12:00:00Z", "waits for the pull window, 00:00 to 00:00 UTC, and for the clock of this machine to be set: it says 1970-01-01"},
	} {
		w, err := ParseWindow(c.window)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if err := w.check(at(c.now)); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s at %s: %q, want %q", c.window, c.now, got, c.want)
		}
	}
	for text, want := range map[string]string{
		"1:00": "write FROM-TO", "01:00-25:00": "write FROM-TO", "01:00-05:00,": "write FROM-TO", "01:00-05:00 Local": "time zone", "24:00-05:00": "write FROM-TO", "01:00-05:00 Mars/Base": "time zone",
	} {
		if _, err := ParseWindow(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// TestWindowEnds in the middle of a layer.
func TestWindowEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 5, 1, 4, 59, 50, 0, time.UTC)))
		w, err := ParseWindow("01:00-05:00")
		if err != nil {
			t.Fatal(err)
		}
		b := &linkBody{ReadCloser: &zeros{1 << 30}, ctx: t.Context(), link: NewLink(1<<20, w, nil)}
		n, err := io.Copy(io.Discard, b)
		closed := ClosedError{}
		if !errors.As(err, &closed) || n < 9<<20 || n > 12<<20 {
			t.Errorf("%d bytes, %v", n, err)
		}
		if wait := closed.Wait(); wait != time.Minute {
			t.Errorf("the next attempt is in %s", wait)
		}
	})
}

// TestDownloading: others hear of what takes longer, and not of each request.
func TestDownloading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := 0
		l := NewLink(1000, Window{}, func() { changes++ })
		for _, step := range []struct {
			more    int
			wait    time.Duration
			changes int
			is      bool
		}{
			{1, beginsAfter / 2, 0, false},
			{-1, time.Minute, 0, false},
			{1, time.Second, 1, true},
			{-1, endsAfter / 2, 1, true},
			{1, time.Minute, 1, true},
			{1, time.Minute, 1, true},
			{-2, endsAfter + time.Second, 2, false},
		} {
			l.count(step.more)
			time.Sleep(step.wait)
			synctest.Wait()
			if changes != step.changes || l.Downloading() != step.is {
				t.Errorf("%+v: %d changes, %v", step, changes, l.Downloading())
			}
		}
	})
}

// TestSharedRate: two nodes get half of it each.
func TestSharedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLink(1<<20, Window{}, nil)
		l.ShareRate(2)
		ctx, since := context.Background(), time.Now()
		if _, err := io.Copy(io.Discard, &linkBody{ReadCloser: &zeros{5 << 20}, ctx: ctx, link: l}); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(since).Round(time.Second); took != 10*time.Second {
			t.Errorf("5 MiB took %s", took)
		}
	})
}
