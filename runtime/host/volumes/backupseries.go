package volumes

import (
	"path/filepath"
	"slices"
)

// BackupSeries returns the folders with the backups that a node stores as the target node://NAME.
func BackupSeries(dataDir string) (dirs []string) {
	manifests, _ := filepath.Glob(filepath.Join(dataDir, Folder, "backups/repository/warren-*/*/*/roots/*.backup"))
	for _, path := range manifests {
		dirs = append(dirs, filepath.Dir(filepath.Dir(path)))
	}
	return slices.Compact(dirs)
}
