package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/tasklog"
)

// TestPreviousAttempt: the marks tell the lines of two attempts apart, also after one that was begun twice.
func TestPreviousAttempt(t *testing.T) {
	h := New(t.TempDir())
	dir := filepath.Join(h.dir, "web-1")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	read := func() (lines []string, err error) {
		err = h.ReadLogs(t.Context(), "web-1", host.LogOptions{Tail: -1, Previous: true}, func(l host.LogLine) error {
			lines = append(lines, l.Text)
			return nil
		})
		return lines, err
	}
	write := func(text string) {
		l := tasklog.New(dir, 0, 0)
		l.Copy("stdout", strings.NewReader(text+"\n"))
		l.Close()
	}
	must(t, h.BeginAttempt("web-1", 1))
	write("one")
	if _, err := read(); !errors.Is(err, host.ErrNotFound) {
		t.Errorf("with one attempt: %v", err)
	}
	must(t, h.BeginAttempt("web-1", 2))
	write("two")
	must(t, h.BeginAttempt("web-1", 3))
	must(t, h.BeginAttempt("web-1", 3))
	write("three")
	if lines, err := read(); strings.Join(lines, " ") != "two" || err != nil {
		t.Errorf("%q %v", lines, err)
	}
	if data, _ := os.ReadFile(attemptsFile(dir)); strings.Count(string(data), "\n") != 2 {
		t.Errorf("marks are not bounded: %s", data)
	}
}
