package tasklog

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestUnfinishedLine(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := New(dir, 0, 0)
		r, w := io.Pipe()
		go l.Copy("stdout", r)
		long := strings.Repeat("x", maxRecord)
		for _, step := range []struct {
			text string
			wait time.Duration
			want []string
		}{
			{"first\nMigrating", time.Second / 2, []string{"first"}},
			{"... ", time.Second / 2, []string{"first", "Migrating... "}},
			{"caf\xc3", time.Second, []string{"first", "Migrating... caf"}},
			{"\xa9\n", 0, []string{"first", "Migrating... café"}},
			{"a", time.Second, []string{"first", "Migrating... café", "a"}},
			{long, time.Second, []string{"first", "Migrating... café", "a" + long}},
		} {
			_, _ = io.WriteString(w, step.text)
			<-time.After(step.wait)
			synctest.Wait()
			if got := readAll(t, dir, all); !slices.Equal(got, step.want) {
				t.Errorf("after %.20q: got %.20q, want %.20q", step.text, got, step.want)
			}
			for n := range 2 {
				if got, want := readAll(t, dir, Options{Tail: n}), step.want[len(step.want)-n:]; !slices.Equal(got, want) {
					t.Errorf("after %.20q: the last %d lines are %.20q, want %.20q", step.text, n, got, want)
				}
			}
		}
		size := Size(dir)
		if <-time.After(time.Hour); Size(dir) != size {
			t.Error("the log of a silent task grows")
		}
		_ = w.Close()
		synctest.Wait()
		l.Close()
	})
	records, _ := os.ReadFile(filepath.Join(dir, current))
	var shipped []string
	for record := range strings.Lines(string(records)) {
		if line, _, ok := ParseRecord([]byte(record)); ok {
			shipped = append(shipped, strings.TrimRight(line.Text, "x"))
		}
	}
	if want := []string{"first", "Migrating... café", "a", ""}; !slices.Equal(shipped, want) {
		t.Errorf("a shipper reads %q, want %q", shipped, want)
	}
}

func TestFollowUnfinishedLine(t *testing.T) {
	// Each step writes records, and yields one line.
	steps := []struct{ records, want string }{
		{"U Migrating... ", "Migrating... "},
		{"C 50% ", "50% "},
		{"F Migrating... 50% done", "done"},
		{"U Password:", "Password:"},
		{"F Password:\nF next", "next"},
		{"U killed", "killed"},
		{"U again", "again"},
		{"F another attempt", "another attempt"},
	}
	dir := t.TempDir()
	l := New(dir, 0, 0)
	defer l.Close()
	write := func() {
		for record := range strings.SplitSeq(steps[0].records, "\n") {
			l.admit("stdout", []byte("2026-01-02T15:04:05Z stdout "+record+"\n"), 1)
		}
	}
	write()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := Read(ctx, dir, Options{Follow: true, Tail: -1}, func(line Line) error {
		if line.Text != steps[0].want {
			t.Errorf("after %q: got %q, want %q", steps[0].records, line.Text, steps[0].want)
		}
		if steps = steps[1:]; len(steps) == 0 {
			return io.EOF
		}
		write()
		return nil
	})
	if len(steps) > 0 {
		t.Errorf("%q yields no line: %v", steps[0].records, err)
	}
}
