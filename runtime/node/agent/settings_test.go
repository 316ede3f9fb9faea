package agent

import (
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/node/machine/settings"
)

func TestNoEvictionWhileTheSettingsAreUnknown(t *testing.T) {
	var a Agent
	a.Settings = &settings.Keeper{DataDir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(a.Settings.DataDir, "settings.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	a.Settings.Load()
	if !a.isEvictionOff() {
		t.Error("eviction is on, although the damaged file may have turned it off")
	}
	a.Settings.Declare(nil, host.Source{})
	if a.isEvictionOff() {
		t.Error("eviction stays off")
	}
}
