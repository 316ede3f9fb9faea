package volumes

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/store/durable"
)

// Sync syncs the file system that a directory is on.
func Sync(dir string) error { return mirror.Sync(dir) }

// KeptDataPath returns the directory for data without a volume, which a new one may adopt.
func KeptDataPath(dataDir, id string) string { return foldersOf(dataDir).find(keptDir, id) }

// SnapshotPath returns the directory with the data of a snapshot.
func SnapshotPath(dataDir, id, name string) string {
	return filepath.Join(foldersOf(dataDir).find(snapshotsDir, id, name), contentDir)
}

// MakeDataDir creates the directory for data that comes from elsewhere. Its size can be enforced, whatever is in it.
func MakeDataDir(data string) error {
	if err := os.Mkdir(data, 0o700); err != nil {
		return err
	}
	if err := assignProject(data); !errors.Is(err, errNotPermitted) {
		return err
	}
	return nil
}

// AddKept makes data that came from elsewhere available for a new volume to adopt. It is in the folder "data" of a directory, and on disk.
func AddKept(dataDir, id, dir string, ancestors ...string) error {
	name, uid := v1.ParseDataID(id)
	mark := custody.Mark{Volume: name, UID: uid, Made: time.Now().UTC().Truncate(time.Second), Ancestors: ancestors}
	return foldersOf(dataDir).install(dir, filepath.Join(keptDir, id), markFile, mark)
}

// AddSnapshot makes data that came from elsewhere a snapshot of a volume, as AddKept does.
func AddSnapshot(dataDir, id, dir string, s host.Snapshot) error {
	return foldersOf(dataDir).install(dir, filepath.Join(snapshotsDir, id, s.Name), "snapshot.json", s)
}

// install moves a directory to its place by one rename, after it has written a file that describes it.
func (f folders) install(dir, entry, file string, says any) error {
	text, err := json.Marshal(says)
	if err == nil {
		err = durable.WriteBlocking(filepath.Join(dir, file), text)
	}
	if err == nil {
		err = f.rename(dir, entry)
	}
	if err != nil {
		return fmt.Errorf("keep the data in %s: %w", f.beside(dir, entry), err)
	}
	return nil
}

// DataDirs returns the directories with data of volumes, including that retained from deleted ones, on the node with this data directory.
func DataDirs(dataDir string) (dirs []string) {
	k := &env{folders: foldersOf(dataDir)}
	for _, in := range []string{"", keptDir} {
		for _, id := range k.ids(in) {
			dirs = append(dirs, k.find(in, id))
		}
	}
	for _, id := range k.prefixed(incomingPrefix) {
		if k.labelOf(id).Whole { // that of a standby may be the only one
			dirs = append(dirs, k.copyDir(id))
		}
	}
	return dirs
}

// BackupFiles returns the backups of volumes, including those of other nodes, on the node with this data directory.
func BackupFiles(dataDir string) []string {
	files, _ := filepath.Glob(filepath.Join(dataDir, Folder, "backups", "*.volume"))
	return files
}
