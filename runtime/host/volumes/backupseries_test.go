package volumes

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestBackupSeries(t *testing.T) {
	data := t.TempDir()
	site := filepath.Join(data, "volumes/backups/repository/warren-1/c1")
	for _, name := range []string{"volume.db/roots/1.backup", "volume.db/roots/2.backup", "volume.new/roots/1.upload"} {
		path := filepath.Join(site, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := BackupSeries(data), []string{filepath.Join(site, "volume.db")}; !slices.Equal(got, want) {
		t.Errorf("series = %q, want %q", got, want)
	}
}
