package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/internal/osfile"
)

// The entries of the folder with the volumes. Each prefix is followed by an ID, like db-17.
const (
	// Folder is the directory in DATA_DIR with all volumes.
	Folder       = "volumes"
	keptDir      = "kept"
	snapshotsDir = "snapshots"

	newPrefix      = ".new-"      // custody.New
	emptyPrefix    = ".empty-"    // custody.Empty
	incomingPrefix = ".coming-"   // custody.Copy
	remainsPrefix  = ".damaged-"  // custody.Remains; a number follows the ID
	removedPrefix  = ".gone-"     // being removed, at the latest by the next start
	frozenPrefix   = ".still-"    // a file with the turn of a custody.Freeze
	termsPrefix    = ".terms-"    // a file with the standby.Terms
	outdatedPrefix = ".outdated-" // a file that exists while standby.Follower.Outdated is set
	damagePrefix   = ".damage-"   // a file with the damageRecord
)

// The entries of a directory with data.
const (
	contentDir = "data"        // what tasks mount
	markFile   = "volume.json" // the custody.Mark
	notesDir   = "notes"       // of a copy, for its next round; they have the custody.Label
	uploadFile = "upload.gob"  // what a seed with follow has brought
)

// entryOf returns the name of a place that can be scanned.
func entryOf(p custody.Place) string {
	switch p.Kind { //nolint:exhaustive // the others have no single name
	case custody.Copy:
		return incomingPrefix + p.ID
	case custody.New:
		return newPrefix + p.ID
	case custody.Empty:
		return emptyPrefix + p.ID
	case custody.Kept:
		return filepath.Join(keptDir, p.ID)
	}
	return p.ID
}

func (f folders) dirOf(p custody.Place) string { return f.find(entryOf(p)) }

func (f folders) path(id string) string { return filepath.Join(f.find(id), contentDir) }

func (f folders) copyDir(id string) string { return f.find(incomingPrefix + id) }

func (f folders) frozenFile(id string) string { return filepath.Join(f.dir, frozenPrefix+id) }

func (f folders) termsFile(id string) string { return filepath.Join(f.dir, termsPrefix+id) }

func (f folders) outdatedFile(id string) string { return filepath.Join(f.dir, outdatedPrefix+id) }

func (f folders) damageFile(id string) string { return filepath.Join(f.dir, damagePrefix+id) }

// scan returns the directories with an ID.
func (e *env) scan(id string) custody.Holding {
	dir := func(k custody.Kind) custody.Dir { return e.scanDir(custody.Place{Kind: k, ID: id}) }
	copied := dir(custody.Copy) // before Own, or a copy that another run installs meanwhile would be in neither place
	h := custody.Holding{Own: dir(custody.Own), Copy: copied, Empty: dir(custody.Empty), Kept: dir(custody.Kept)}
	h.IsUnclaimed = e.views.isUnclaimed(id)
	if h.Copy.Exists {
		h.Label = e.labelOf(id)
	}
	return h
}

func (e *env) scanDir(p custody.Place) custody.Dir {
	top := e.dirOf(p)
	d, data := custody.Dir{Path: top}, filepath.Join(top, contentDir)
	if _, err := os.Lstat(top); err != nil {
		d.Unreadable = osfile.IgnoreMissing(err)
		return d
	}
	if p.Kind == custody.Own || p.Kind == custody.Kept {
		d.Defect = e.check(top)
		d.IsSeparate, _ = onOtherDisk(filepath.Dir(top), data)
	}
	_, err := os.Stat(data)
	d.Exists, d.HasData = true, !errors.Is(err, fs.ErrNotExist)
	d.HasMark, d.Mark = osfile.Exists(filepath.Join(top, markFile)), readMark(top)
	if d.Mark.Unfilled {
		files, err := os.ReadDir(data)
		d.HasNoFiles, d.Defect = len(files) == 0, cmp.Or(d.Defect, err)
	}
	return d
}

// labelOf returns the label of the copy with an ID.
func (e *env) labelOf(id string) custody.Label {
	state, err := e.replica(id).State()
	if err != nil || !state.Whole {
		return custody.Label{}
	}
	label, _ := parseLabel(state.Label)
	return label
}

// labelText returns a label as the notes have it. round is that of a set, or 0.
// The last release reads only the first two numbers.
func labelText(l custody.Label, round int64) string {
	text := fmt.Sprintf("%d %d", l.Turn, l.Time.Unix())
	if l.Set == 0 && round == 0 {
		return text
	}
	return strings.TrimSpace(fmt.Sprintf("%s %d %d %s", text, l.Set, round, l.Members))
}

// parseLabel is the reverse of labelText.
func parseLabel(text string) (l custody.Label, round int64) {
	var seconds int64
	if n, _ := fmt.Sscan(text, &l.Turn, &seconds, &l.Set, &round, &l.Members); n < 2 { // the others are optional
		return custody.Label{Undated: true}, 0
	}
	l.Whole, l.Time = true, time.Unix(seconds, 0)
	return l, round
}

func (f folders) readFreeze(id string) custody.Freeze {
	at := f.frozenFile(id)
	text, err := os.ReadFile(at)
	if err != nil || len(text) == 0 {
		return custody.Freeze{Err: osfile.IgnoreMissing(err)}
	}
	turn, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return custody.Freeze{Err: fmt.Errorf("%s is damaged; if the volume is not moving, remove it", at)}
	}
	info, err := os.Stat(at)
	if err != nil {
		return custody.Freeze{Err: err}
	}
	return custody.Freeze{Turn: turn, Since: info.ModTime()}
}

// listing returns the IDs on the node.
func (f folders) listing() custody.Listing {
	return custody.Listing{Own: f.ids(""), Kept: f.ids(keptDir)}
}

// nameOf returns the name of the volume that an ID belongs to, or "" for other directories, like lost+found.
func nameOf(id string) string {
	at := strings.LastIndexByte(id, '-')
	if at < 1 || id[0] == '.' {
		return ""
	}
	if _, err := strconv.ParseUint(id[at+1:], 10, 63); err != nil {
		return ""
	}
	return id[:at]
}

// idsIn returns the volumes in a folder.
func idsIn(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && nameOf(e.Name()) != "" {
			names = append(names, e.Name())
		}
	}
	return names
}
