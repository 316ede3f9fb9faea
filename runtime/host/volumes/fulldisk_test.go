package volumes

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/runtime/host/volumes/blocks"
)

// TestMoveWithoutRoomForTheIndex runs out of memory in the second pass, and does not try blocks again.
func TestMoveWithoutRoomForTheIndex(t *testing.T) {
	from, top, captures := t.TempDir(), t.TempDir(), 0
	source := func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		if captures++; captures > 1 {
			return blocks.Result{}, blocks.ErrTooLarge
		}
		return blocks.Tree{Dir: from}.Capture(ctx, o)
	}
	dial := func() (io.ReadWriteCloser, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			sendPass(t.Context(), from, source, far, &blocks.Sender{})
		}()
		return near, nil
	}
	for _, want := range []string{"a", "ab", "abc"} {
		if err := os.WriteFile(filepath.Join(from, "rows"), []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
		err := movePass{top: top, last: want == "abc", dial: dial, progress: func(int64) {}}.run(t.Context())
		if got, _ := os.ReadFile(filepath.Join(top, contentDir, "rows")); err != nil || string(got) != want {
			t.Fatalf("rows = %q, %v, want %q", got, err, want)
		}
	}
	if captures != 2 {
		t.Errorf("%d passes have tried blocks, want 2", captures)
	}
}
