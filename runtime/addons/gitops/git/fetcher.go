package git

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
)

// fetcher is a remote repository behind its cache.
type fetcher struct {
	cache  *Cache
	server *server
	head   plumbing.Hash // the commit or annotated tag that is read
}

func (f *fetcher) close() { f.server.close() }

func (f *fetcher) refs(prefixes []string, peel bool) (map[string]plumbing.Hash, error) {
	refs, err := f.server.refs(prefixes, peel)
	return refs, f.server.explain(err)
}

func (f *fetcher) has(h plumbing.Hash) bool { return slices.Contains(f.cache.heads(), h) }

func (f *fetcher) choose(h plumbing.Hash) error {
	if f.head = h; !f.has(h) {
		err := f.download(request{wants: []plumbing.Hash{h}, commit: true, haves: f.haves(), filter: true})
		if errors.Is(err, errNoBase) {
			err = f.download(request{wants: []plumbing.Hash{h}, commit: true, filter: true})
		}
		if s := f.server.source; plumbing.IsHash(s.Ref) && errors.As(err, new(refusal)) {
			return fmt.Errorf("%s %w, or serves only commits that a branch or a tag points to: %s", s.shownURL(), ErrNoRef, s.Ref)
		}
		if err != nil {
			return f.server.explain(err)
		}
	}
	if !f.server.source.Trial {
		f.cache.memory.followed = h
	}
	return nil
}

// haves returns the commits of the other heads. A server leaves out what those have.
func (f *fetcher) haves() (all []plumbing.Hash) {
	for _, h := range f.cache.heads() {
		if commit, _, err := peel(f.cache, h); err == nil && h != f.head && !slices.Contains(all, commit.Hash) {
			all = append(all, commit.Hash)
		}
	}
	return all
}

// object implements objectSource. It tries ever costlier ways to get what the cache lacks.
func (f *fetcher) object(h plumbing.Hash, along func() []plumbing.Hash) (plumbing.EncodedObject, error) {
	o, unread := f.cache.object(h, nil)
	if unread == nil {
		return o, nil
	}
	if err := f.server.connect(); err != nil {
		return nil, f.server.explain(err)
	}
	var err error
	for _, r := range f.ways(h, along) {
		if err = f.download(r); err != nil && !errors.Is(err, errNoBase) && !errors.As(err, new(refusal)) {
			break // the link is at fault, and more bytes would not help
		}
		if o, unread = f.cache.object(h, nil); unread == nil {
			return o, nil
		}
	}
	if err == nil {
		err = fmt.Errorf("object %s cannot be read although it was fetched: %v", h, unread)
	}
	return nil, f.server.explain(err)
}

// ways returns the requests that may bring an object, the cheapest first. along is nil unless it is a blob.
func (f *fetcher) ways(h plumbing.Hash, along func() []plumbing.Hash) (all []request) {
	head := []plumbing.Hash{f.head}
	if along == nil {
		return []request{{wants: head, commit: true, filter: true}}
	}
	if f.server.maySendBlobs() {
		wants := []plumbing.Hash{h}
		for _, other := range along() {
			if _, err := os.Stat(f.cache.path(other)); err != nil {
				wants = append(wants, other)
			}
		}
		plumbing.HashesSort(wants)
		all = append(all, request{wants: slices.Compact(wants)})
	}
	if haves := f.haves(); len(haves) > 0 {
		all = append(all, request{wants: head, commit: true, haves: haves})
	}
	return append(all, request{wants: head, commit: true})
}

// download stores what a request brings. What was too large once is not asked for again.
func (f *fetcher) download(r request) error {
	if err := f.server.connect(); err != nil {
		return err
	}
	m := &f.cache.memory
	key := fmt.Sprint(f.server.source.URL, f.head, f.server.can("filter"))
	if m.tooLarge == key {
		return errTooLarge
	}
	if err := os.MkdirAll(filepath.Join(f.cache.Dir, objectsDir), 0o700); err != nil {
		return err
	}
	err := f.server.fetch(r, func(pack io.Reader) error { return f.cache.unpack(f.server.ctx, pack) })
	if errors.Is(err, errTooLarge) {
		m.tooLarge = key
	}
	if err != nil {
		_ = f.cache.sweep() // the next commit tries again
		return err
	}
	if f.has(f.head) {
		return nil
	}
	return errors.Join(f.cache.addHead(f.head, m.followed), f.cache.sweep())
}
