package blocks

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/store/durable"
)

// Replica is a copy of a tree on another machine. Once it has been whole, Recover finds it whole after any
// interruption. The caller makes one call at a time, except to State.
type Replica struct {
	// Dir has the tree. Notes is a directory on the same file system, from which anything foreign is removed.
	Dir, Notes string
	// Reserve, if set, returns an error if there is no room for n more bytes.
	Reserve func(n int64) error
	// Room, if set, returns how many bytes Reserve can add to the file system.
	Room func() int64
	// Memory, if set, makes rounds cheaper, and lets them scrub the copy.
	Memory *Memory
	// IsCommitted reports whether another replica of an Agreement has committed the round that a label is of.
	// If it is nil, none has.
	IsCommitted func(label string) (bool, error)

	// interrupt lets tests end a call between any two changes to the disk.
	interrupt func() error
}

// State says what a replica has.
type State struct {
	// Whole means that the copy is the source's tree as it was at one moment.
	Whole bool `json:"whole"`
	// Label is what the caller has stored with that copy.
	Label string `json:"label,omitempty"`
}

// State returns what the notes say, without a look at the tree. Only after Recover may the tree be used.
func (r Replica) State() (State, error) {
	n, err := r.readNotes()
	return n.State, err
}

// Recover completes a round that was interrupted after its commit, and says whether the copy is whole.
// It is not if somebody else has added, removed or written a file.
func (r Replica) Recover(ctx context.Context) (State, error) {
	r.Memory = &Memory{} // which vouches for nothing
	n, err := r.recover(ctx)
	if err != nil {
		return State{}, err
	}
	return n.State, nil
}

// Adopt declares the data in Dir to be a whole copy, whatever the notes say. The next round reads all of it.
func (r Replica) Adopt(ctx context.Context, label string) error {
	if err := errors.Join(r.Forget(), mirror.Sync(r.Dir)); err != nil {
		return err
	}
	tree, err := r.fingerprint(ctx)
	if err != nil {
		return err
	}
	return r.writeNotes(notes{State: State{Whole: true, Label: label}, Tree: tree})
}

// Forget removes the notes. The data is no longer known to be whole, but still serves as a base.
func (r Replica) Forget() error {
	if err := os.Remove(r.statePath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(r.Notes)
}

func (r Replica) recover(ctx context.Context) (notes, error) {
	n, err := r.settle()
	if err != nil || n == (notes{}) {
		return n, err
	}
	if n.Pending {
		n, err = r.resume(ctx, n)
	} else if !r.Memory.vouchesFor(n) {
		err = r.verify(ctx, n)
	}
	if errors.Is(err, errDamaged) {
		return notes{}, r.Forget()
	}
	if err != nil {
		return n, err
	}
	return n, r.tidy(n)
}

// errDamaged means that the notes or the tree are not as they were left.
var errDamaged = errors.New("the copy is damaged and will be compared again")

// asDamage marks the errors that another attempt cannot overcome.
func asDamage(err error) error {
	if isGone(err) || errors.Is(err, errInvalid) || isTruncated(err) {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	return err
}

func (r Replica) verify(ctx context.Context, n notes) error {
	began := time.Now()
	tree, err := r.fingerprint(ctx)
	r.Memory.nextWalk = began.Add(walkShare * time.Since(began))
	if err == nil && tree != n.Tree {
		return errDamaged
	}
	return asDamage(err)
}

// resume applies the round that the notes have committed.
func (r Replica) resume(ctx context.Context, n notes) (notes, error) {
	if err := durable.SyncDir(r.Notes); err != nil { // the process may have died before the commit was on disk
		return n, err
	}
	from, err := r.readIndex(n.Previous)
	if err != nil {
		return n, err
	}
	to, err := r.readIndex(n.Index)
	if err != nil {
		return n, err
	}
	return r.apply(ctx, n, from, to)
}

// fingerprint sums up the names in the tree, and the sizes and times of its files. Copying the tree keeps it.
func (r Replica) fingerprint(ctx context.Context) (sum Hash, err error) {
	h := sha256.New()
	var b []byte
	err = mirror.Walk(ctx, r.Dir, func(e *mirror.Entry) error {
		b = appendFingerprint(b[:0], e.Path, e.Stat.Mode, e.Stat.Size, e.Stat.Mtim.Nano())
		_, err := h.Write(b)
		return err
	}, nil)
	h.Sum(sum[:0])
	return sum, err
}

// fingerprint returns that of a tree that is exactly as the index says.
func (x *Index) fingerprint() (sum Hash) {
	h := sha256.New()
	var b []byte
	for _, e := range x.Entries {
		file := e
		if e.Link != "" {
			file = x.Find(e.Link)
		}
		b = appendFingerprint(b[:0], e.Path, e.Mode, file.Size, file.Mtime.Sec*1e9+file.Mtime.Nsec)
		h.Write(b)
	}
	h.Sum(sum[:0])
	return sum
}

func appendFingerprint(b []byte, path string, mode uint32, size, mtime int64) []byte {
	b = appendNumbers(appendText(b, path), uint64(mode&TypeMask))
	if mode&TypeMask == TypeFile {
		b = appendNumbers(b, uint64(size), uint64(mtime))
	}
	return b
}

// prepare returns notes with an index of the tree, which it reads if there is none.
func (r Replica) prepare(ctx context.Context, urgent bool) (notes, error) {
	n, err := r.recover(ctx)
	if err != nil || n.Index.Length > 0 {
		return n, err
	}
	if err := errors.Join(os.MkdirAll(r.Dir, 0o700), os.MkdirAll(r.Notes, 0o700), r.tidy(n)); err != nil {
		return n, err
	}
	_, _ = rand.Read(n.Key[:]) // it never fails
	index, err := scan(ctx, r.Dir, n.Key, urgent)
	if err != nil {
		return n, fmt.Errorf("read the copy: %w", err)
	}
	if n.Tree, err = r.fingerprint(ctx); err != nil {
		return n, err
	}
	n.Round++
	if n.Index, err = r.writeIndex(indexLog{Number: n.Round}, &Index{}, index, index.digest()); err != nil {
		return n, err
	}
	n.Round++
	if err := mirror.Sync(r.Notes); err != nil {
		return n, err
	}
	return n, r.writeNotes(n)
}

// scan returns the index of a local tree without the stamps, which mean nothing to the sender.
func scan(ctx context.Context, dir string, key Key, urgent bool) (*Index, error) {
	found, err := Tree{Dir: dir}.Capture(ctx, Options{Key: key, Sink: func(Block) error { return nil }, live: true, Urgent: urgent})
	if err != nil {
		return nil, err
	}
	for _, e := range found.Index.Entries {
		e.Stamp = Stamp{}
	}
	return found.Index, nil
}

func (r Replica) step() error {
	if r.interrupt == nil {
		return nil
	}
	return r.interrupt()
}
