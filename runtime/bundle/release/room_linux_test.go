package release

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
)

func TestNothingIsWrittenWithoutRoom(t *testing.T) {
	err := Envelope{}.store(filepath.Join(t.TempDir(), "program"), 1<<60, func(io.Writer) error {
		t.Error("the program was written")
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "no room") {
		t.Errorf("error = %v, want one about room", err)
	}
}
