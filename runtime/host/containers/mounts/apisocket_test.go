package mounts

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestListenReplacesTheSocket(t *testing.T) {
	files := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	for _, answer := range []string{"first", "second"} {
		if err := ListenForAPI(t.Context(), files, func(_ context.Context, c net.Conn) { io.WriteString(c, answer) }); err != nil {
			t.Fatal(err)
		}
		t.Chdir(apiSocketDir(files))
		for range maxConns + 1 {
			conn, err := net.Dial("unix", "warren.sock")
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(conn); string(got) != answer {
				t.Errorf("got %q, %v, want %q", got, err, answer)
			}
			conn.Close()
		}
	}
	for name, want := range map[string]os.FileMode{"..": 0o700, ".": 0o755, "warren.sock": 0o666} {
		if info, err := os.Stat(name); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v, want the mode %v", name, info, err, want)
		}
	}
}
