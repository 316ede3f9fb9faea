package tasklog

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"warren.io/warren/runtime/internal/noinotify"
)

func TestFollowWithoutInotify(t *testing.T) {
	dir := t.TempDir()
	lines, ended := make(chan string, 10), make(chan error, 1)
	noinotify.Go(t, func() {
		ended <- Read(t.Context(), dir, Options{Follow: true, Tail: -1}, func(l Line) error { lines <- l.Text; return nil })
	})
	log := New(dir, 100, 3) // two lines in a file
	for i := range 5 {
		want := fmt.Sprint("line ", i)
		log.Copy("stdout", strings.NewReader(want+"\n"))
		select {
		case got := <-lines:
			if got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		case err := <-ended:
			t.Fatalf("Read ended with %v", err)
		}
	}
	log.Close()
	os.RemoveAll(dir)
	if err := <-ended; err != nil {
		t.Errorf("after the removal of the log: %v", err)
	}
}
