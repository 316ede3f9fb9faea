// Package git fetches the manifests of a repository at a branch, a tag or a commit.
package git

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/storage/filesystem"
)

// Commit describes a commit.
type Commit struct {
	Hash, Author, Subject string
	Time                  time.Time
	// Signer is who signed it, if signatures are checked.
	Signer string
	// Version is the tag that was selected by a range.
	Version string
	// Files is the whole repository at this commit. It can be read until the context of the fetch ends.
	Files *Tree
}

// Checkout keeps what was fetched of a repository.
type Checkout struct{ Dir string }

// Errors of Fetch. Use errors.Is.
var (
	// ErrNoRef means that the server has no such branch or tag.
	ErrNoRef = errors.New("has no such branch, tag or commit")
	// ErrNoPath means that the commit has no such directory.
	ErrNoPath = errors.New("has no such directory")
)

// Limits of a repository. Its manifests become a single commit of the store, which has a lower limit.
const (
	maxFile    = 16 << 20
	maxFiles   = 1000
	maxFetched = 256 << 20 // compressed size in bytes
	maxPacks   = 50        // packs, before everything is fetched again
)

// serverTimeout limits how long a server may take to answer.
const serverTimeout = 5 * time.Minute

const wanted = plumbing.ReferenceName("refs/heads/wanted")

// CheckDir returns an error unless the commit has a directory. "" is the top directory.
func (c Commit) CheckDir(dir string) error {
	dir = path.Clean("/" + dir)[1:]
	_, err := c.Files.ReadDir(path.Clean(dir))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return fmt.Errorf("commit %.12s %w: %s", c.Hash, ErrNoPath, dir)
	}
	return err
}

const objects = "objects.git"

// Fetch asks the server for the source's commit, and fetches it unless it is there. If nothing has
// changed, it writes nothing. If the error is about the content of the commit, it also returns the commit.
func (c Checkout) Fetch(ctx context.Context, s Source) (Commit, error) {
	if plumbing.IsHash(s.Ref) {
		if repo, err := c.open(s); err == nil {
			if found, err := repo.CommitObject(plumbing.NewHash(s.Ref)); err == nil {
				if c, err := s.signed(commitOf(found), found, nil); err == nil { // otherwise the tag may be signed, which only the server knows
					c.Files = &Tree{objects: storedObjects{repo}, root: found.TreeHash}
					return c, nil // a hash never changes its meaning
				}
			}
		}
	}
	way, at, err := s.find(ctx)
	if err != nil {
		return Commit{}, err
	}
	repo, err := c.open(s)
	if err != nil {
		return Commit{}, err
	}
	found, err := repo.CommitObject(plumbing.NewHash(at.commit))
	tag := at.tagIn(repo)
	if err != nil || at.tag != "" && tag == nil {
		if Local(s.URL) != "" {
			return Commit{}, s.lacks(at.commit, err)
		}
		if err := c.fetch(ctx, repo, way, at); err != nil {
			return Commit{}, err
		}
		if found, tag, err = fetched(repo); err != nil {
			return Commit{}, c.damaged(err)
		}
	}
	if at.commit == s.Ref && found.Hash.String() != s.Ref { // the branch has moved since it was listed
		return Commit{}, fmt.Errorf("%s does not give commit %s any more by a branch or a tag: %w", s.URL, s.Ref, ErrNoRef)
	}
	commit, err := s.signed(commitOf(found), found, tag)
	if commit.Version = at.version; err == nil {
		commit.Files = &Tree{objects: storedObjects{repo}, root: found.TreeHash}
	}
	return commit, err
}

// find asks the server for the source's commit.
func (s Source) find(ctx context.Context) (*remote, remoteRef, error) {
	w, err := s.remote()
	if err != nil {
		return nil, remoteRef{}, err
	}
	refs, err := w.list(ctx)
	if err != nil {
		return nil, remoteRef{}, err
	}
	at, err := findRef(refs, s.Ref)
	if err != nil {
		err = fmt.Errorf("%s %w", s.URL, err)
	}
	return w, at, err
}

// fetched returns the result of the last fetch: a commit, and the annotated tag that led to it, if any.
func fetched(repo *git.Repository) (*object.Commit, *object.Tag, error) {
	ref, err := repo.Reference(wanted, true)
	if err != nil {
		return nil, nil, err
	}
	at, err := repo.ResolveRevision(plumbing.Revision(wanted.String() + "^{commit}"))
	if err != nil {
		return nil, nil, err
	}
	found, err := repo.CommitObject(*at)
	if err != nil {
		return nil, nil, err
	}
	tag, err := repo.TagObject(ref.Hash())
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		return found, nil, nil
	}
	return found, tag, err
}

// fetch fetches objects. After an error that is not about the network it removes what was fetched, since that may be the cause.
func (c Checkout) fetch(ctx context.Context, repo *git.Repository, w *remote, at remoteRef) error {
	s := w.source
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go c.limitSize(ctx, stop)
	err := w.fetch(ctx, repo, at)
	switch {
	case err == nil || errors.Is(err, git.NoErrAlreadyUpToDate):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("fetch %s: %w", s.URL, context.Cause(ctx))
	case errors.Is(err, git.ErrExactSHA1NotSupported):
		return fmt.Errorf("%s gives only commits that a branch or a tag leads to, and %s is none of them: %w", s.URL, s.Ref, ErrNoRef)
	case isNetworkError(err):
		return explain(s, err)
	}
	return errors.Join(explain(s, err), os.RemoveAll(filepath.Join(c.Dir, objects)))
}

// isNetworkError reports whether an error says nothing about the fetched objects.
func isNetworkError(err error) bool {
	if hidden := new(plumbing.UnexpectedError); errors.As(err, &hidden) {
		err = hidden.Err
	}
	return errors.As(err, new(net.Error)) || errors.Is(err, io.ErrUnexpectedEOF)
}

// limitSize cancels a fetch that is too large for a repository of manifests, since the cluster uses the same disk.
func (c Checkout) limitSize(ctx context.Context, stop context.CancelCauseFunc) {
	for tick := time.NewTicker(time.Second); ; {
		select {
		case <-ctx.Done():
			tick.Stop()
			return
		case <-tick.C:
		}
		size := int64(0)
		packs, _ := filepath.Glob(filepath.Join(c.Dir, objects, "objects", "pack", "*"))
		for _, p := range packs {
			if info, err := os.Stat(p); err == nil {
				size += info.Size()
			}
		}
		if size > maxFetched {
			stop(fmt.Errorf("it has more than %d MiB; put the manifests into a repository of their own", maxFetched>>20))
		}
	}
}

// open opens a local repository, or the fetched objects of a remote one. After many fetches it starts over.
func (c Checkout) open(from Source) (*git.Repository, error) {
	if dir := Local(from.URL); dir != "" {
		repo, err := local(dir)
		if err != nil {
			err = explain(from, err)
		}
		return repo, err
	}
	dir := filepath.Join(c.Dir, objects)
	broken, _ := filepath.Glob(filepath.Join(dir, "objects", "pack", "tmp_*")) // of cancelled fetches
	for _, f := range broken {
		if err := os.Remove(f); err != nil {
			return nil, err
		}
	}
	if packs, _ := filepath.Glob(filepath.Join(dir, "objects", "pack", "*.pack")); len(packs) > maxPacks {
		if err := os.RemoveAll(dir); err != nil {
			return nil, err
		}
	}
	s := filesystem.NewStorage(osfs.New(dir), cache.NewObjectLRU(cache.MiByte))
	repo, err := git.Open(s, nil)
	if errors.Is(err, git.ErrRepositoryNotExists) {
		repo, err = git.Init(s, nil)
	}
	if err != nil {
		return nil, c.damaged(err)
	}
	return repo, nil
}

// damaged removes objects that a power cut or a bad disk has damaged, so that they are fetched again.
func (c Checkout) damaged(err error) error {
	return errors.Join(fmt.Errorf("read the repository: %w; what was fetched of it comes anew", err), os.RemoveAll(filepath.Join(c.Dir, objects)))
}

func commitOf(c *object.Commit) Commit {
	subject, _, _ := strings.Cut(c.Message, "\n")
	return Commit{Hash: c.Hash.String(), Author: cleanText(c.Author.Name), Subject: cleanText(subject), Time: c.Author.When.UTC()}
}

// cleanText returns a short valid text, whatever its encoding.
func cleanText(s string) string { return strings.ToValidUTF8(s[:min(len(s), 200)], "?") }
