package git

import (
	"errors"
	"fmt"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/transport"
	"github.com/go-git/go-git/v5/storage/filesystem"
)

// local opens a repository on this machine in place, with or without a work tree. It copies and writes nothing.
func local(dir string) (*git.Repository, error) {
	top := osfs.New(dir)
	if info, err := top.Stat(".git"); err == nil && info.IsDir() {
		if top, err = top.Chroot(".git"); err != nil {
			return nil, err
		}
	}
	if info, err := top.Stat(".git"); err == nil && info.Mode().IsRegular() {
		return nil, errors.New("is a further work tree of a repository; write the directory of that")
	}
	if _, err := top.Stat("config"); err != nil {
		return nil, transport.ErrRepositoryNotFound
	}
	repo, err := git.Open(plainStorage{filesystem.NewStorage(top, cache.NewObjectLRU(cache.MiByte))}, nil)
	if errors.Is(err, git.ErrRepositoryNotExists) {
		err = transport.ErrRepositoryNotFound
	}
	return repo, err
}

// plainStorage ignores extensions of a repository that do not matter for reading commits and files. It only rejects other hash
// functions.
type plainStorage struct{ *filesystem.Storage }

// Config implements config.ConfigStorer.
func (p plainStorage) Config() (*config.Config, error) {
	c, err := p.Storage.Config()
	if err != nil {
		return nil, err
	}
	if f := c.Raw.Section("extensions").Option("objectformat"); f != "" && f != "sha1" {
		return nil, fmt.Errorf("has hashes of the kind %s, which cannot be read yet", f)
	}
	return config.NewConfig(), nil
}

// lacks returns the error for a missing or unreadable commit in a local repository.
func (s Source) lacks(hash string, err error) error {
	if err != nil && !errors.Is(err, plumbing.ErrObjectNotFound) {
		return fmt.Errorf("%s: read commit %s: %w", s.URL, hash, err)
	}
	return fmt.Errorf("%s %w, or has it in another repository, as after git clone --shared: %s", s.URL, ErrNoRef, hash)
}

// localRefs lists the references of a local repository like a server: annotated tags also have a peeled reference.
func localRefs(dir string) (refs []*plumbing.Reference, err error) {
	repo, err := local(dir)
	if err != nil {
		return nil, err
	}
	all, err := repo.References()
	if err != nil {
		return nil, err
	}
	some := false
	err = all.ForEach(func(r *plumbing.Reference) error {
		refs, some = append(refs, r), some || r.Type() == plumbing.HashReference
		if tag, err := repo.TagObject(r.Hash()); err == nil {
			if c, err := tag.Commit(); err == nil {
				refs = append(refs, plumbing.NewHashReference(r.Name()+"^{}", c.Hash))
			}
		}
		return nil
	})
	if err == nil && !some {
		err = transport.ErrEmptyRemoteRepository
	}
	return refs, err
}

// storedObjects are the objects of a repository in the format of git.
type storedObjects struct{ repo *git.Repository }

func (s storedObjects) object(h plumbing.Hash, _ func() []plumbing.Hash) (plumbing.EncodedObject, error) {
	o, err := s.repo.Storer.EncodedObject(plumbing.AnyObject, h)
	if err != nil {
		return nil, fmt.Errorf("read object %s of the repository: %w", h, err)
	}
	return o, nil
}
