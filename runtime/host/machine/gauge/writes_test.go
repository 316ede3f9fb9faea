package gauge

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWritesCountsBufferedWrites(t *testing.T) {
	const size = 1 << 20
	var w Writes
	self := []int{os.Getpid()}
	before := w.Total(self)
	if err := os.WriteFile(filepath.Join(t.TempDir(), "data"), make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	if Written(os.Getpid()) == 0 {
		t.Skip("the temporary directory is on no disk")
	}
	after := w.Total(self)
	if got := after - before; got < size || after > Written(os.Getpid()) {
		t.Errorf("counted %d bytes, want at least %d, and no more than the kernel", got, size)
	}
	if got := w.Total(nil); got != after {
		t.Errorf("without the process: %d, want still %d", got, after)
	}
}
