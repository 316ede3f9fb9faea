package backups

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/volumebackup"
)

// markSuffix ends the name of an empty, hidden file beside each scheduled backup. Nothing else tells those from backups made by hand, so retention
// also leaves those of 0.2, which made no marks.
const markSuffix = ".scheduled"

func markName(backup string) string { return "." + backup + markSuffix }

// mark records whether the backup that is about to get a name is a scheduled one.
func mark(root *os.Root, name string, scheduled bool) error {
	if scheduled {
		return root.WriteFile(markName(name), nil, 0o600)
	}
	return ignoreMissing(root.Remove(markName(name))) // of a backup that a user has deleted
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// freeName returns the name for a backup. If another backup of the same second has that, it is the name of the next free second.
func (s *Store) freeName(root *os.Root, p host.PutBackupRequest) string {
	a := volumebackup.About{Cluster: s.Cluster}
	a.Volume, a.UID = v1.ParseDataID(p.Data)
	a.Created, _ = volumebackup.ParseFileName(p.File, s.Cluster, p.Data)
	name := p.File
	for isOtherBackup(root, name, p.Head) {
		a.Created = a.Created.Add(time.Second)
		name = a.FileName()
	}
	return name
}

// isOtherBackup reports whether a file is a backup with another header. One with the same is from an attempt whose answer was lost.
func isOtherBackup(root *os.Root, name string, head []byte) bool {
	if info, err := root.Lstat(name); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := root.Open(name)
	if err != nil {
		return true
	}
	defer f.Close()
	has := make([]byte, encryption.BlockHeaderSize)
	return !volumebackup.IsBackup(f, has) || !bytes.Equal(has, head)
}

// prune removes the oldest scheduled backups of a volume beyond those to keep. It never removes the new one, whatever the times in the names of the
// others.
func (s *Store) prune(root *os.Root, p host.PutBackupRequest) error {
	entries, err := fs.ReadDir(root.FS(), ".")
	if err != nil {
		return err
	}
	var names []string // sorted, and thus by time
	for _, e := range entries {
		name := strings.TrimSuffix(strings.TrimPrefix(e.Name(), "."), markSuffix)
		if _, ours := volumebackup.ParseFileName(name, s.Cluster, p.Data); !ours || e.Name() != markName(name) || name == p.File {
			continue
		}
		if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name }) {
			names = append(names, name)
		} else if err := root.Remove(e.Name()); err != nil { // a mark without a backup does not count
			return err
		}
	}
	for ; len(names) >= p.Keep; names = names[1:] {
		if err := ignoreMissing(root.Remove(names[0])); err != nil {
			return err
		}
		if err := root.Remove(markName(names[0])); err != nil {
			return err
		}
	}
	return nil
}
