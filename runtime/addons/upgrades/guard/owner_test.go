package guard

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/runtime/addons/upgrades/upgrade"
)

func TestUntrustedStateIsNotOverwritten(t *testing.T) {
	dir := Dir(filepath.Join(t.TempDir(), "programs"))
	want := upgrade.State{Confirmed: upgrade.Program{Version: "1.0", Dir: "a"}}
	if err := errors.Join(dir.save(want), os.Chmod(string(dir), 0o770)); err != nil {
		t.Fatal(err)
	}
	if dir.create() == nil || dir.update(func(*upgrade.State) bool { return true }) == nil {
		t.Error("a directory that its group can write is accepted")
	}
	if err := os.Chmod(string(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	if got, err := dir.load(); err != nil || got != want {
		t.Errorf("state = %+v, %v; want %+v", got, err, want)
	}
}
