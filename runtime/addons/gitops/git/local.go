package git

import (
	"errors"
	"fmt"
	"path"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/go-git/go-git/v5/storage/filesystem"

	v1 "warren.io/warren/apis/v1"
)

// Local returns the directory of a repository on this machine, or "".
func Local(address string) string {
	at, err := v1.ParseGitURL(address)
	if err != nil || at.Scheme != "file" {
		return ""
	}
	return path.Clean(at.Path)
}

// local is a repository on this machine, with or without a work tree. It is read in place.
type local struct {
	source  Source
	storage *filesystem.Storage
}

func openLocal(dir string, s Source) (*local, error) {
	top := osfs.New(dir)
	if info, err := top.Stat(".git"); err == nil && info.IsDir() {
		top = osfs.New(path.Join(dir, ".git"))
	} else if err == nil {
		return nil, s.explain(errors.New("is a linked worktree; write the directory of the main repository"))
	}
	if _, err := top.Stat("HEAD"); err != nil {
		return nil, s.explain(errNoRepository)
	}
	l := &local{source: s, storage: filesystem.NewStorage(top, cache.NewObjectLRU(cache.MiByte))}
	c, err := l.storage.Config()
	if err == nil { // other extensions do not matter for reading commits and files
		err = checkFormat(c.Raw.Section("extensions").Option("objectformat"))
	}
	return l, s.explain(err)
}

func checkFormat(hash string) error {
	if hash != "" && hash != "sha1" {
		return fmt.Errorf("uses %s hashes, which are not supported yet", cleanText(hash))
	}
	return nil
}

func (l *local) refs(_ []string, peeled bool) (map[string]plumbing.Hash, error) {
	all, err := l.storage.IterReferences()
	if err != nil {
		return nil, l.source.explain(err)
	}
	refs := map[string]plumbing.Hash{}
	err = all.ForEach(func(r *plumbing.Reference) error {
		to, err := storer.ResolveReference(l.storage, r.Name())
		if errors.Is(err, plumbing.ErrReferenceNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		if refs[r.Name().String()] = to.Hash(); peeled && r.Name().IsTag() {
			if commit, tag, err := peel(l, to.Hash()); err == nil && tag != nil {
				refs[r.Name().String()+peeledSuffix] = commit.Hash
			}
		}
		return nil
	})
	return refs, l.source.explain(err)
}

func (l *local) has(h plumbing.Hash) bool { return l.storage.HasEncodedObject(h) == nil }

func (l *local) choose(h plumbing.Hash) error {
	err := l.storage.HasEncodedObject(h)
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		return fmt.Errorf("%s %w, or has it in another repository, as after git clone --shared: %s", l.source.shownURL(), ErrNoRef, h)
	}
	return l.source.explain(err)
}

func (l *local) object(h plumbing.Hash, _ func() []plumbing.Hash) (o plumbing.EncodedObject, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s: read object %s: %v; run git fsck there for details", l.source.shownURL(), h, err)
		}
	}()
	if size, err := l.storage.EncodedObjectSize(h); err != nil || size > maxFile {
		return largeBlob(size), err
	}
	if o, err = l.storage.EncodedObject(plumbing.AnyObject, h); err != nil {
		return nil, err
	}
	r, err := o.Reader()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return readChecked(r, o.Type(), o.Size(), h)
}

func (l *local) close() { _ = l.storage.Close() }
