package tasks

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// An input that is no terminal ends as one does, after the last line.
func TestTypedInput(t *testing.T) {
	for in, want := range map[string]string{"": "\x04", "ls\n": "ls\n\x04", "ls": "ls\n\x04"} {
		ended := make(chan struct{})
		r := &ttyInput{from: strings.NewReader(in), ended: ended}
		got := make([]byte, len(want))
		if _, err := io.ReadFull(r, got); err != nil || string(got) != want {
			t.Errorf("%q: %q %v", in, got, err)
		}
		close(ended)
		if n, err := r.Read(got); n != 0 || !errors.Is(err, io.EOF) {
			t.Errorf("%q: %d bytes more, %v", in, n, err)
		}
	}
}
