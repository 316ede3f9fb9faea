package repository

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/encryption"
)

const (
	// requests is how many small requests run at once, to hide the latency of a target.
	requests = 8
	// attempts is how often something is tried that another writer has disturbed.
	attempts = 4
)

var errConflict = errors.New("the backups on the target changed meanwhile; try again")

func damaged(object string) error { return &Damage{Object: object, Err: encryption.ErrDamaged} }

// forEach calls do for several items at once, until a call fails.
func forEach[T any](ctx context.Context, limit int, items []T, do func(context.Context, int, T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	for i, item := range items {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return do(ctx, i, item)
		})
	}
	return group.Wait()
}

// retry repeats a function while it ends in a conflict.
func retry[T any](do func() (T, error)) (result T, err error) {
	for range attempts {
		if result, err = do(); !errors.Is(err, errConflict) {
			break
		}
	}
	return result, err
}

// manifest is the object that makes a backup exist.
type manifest struct {
	About
	Files  int64    `json:"files"`
	Bytes  int64    `json:"bytes"`
	Digest []byte   `json:"digest"` // of the content, wherever its blocks are
	Tree   []byte   `json:"tree"`   // extents
	Packs  packList `json:"packs"`

	size int64 // of the object
}

// contents is a listing of a series.
type contents struct {
	roots map[string]target.Object // by the last part of the name
	packs map[pack]target.Object
	// marked are the packs with a record of damage among the roots.
	marked map[pack]bool
	// holds are in the folder of the roots, but a change among them says nothing about the packs.
	holds []target.Object
	// thawed means that the cold objects can be read.
	thawed bool
}

func newContents() *contents {
	return &contents{roots: map[string]target.Object{}, packs: map[pack]target.Object{}, marked: map[pack]bool{}}
}

func (c *contents) add(s Series, o target.Object) {
	rest := strings.TrimPrefix(o.Name, s.Prefix())
	if strings.HasPrefix(rest, rootsFolder) && strings.HasSuffix(rest, holdSuffix) {
		c.holds = append(c.holds, o)
		return
	}
	var p pack
	if name, ok := strings.CutPrefix(rest, rootsFolder); ok {
		c.roots[name] = o
		if name, ok := strings.CutSuffix(name, damageSuffix); ok && p.UnmarshalText([]byte(name)) == nil {
			c.marked[p] = true
		}
	}
	if name, ok := strings.CutPrefix(rest, packsFolder); ok && p.UnmarshalText([]byte(name)) == nil {
		c.packs[p] = o
	}
}

func (c *contents) has(name fmt.Stringer, suffix string) bool {
	_, ok := c.roots[name.String()+suffix]
	return ok
}

// uploads returns the uploads that have a root with a suffix, oldest first.
func (c *contents) uploads(suffix string) (found []upload) {
	for name := range c.roots {
		name, matches := strings.CutSuffix(name, suffix)
		if u, ok := parseUpload(name); ok && matches {
			found = append(found, u)
		}
	}
	slices.SortFunc(found, upload.compare)
	return found
}

func (c *contents) sameRoots(o *contents) bool {
	return maps.EqualFunc(c.roots, o.roots, func(a, b target.Object) bool { return a.Size == b.Size && a.Cold == b.Cold })
}

// takePacks completes a listing of the roots with the packs of an earlier one.
func (c *contents) takePacks(earlier *contents) { c.packs, c.thawed = earlier.packs, earlier.thawed }

// problem returns what the listing shows to be wrong with the first bad one of some packs.
func (c *contents) problem(s Series, packs ...pack) error {
	for _, p := range packs {
		switch o, ok := c.packs[p]; {
		case !ok:
			return &Damage{Object: s.pack(p), Err: errMissing}
		case o.Size < int64(p.size):
			return &Damage{Object: s.pack(p), Err: encryption.ErrTruncated}
		case c.marked[p]:
			return damaged(s.pack(p))
		}
	}
	return nil
}

// folder is a series on a target, with one key.
type folder struct {
	Series
	target    target.Target
	key       Key
	manifests map[upload]*manifest // those of the last view; they never change
}

func newFolder(t target.Target, key Key) *folder {
	return &folder{Series: key.series, target: t, key: key}
}

// list lists subfolders, one after the other.
func (f *folder) list(ctx context.Context, subfolders ...string) (*contents, error) {
	c := newContents()
	for _, sub := range subfolders {
		err := f.target.List(ctx, f.Prefix()+sub, func(o target.Object) error {
			c.add(f.Series, o)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return c, nil
}

// get reads a part of an object that should be there.
func (f *folder) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	data, err := f.target.Get(ctx, name, offset, length)
	switch {
	case errors.Is(err, target.ErrNotFound):
		return nil, &Damage{Object: name, Err: errMissing}
	case err == nil && int64(len(data)) < length:
		return nil, &Damage{Object: name, Err: encryption.ErrTruncated}
	}
	return data, err
}

func (u upload) purpose() string { return "backup " + u.String() }

func (f *folder) readManifest(ctx context.Context, u upload) (*manifest, error) {
	name := f.root(u, manifestSuffix)
	sealed, err := f.get(ctx, name, 0, target.All)
	if err != nil {
		return nil, err
	}
	m := &manifest{size: int64(len(sealed))}
	if plain, err := f.key.open(u.purpose(), sealed); err != nil || json.Unmarshal(plain, m) != nil {
		return nil, damaged(name)
	}
	return m, nil
}

func (f *folder) describe(u upload, m *manifest, c *contents) Backup {
	b := Backup{
		Series: f.Series, About: m.About, ID: fmt.Sprintf("%016x", u.id), Sequence: u.sequence,
		Files: m.Files, Bytes: m.Bytes, Problem: c.problem(f.Series, m.Packs.all()...), upload: u,
	}
	if b.Problem == nil && c.needsArchive(u, m) {
		b.Problem = target.ErrArchived
	}
	for _, p := range m.Packs.all() {
		b.Stored += int64(p.size)
	}
	return b
}

// view is a listing with the manifests that have the folder's key.
type view struct {
	*contents
	manifests map[upload]*manifest
	backups   []Backup // newest first
	damaged   []upload // manifests that do not open
	archived  []upload // manifests that cannot be read
}

func (v *view) hasProblems() bool {
	return slices.ContainsFunc(v.backups, func(b Backup) bool { return b.Problem != nil })
}

// confirmed reports whether the writer of a backup has checked that nobody can be deleting its packs.
func (v *view) confirmed(b Backup) bool { return !v.has(b.upload, markerSuffix) }

// view reads the manifests of a listing. It fails with errConflict if one is gone.
func (f *folder) view(ctx context.Context, c *contents) (*view, error) {
	id := f.key.id()
	uploads := slices.DeleteFunc(c.uploads(manifestSuffix), func(u upload) bool { return u.key != id })
	read := make([]*manifest, len(uploads))
	archived := make([]bool, len(uploads))
	err := forEach(ctx, requests, uploads, func(ctx context.Context, i int, u upload) (err error) {
		m := f.manifests[u]
		if m != nil && m.size == c.roots[u.String()+manifestSuffix].Size && !c.has(u, damageSuffix) {
			read[i] = m
			return nil
		}
		read[i], err = f.readManifest(ctx, u)
		switch {
		case errors.Is(err, errMissing):
			return errConflict
		case errors.Is(err, encryption.ErrDamaged):
			return nil
		case errors.Is(err, target.ErrArchived):
			archived[i] = true
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	v := &view{contents: c, manifests: map[upload]*manifest{}}
	for i, u := range uploads {
		if archived[i] {
			v.archived = append(v.archived, u)
			continue
		}
		if read[i] == nil {
			v.damaged = append(v.damaged, u)
			continue
		}
		v.manifests[u] = read[i]
		v.backups = append(v.backups, f.describe(u, read[i], c))
	}
	sortNewestFirst(v.backups)
	f.manifests = v.manifests
	return v, nil
}

// survey returns the present view. It lists the roots first, so that it sees the packs of each backup that it sees.
func (f *folder) survey(ctx context.Context) (*view, error) {
	return retry(func() (*view, error) {
		c, err := f.list(ctx, rootsFolder, packsFolder)
		if err == nil {
			c.thawed, err = f.isThawed(ctx, c)
		}
		if err != nil {
			return nil, err
		}
		return f.view(ctx, c)
	})
}

func deleteAll(ctx context.Context, t target.Target, names []string) error {
	return forEach(ctx, requests, names, func(ctx context.Context, _ int, name string) error {
		return t.Delete(ctx, name)
	})
}
