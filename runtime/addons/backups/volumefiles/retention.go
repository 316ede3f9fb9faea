package volumefiles

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/volumebackup"
)

// markSuffix ends the name of a hidden file beside each scheduled backup. Nothing else tells those from backups made by hand, so retention
// leaves all without a mark. A mark has the number of its backup: the times in the names may be from a wrong clock.
const markSuffix = ".scheduled"

// keepUndamaged takes the place of the number to keep in a backup of damaged data. That replaces only others of its
// kind, whose marks end with damagedTag.
const (
	keepUndamaged = -1
	damagedTag    = " damaged"
)

func markName(backup string) string { return "." + backup + markSuffix }

// mark records whether the backup that is about to get a name is a scheduled one.
func (s *Store) mark(root *os.Root, name string, p host.PutBackupRequest) error {
	if p.Keep == 0 {
		return osfile.IgnoreMissing(root.Remove(markName(name))) // of a backup that a user has deleted
	}
	all, err := s.marked(root, p.Data)
	if err != nil {
		return err
	}
	number := 1
	if len(all) > 0 {
		number += all[len(all)-1].number
	}
	f, err := root.OpenFile(markName(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	text := strconv.Itoa(number)
	if p.Keep == keepUndamaged {
		text += damagedTag
	}
	_, err = fmt.Fprintln(f, text)
	return errors.Join(err, f.Sync(), f.Close())
}

// markedBackup is a scheduled backup.
type markedBackup struct {
	name   string
	number int // 0 if the mark is damaged
}

// marked returns the scheduled backups of a volume in the order in which they were made. It removes marks without a backup.
func (s *Store) marked(root *os.Root, data string) (all []markedBackup, err error) {
	entries, err := fs.ReadDir(root.FS(), ".")
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		name := strings.TrimSuffix(strings.TrimPrefix(e.Name(), "."), markSuffix)
		if _, ours := volumebackup.ParseFileName(name, s.Cluster, data); !ours || e.Name() != markName(name) || !e.Type().IsRegular() {
			continue
		}
		if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name }) {
			all = append(all, markedBackup{name, markNumber(root, name)})
		} else if err := root.Remove(e.Name()); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b markedBackup) int { return cmp.Compare(a.number, b.number) })
	return all, nil
}

// markNumber returns the number of a scheduled backup, or 0.
func markNumber(root *os.Root, backup string) int {
	text, _ := root.ReadFile(markName(backup))
	number, _ := strconv.Atoi(strings.TrimSuffix(strings.TrimSpace(string(text)), damagedTag))
	return number
}

func isOfDamagedData(root *os.Root, backup string) bool {
	text, _ := root.ReadFile(markName(backup))
	return bytes.HasSuffix(bytes.TrimSpace(text), []byte(damagedTag))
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

// prune removes the oldest scheduled backups of a volume beyond those to keep. It never removes the new one.
func (s *Store) prune(root *os.Root, p host.PutBackupRequest) error {
	all, err := s.marked(root, p.Data)
	if err != nil {
		return err
	}
	if p.Keep < 0 {
		all = slices.DeleteFunc(all, func(b markedBackup) bool { return !isOfDamagedData(root, b.name) })
		p.Keep = 1
	}
	for all = slices.DeleteFunc(all, func(b markedBackup) bool { return b.name == p.File }); len(all) >= p.Keep; all = all[1:] {
		if err := removeWithCompanions(root, all[0].name); err != nil {
			return err
		}
		if err := root.Remove(markName(all[0].name)); err != nil {
			return err
		}
	}
	return nil
}
