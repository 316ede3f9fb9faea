package overlays

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// replacement says to which version of a source a change belongs that was taken out of a layer. It lies beside the
// directory that keeps the change.
type replacement struct {
	Name string `json:"name"`
	// Covered are the files and directories of the source that the change hides or has renamed. Sum is their digest.
	Covered []string `json:"covered"`
	Sum     string   `json:"sum"`
	// Parents are the directories above Name, which a task may have created.
	Parents map[string]access `json:"parents"`

	dir string
}

const replacementSuffix = ".json"

func (r *replacement) write(keptDir string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return durable.Write(keptDir+replacementSuffix, data)
}

// digest identifies the content at and below some names.
func (all listing) digest(names []string) string {
	found := map[string]content{}
	for _, top := range names {
		found[top] = all[top].Content
		if found[top].Kind != directory {
			continue
		}
		for name, e := range all {
			if strings.HasPrefix(name, top+"/") {
				found[name] = e.Content
			}
		}
	}
	hash := sha256.New()
	for _, name := range meta.SortedKeys(found) {
		c := found[name]
		fmt.Fprintf(hash, "%q %q %q %q\n", name, c.Kind, c.Sum, c.Target)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// replacementsOf returns those that belong to a source, parents first.
func (l layer) replacementsOf(source listing) (all []replacement) {
	entries, _ := os.ReadDir(l.replaced()) // most layers have none
	for _, e := range entries {
		record := filepath.Join(l.replaced(), e.Name())
		dir, isRecord := strings.CutSuffix(record, replacementSuffix)
		r := replacement{dir: dir}
		if isRecord && osfile.ReadJSON(record, &r) == nil && source.digest(r.Covered) == r.Sum {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b replacement) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// restore brings back the changes to files that a source has again, as after a rollback. The layer is not mounted.
func (l layer) restore(source listing) error {
	upper, err := os.OpenRoot(l.upper())
	if err != nil {
		return err
	}
	defer upper.Close()
	for _, r := range l.replacementsOf(source) {
		hasParents, err := r.makeParents(upper, source)
		if err != nil {
			return err
		}
		if !hasParents { // another version of the source may have room
			continue
		}
		if !l.mayCover(r.Name) { // a later change wins
			kept := filepath.Join(r.dir, path.Base(r.Name)) // the user may have removed it
			if err := osfile.IgnoreMissing(durable.Rename(kept, filepath.Join(l.upper(), r.Name))); err != nil {
				return err
			}
		}
		if err := os.Remove(r.dir + replacementSuffix); err != nil {
			return err
		}
		_ = os.Remove(r.dir) // unless the change had to stay there
	}
	return nil
}

// makeParents creates the parents in an upper directory. It returns false if something else has the name of one.
func (r *replacement) makeParents(upper *os.Root, source listing) (bool, error) {
	for _, dir := range meta.SortedKeys(r.Parents) {
		if info, err := upper.Lstat(dir); err == nil {
			if !info.IsDir() {
				return false, nil
			}
			continue
		}
		wanted := r.Parents[dir]
		switch e := source[dir]; e.Content.Kind {
		case directory:
			wanted = e.Access
		case regular, link:
			return false, nil
		}
		if err := upper.Mkdir(dir, wanted.Mode.Perm()); err != nil {
			return false, err
		}
		if err := wanted.apply(upper, dir, directory); err != nil {
			return false, err
		}
	}
	return true, nil
}
