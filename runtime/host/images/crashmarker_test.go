package images

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-logr/logr"
)

func TestCrashMarker(t *testing.T) {
	dir := t.TempDir()
	open := func() *CrashMarker { return OpenCrashMarker(dir, logr.Discard()) }
	end := func(m *CrashMarker) {
		t.Helper()
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	first := open()
	if first.crashed != nil || !first.IsChecked() {
		t.Fatalf("a new node: %+v", first.crashed)
	}
	end(first)
	if second := open(); second.crashed != nil { // and is killed
		t.Fatalf("after a stop: %+v", second.crashed)
	}
	third := open()
	old := third.crashed
	if old == nil || old.Boot != BootID() || time.Since(old.Since) > time.Minute || third.IsChecked() || third.MachineCrashed() {
		t.Fatalf("after a crash: %+v", old)
	}
	end(third) // before it has checked everything
	fourth := open()
	if fourth.crashed == nil || !fourth.crashed.Since.Equal(old.Since) {
		t.Fatalf("what was not checked is forgotten: %+v", fourth.crashed)
	}
	good := time.Now()
	fourth.Checked(good)
	fifth := open() // killed after it has
	if fifth.crashed == nil || !fifth.crashed.Since.Equal(good) {
		t.Fatalf("%+v", fifth.crashed)
	}
	fifth.Checked(good)
	end(fifth)
	if left, _ := filepath.Glob(dir + "/*"); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
	for _, text := range []string{"", "{", "x"} {
		if err := os.WriteFile(filepath.Join(dir, "unclean"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if m := open(); m.crashed == nil || !m.crashed.Since.IsZero() {
			t.Errorf("%q: %+v", text, m.crashed)
		}
	}
}
