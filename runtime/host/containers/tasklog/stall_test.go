package tasklog

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
)

func TestStalledDiskDoesNotBlockTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, thawed := t.TempDir(), make(chan struct{})
		l := New(dir, 0, 0)
		defer l.Close()
		l.write = func(f *os.File, data []byte) (int, error) {
			<-thawed
			return f.Write(data)
		}
		r, task := io.Pipe()
		go l.Copy("stdout", r)
		for _, text := range []string{"late\n", "kept\nkept\n", "kept\n"} {
			io.WriteString(task, text)
		}
		synctest.Wait()
		close(thawed)
		synctest.Wait()
		io.WriteString(task, "after\n")
		task.Close()
		synctest.Wait()
		got, _ := os.ReadFile(filepath.Join(dir, current))
		want := regexp.MustCompile(`^.* late\n(.* kept\n){3}.* after\n$`)
		if !want.Match(got) {
			t.Errorf("log = %q, want %s", got, want)
		}
	})
}

func TestCloseReportsLinesDroppedInAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines = 10000
		dir, thawed := t.TempDir(), make(chan struct{})
		l := New(dir, 0, 0)
		l.write = func(f *os.File, data []byte) (int, error) {
			<-thawed
			return f.Write(data)
		}
		l.Copy("stdout", strings.NewReader(strings.Repeat("text\n", lines)))
		close(thawed)
		l.Close()
		got, _ := os.ReadFile(filepath.Join(dir, current))
		dropped := lines - strings.Count(string(got), "text\n")
		want := fmt.Sprintf(" %d lines of output were dropped: the disk does not respond\n", dropped)
		if !strings.HasSuffix(string(got), want) {
			t.Errorf("the log ends with %q, want %q", got[max(0, len(got)-100):], want)
		}
	})
}
