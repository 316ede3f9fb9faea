package volumebackup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/encryption"
)

// Candidate is a backup in a directory that may be restored.
type Candidate struct {
	Path   string
	Reader *Reader // has read the header only
	// Rivals are the newest backups of the other volumes of its name from which its data is not known to descend, newest first.
	Rivals []Candidate
	// Misdated means that a wrong clock has dated some backups of its name. Then all others are its rivals.
	Misdated bool
}

// Directory is the backups in a directory, by the name of the volume.
type Directory map[string][]Candidate

// ReadDirectory reads the headers of the backups in a directory. The error names the files that cannot be opened.
func ReadDirectory(dir string, passphrases []string) (Directory, error) {
	entries, err := os.ReadDir(dir)
	all, problems := Directory{}, []error{err}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		r, err := readBackupHeader(path, passphrases)
		if errors.Is(err, encryption.ErrNotSealed) && !strings.HasSuffix(path, Suffix) { // such as the backup of the cluster
			continue
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%s was skipped: %w", path, err))
			continue
		}
		all[r.About.Volume] = append(all[r.About.Volume], Candidate{Path: path, Reader: r})
	}
	return all, errors.Join(problems...)
}

// Newest returns the newest backup of each volume.
func (d Directory) Newest(now time.Time) map[string]Candidate {
	newest := map[string]Candidate{}
	for volume, files := range d {
		newest[volume] = Newest(files, now)
	}
	return newest
}

// InSet returns the backup of a volume that is in a set.
func (d Directory) InSet(volume, set string) (Candidate, bool) {
	i := slices.IndexFunc(d[volume], func(f Candidate) bool { return f.Reader.About.Set == set })
	if i < 0 || set == "" {
		return Candidate{}, false
	}
	return d[volume][i], true
}

// WithoutHalves leaves out the backups whose set lacks a volume, unless a volume has no others.
func (d Directory) WithoutHalves() Directory {
	isHalf := func(f Candidate) bool {
		return slices.ContainsFunc(f.Reader.About.Companions(), func(other string) bool {
			_, has := d.InSet(other, f.Reader.About.Set)
			return !has
		})
	}
	whole := Directory{}
	for volume, files := range d {
		if whole[volume] = slices.DeleteFunc(slices.Clone(files), isHalf); len(whole[volume]) == 0 {
			whole[volume] = files
		}
	}
	return whole
}

// Companions returns the names of the other volumes in the backup's set.
func (a About) Companions() (names []string) {
	for id := range strings.FieldsSeq(a.With) {
		names = append(names, id[:max(0, strings.LastIndexByte(id, '-'))])
	}
	return names
}

func readBackupHeader(path string, passphrases []string) (*Reader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return Open(f, passphrases...)
}

// Newest returns the newest of the backups of volumes with one name, with its rivals. Being newer does not make it better than those:
// a volume that started empty on a rebuilt machine is backed up at once.
func Newest(files []Candidate, now time.Time) Candidate {
	slices.SortStableFunc(files, func(a, b Candidate) int {
		x, y := a.Reader.About, b.Reader.About
		return cmp.Or(y.Created.Compare(x.Created), cmp.Compare(y.Snapshot, x.Snapshot)) // whose names have milliseconds
	})
	newest := files[0]
	newest.Rivals = Rivals(files, func(f Candidate) About { return f.Reader.About })
	if len(files) > 1 && slices.ContainsFunc(files, func(f Candidate) bool { return !f.plausible(now) }) {
		newest.Rivals, newest.Misdated = files[1:], true
	}
	return newest
}

// Rivals takes the backups of the volumes with one name, in any format and newest first. It returns the newest backup of each volume
// from which the data of the first is not known to descend.
func Rivals[B any](backups []B, about func(B) About) (rivals []B) {
	related, named := map[string]bool{about(backups[0]).Source(): true}, map[string]bool{}
	for _, b := range backups {
		switch a := about(b); {
		case related[a.Source()]:
			for source := range strings.FieldsSeq(a.Ancestors) {
				related[source] = true
			}
		case !named[a.Source()]:
			named[a.Source()], rivals = true, append(rivals, b)
		}
	}
	return slices.DeleteFunc(rivals, func(b B) bool { return related[about(b).Source()] })
}

// plausible reports whether a backup can have been made when it says: after the first release, and not in the future, if this
// machine knows when that is.
func (f Candidate) plausible(now time.Time) bool {
	made := f.Reader.About.Created
	return meta.IsClockSet(made) && (!meta.IsClockSet(now) || made.Before(now.Add(24*time.Hour)))
}
