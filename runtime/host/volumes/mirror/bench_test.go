package mirror

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// BenchmarkSmallFiles copies 4,000 files of 8 KiB, beside cp -a of the same.
func BenchmarkSmallFiles(b *testing.B) {
	from, to := b.TempDir(), filepath.Join(b.TempDir(), "to")
	for i := range 4000 {
		if err := os.WriteFile(filepath.Join(from, fmt.Sprint(i)), make([]byte, 8192), 0o644); err != nil {
			b.Fatal(err)
		}
	}
	for what, copy := range map[string]func() error{
		"pass": func() error { _, err := Pass(b.Context(), from, to, Options{}); return err },
		"cp":   func() error { return exec.Command("cp", "-a", from, to).Run() },
	} {
		b.Run(what, func(b *testing.B) {
			for b.Loop() {
				if err := copy(); err != nil {
					b.Fatal(err)
				}
				b.StopTimer()
				if err := os.RemoveAll(to); err != nil {
					b.Fatal(err)
				}
				b.StartTimer()
			}
		})
	}
}
