package overlays

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"strings"

	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/internal/osfile"
)

// replacement says which version of a source's file a task had written over. It lies beside the directory that keeps
// what the task wrote.
type replacement struct {
	Name    string  `json:"name"`
	Covered content `json:"covered"`
}

const replacementSuffix = ".json"

func (r *replacement) write(keptDir string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return durable.Write(keptDir+replacementSuffix, data)
}

// restore brings back what tasks had written over the files that a source has again, as after a rollback.
// The layer is not mounted.
func (l layer) restore(source listing) error {
	entries, _ := os.ReadDir(l.replaced()) // most layers have none
	for _, e := range entries {
		record := filepath.Join(l.replaced(), e.Name())
		dir, isRecord := strings.CutSuffix(record, replacementSuffix)
		var r replacement
		if !isRecord || osfile.ReadJSON(record, &r) != nil || source[r.Name].Content != r.Covered {
			continue
		}
		if l.hasRoomFor(r.Name, source) {
			kept := filepath.Join(dir, path.Base(r.Name)) // the user may have removed it
			if err := osfile.IgnoreMissing(durable.Rename(kept, filepath.Join(l.upper(), r.Name))); err != nil {
				return err
			}
		}
		if err := os.Remove(record); err != nil {
			return err
		}
		_ = os.Remove(dir) // unless the file had to stay there
	}
	return nil
}

// hasRoomFor creates the parents of a name in the upper directory. It returns false if a later change is in the way.
func (l layer) hasRoomFor(name string, source listing) bool {
	upper, err := os.OpenRoot(l.upper())
	if err != nil {
		return false
	}
	defer upper.Close()
	for i, char := range name {
		if char != '/' {
			continue
		}
		dir := name[:i]
		if e := source[dir]; e.Content.Kind == directory && upper.Mkdir(dir, e.Access.Mode.Perm()) == nil {
			_ = e.Access.apply(upper, dir, directory) // the data matters more
		}
		if info, err := upper.Lstat(dir); err != nil || !info.IsDir() {
			return false
		}
	}
	return !l.mayCover(name)
}
