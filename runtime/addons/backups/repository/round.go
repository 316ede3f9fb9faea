package repository

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// markerContent is the content of objects that count by their names. Some servers take an empty one for a folder.
var markerContent = []byte("\n")

// memoryOverhead is what the tree, the catalog and the lists of packs take.
var memoryOverhead = blocks.Overhead{PerFile: 450, PerBlock: 7}

// round is one attempt at a backup.
type round struct {
	*Writer
	view   *view
	about  About
	upload upload

	// The roots whose packs the backup may refer to.
	base    *Backup
	resumed []upload
	// baseIsCurrent means that the base is complete, and is the newest of this history.
	baseIsCurrent bool

	hashKey blocks.Key
	catalog *catalog
	packer  *packer
	begin   func() error // stores the marker, once
	sent    atomic.Int64
}

func (w *Writer) newRound(v *view, about About) *round {
	r := &round{Writer: w, view: v, about: about, resumed: w.unfinished(v.contents), hashKey: w.folder.key.hashKey()}
	r.upload = upload{sequence: 1, id: randomID(), key: w.folder.key.id()}
	for _, u := range append(v.uploads(manifestSuffix), v.uploads(markerSuffix)...) {
		r.upload.sequence = max(r.upload.sequence, u.sequence+1)
	}
	own, foreign := w.split(v, about)
	candidates := slices.Concat(own, foreign)
	if i := slices.IndexFunc(candidates, v.confirmed); i >= 0 {
		r.base = &candidates[i]
		r.baseIsCurrent = i == 0 && len(own) > 0 && w.Accepts(*r.base)
	}
	return r
}

func (r *round) run(ctx context.Context, src Source) (Result, error) {
	base, err := r.loadCatalog(ctx)
	if err != nil {
		return Result{}, err
	}
	r.begin = sync.OnceValue(func() error {
		r.local.begin(r.upload, r.view.contents)
		return r.put(ctx, r.folder.root(r.upload, markerSuffix), markerContent)
	})
	r.packer = &packer{key: r.folder.key, upload: r.upload, catalog: r.catalog, packSize: r.packSize, send: r.sendPack}
	r.packer.start(ctx)
	defer r.packer.stop()
	sink := func(b blocks.Block) error { return r.packer.add(b.Hash, b.Data) }
	captured, err := src(ctx, blocks.Options{Key: r.hashKey, Base: base, Sink: sink, Overhead: memoryOverhead})
	if err != nil {
		// A source that keeps failing, such as one that is too busy to freeze, must not fill the target with attempts.
		if sourceFailed := r.packer.ctx.Err() == nil; sourceFailed && r.hasPacks() {
			r.outdated = r.catalog.outdated(r.resumed)
		}
		return Result{}, err
	}
	if r.about.Time.IsZero() {
		r.about.Time = captured.At
	}
	var result Result
	if isIdle := captured.Index == base && r.local.digest != nil; isIdle && r.isUnchanged(r.local.digest) {
		result = Result{Backup: *r.base, Unchanged: true}
	} else {
		result, err = r.store(ctx, filesOf(captured.Index))
	}
	result.At = r.about.Time
	result.Pause = captured.Pause
	return result, err
}

// store makes a backup of files whose blocks are in the catalog.
func (r *round) store(ctx context.Context, files []file) (Result, error) {
	r.packer.settle()
	live, err := r.catalog.locateFiles(files)
	if err == nil {
		err = checkTree(files)
	}
	if err != nil {
		return Result{}, err
	}
	m, err := summarize(r.about, files)
	if err != nil {
		return Result{}, err
	}
	if r.isUnchanged(m.Digest) {
		r.local.setBase(files, m.Digest)
		return Result{Backup: *r.base, Unchanged: true}, nil
	}
	if err := r.compact(ctx, live); err != nil {
		return Result{}, err
	}
	if err := r.storeTree(m, files); err != nil {
		return Result{}, err
	}
	b, err := r.commit(ctx, m)
	if err != nil {
		return Result{}, err
	}
	r.local.setBase(files, m.Digest)
	_ = r.local.cache(baseFile, r.local.base)
	r.local.keepIndexes(m.Packs.all())
	return Result{Backup: b}, nil
}

func (r *round) hasPacks() bool {
	return slices.ContainsFunc(r.catalog.packs, func(p catalogPack) bool { return p.upload == r.upload })
}

func (r *round) isUnchanged(digest []byte) bool {
	hasUploads := len(r.resumed) > 0 || r.hasPacks() // which only a commit ends
	if !r.baseIsCurrent || hasUploads {
		return false
	}
	old := r.view.manifests[r.base.upload]
	about := r.about
	about.Time, about.Warren = old.Time, old.Warren
	was, _ := json.Marshal(old.About) // it came from JSON
	is, err := json.Marshal(about)
	return err == nil && bytes.Equal(was, is) && bytes.Equal(old.Digest, digest)
}

func (r *round) put(ctx context.Context, name string, data []byte) error {
	err := r.folder.target.Put(ctx, name, data)
	if err == nil {
		r.sent.Add(int64(len(data)))
	}
	return err
}

func (r *round) sendPack(ctx context.Context, p pack, data []byte) error {
	if err := r.begin(); err != nil {
		return err
	}
	return r.put(ctx, r.folder.pack(p), data)
}

// usablePacks returns the intact packs of the base and of the resumed uploads.
func (r *round) usablePacks() (packs []pack) {
	var inBase map[pack]bool
	if r.base != nil {
		inBase = r.view.packsOf([]Backup{*r.base})
		packs = r.view.manifests[r.base.upload].Packs.all()
	}
	for p := range r.view.packs {
		if slices.Contains(r.resumed, p.upload) && !inBase[p] {
			packs = append(packs, p)
		}
	}
	return slices.DeleteFunc(packs, func(p pack) bool {
		return r.view.problem(r.folder.Series, p) != nil || r.ReplaceArchived && r.view.isArchived(p)
	})
}

// loadCatalog reads the indexes of the usable packs, and returns the tree to compare the source with.
func (r *round) loadCatalog(ctx context.Context) (*blocks.Index, error) {
	packs := r.usablePacks()
	r.local.keepIndexes(packs) // failed attempts leave theirs
	indexes := &indexCache{folder: r.folder, local: r.local, loaded: map[packID]*packIndex{}}
	r.catalog = &catalog{filter: filter{}, indexes: indexes}
	usable := map[packID]pack{}
	for batch := range slices.Chunk(packs, 8*requests) {
		loaded, err := r.loadIndexes(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, x := range loaded {
			if x == nil {
				r.baseIsCurrent = false
				continue
			}
			r.catalog.addStored(x)
			usable[x.id] = x.pack
		}
	}
	return r.local.baseIndex(usable, indexes)
}

// loadIndexes returns nil for each pack whose blocks have to be sent again.
func (r *round) loadIndexes(ctx context.Context, packs []pack) ([]*packIndex, error) {
	indexes := make([]*packIndex, len(packs))
	return indexes, forEach(ctx, requests, packs, func(ctx context.Context, i int, p pack) (err error) {
		indexes[i], err = r.loadIndex(ctx, p)
		if errors.Is(err, target.ErrArchived) {
			return nil
		}
		if d, ok := errors.AsType[*Damage](err); ok {
			return markDamaged(ctx, r.folder.target, *d)
		}
		return err
	})
}

func (r *round) loadIndex(ctx context.Context, p pack) (*packIndex, error) {
	name := p.String() + indexSuffix
	if x, err := r.folder.openIndex(p, r.local.read(name)); err == nil {
		return x, r.catalog.indexes.add(x, nil)
	}
	sealed, err := r.folder.getIndex(ctx, p)
	if err != nil {
		return nil, err
	}
	x, err := r.folder.openIndex(p, sealed)
	if err != nil {
		return nil, err
	}
	return x, r.catalog.indexes.add(x, r.local.cache(name, sealed))
}

// compact copies the live blocks of mostly dead packs into new ones. No earlier backup changes: the old packs go with
// the last backup that needs them.
func (r *round) compact(ctx context.Context, live []extent) error {
	var oldTree []extent // most of which the new tree will use
	if r.base != nil {
		oldTree = newParser(r.view.manifests[r.base.upload].Tree).extents()
	}
	retired, err := r.catalog.retire(append(oldTree, live...), r.packSize, r.view.isArchived)
	if err != nil {
		return err
	}
	live = slices.DeleteFunc(live, func(e extent) bool { return !retired[e.pack] })
	err = r.folder.newPackReader(ctx, r.catalog.packsOf(live)).each(ctx, live, func(data []byte) error {
		return r.packer.add(r.hashKey.Sum(data), data)
	})
	if d, ok := errors.AsType[*Damage](err); ok {
		// The next attempt takes these blocks from the source.
		if err := errors.Join(r.packer.flush(), markDamaged(ctx, r.folder.target, *d)); err != nil {
			return err
		}
		return fmt.Errorf("%w: %w", d, errConflict)
	}
	r.packer.settle()
	return err
}

// storeTree sends the tree and the last pack, and completes the manifest.
func (r *round) storeTree(m *manifest, files []file) error {
	live, err := r.catalog.locateFiles(files)
	if err != nil {
		return err
	}
	tree := encodeTree(files)
	if len(tree) > maxTreeSize {
		return errors.New("the names and attributes of the files exceed 1 GiB; split the volume")
	}
	var editor blocks.Editor
	var count int64
	for ; len(tree) > 0; count++ {
		block := tree[:cutTree(tree)]
		h := r.hashKey.Sum(block)
		if err := r.packer.add(h, block); err != nil {
			return err
		}
		editor.Set(count, h)
		tree = tree[len(block):]
	}
	hashes, err := editor.Finish()
	if err := errors.Join(err, r.packer.flush()); err != nil {
		return err
	}
	extents, err := r.catalog.locate(hashes, count)
	m.Tree = appendExtents(nil, extents)
	m.Packs = listOf(r.catalog.packsOf(append(live, extents...)))
	return err
}

// commit stores the manifest and confirms it. Until the manifest is there, only other roots protect its packs.
// If all of them still exist afterwards, no collector can have seen the packs without a root.
func (r *round) commit(ctx context.Context, m *manifest) (Backup, error) {
	f := r.folder
	plain, err := json.Marshal(m)
	if err != nil {
		return Backup{}, err
	}
	if err := r.begin(); err != nil {
		return Backup{}, err
	}
	name := f.root(r.upload, manifestSuffix)
	if err := r.put(ctx, name, f.key.seal(r.upload.purpose(), plain)); err != nil {
		return Backup{}, err
	}
	v, err := r.surveyStored(ctx)
	if err != nil {
		return Backup{}, err
	}
	markers := append(r.resumed, r.upload)
	if conflict := r.check(v, markers); conflict != nil {
		if r.AppendOnly { // the manifest stays with its marker, as after a kill
			return Backup{}, conflict
		}
		if err := f.target.Delete(ctx, name); err != nil {
			return Backup{}, err
		}
		return Backup{}, conflict
	}
	// The upload's own marker goes first: once the backup is confirmed, it leads to the packs of the others.
	for _, u := range slices.Backward(markers) {
		if err := f.target.Delete(ctx, f.root(u, markerSuffix)); err != nil {
			return Backup{}, err
		}
		delete(v.roots, u.String()+markerSuffix)
	}
	return f.describe(r.upload, m, v.contents), nil
}

func (r *round) check(v *view, markers []upload) error {
	lostBase := r.base != nil && !v.has(r.base.upload, manifestSuffix)
	lostMarker := slices.ContainsFunc(markers, func(u upload) bool { return !v.has(u, markerSuffix) })
	if lostBase || lostMarker {
		return errConflict
	}
	if slices.Contains(v.archived, r.upload) {
		return errors.New("the bucket stores new objects in an archive storage class; choose one that can be read at once")
	}
	m := v.manifests[r.upload]
	if m == nil {
		return fmt.Errorf("the target does not return the backup that it has just stored: %w",
			&Damage{Object: r.folder.root(r.upload, manifestSuffix), Err: encryption.ErrDamaged})
	}
	if err := v.problem(r.folder.Series, m.Packs.all()...); err != nil {
		return fmt.Errorf("%w: %w", err, errConflict)
	}
	return nil
}
