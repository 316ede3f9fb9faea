// Package repository keeps incremental, encrypted backups of whole sites on a target.
//
// A Writer adds backups to one series and prunes it. A Repository lists, verifies, restores and removes backups.
// Any number of both may use a target at once, without locks. hack/design/backups.md describes the format.
package repository

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/encryption"
)

// Kind says what a series holds.
type Kind string

// The kinds of series.
const (
	Volume Kind = "volume"
	State  Kind = "state"
	Images Kind = "images"
)

// Series names backups that share a key and their blocks.
type Series struct {
	Cluster string `json:"cluster"` // ID
	Kind    Kind   `json:"kind"`
	Name    string `json:"name"`
}

// About is what a writer says about a backup.
type About struct {
	Site   string `json:"site,omitempty"`
	Node   string `json:"node,omitempty"`
	Warren string `json:"warren,omitempty"` // version
	// Epoch tells a restored site from its original, and UID a volume from an earlier one of its name.
	// Together they name a history, which is what retention applies to.
	Epoch string `json:"epoch,omitempty"`
	UID   int64  `json:"uid,omitempty"`
	// Turn grows when the data goes to another node.
	Turn      int64           `json:"turn,omitempty"`
	Ancestors []string        `json:"ancestors,omitempty"`
	Records   string          `json:"records,omitempty"` // see volumebackup.About
	Time      time.Time       `json:"time"`
	Meta      json.RawMessage `json:"meta,omitempty"`
	// Set is the same for backups in several series whose contents were there at one moment. With names the other series.
	Set  string   `json:"set,omitempty"`
	With []string `json:"with,omitempty"`
}

// Backup describes a backup.
type Backup struct {
	Series
	About
	ID string
	// Sequence orders the backups of a series without a clock. It has gaps.
	Sequence uint64
	Files    int64 // with directories and links
	Bytes    int64 // in files, without holes
	Stored   int64 // in the packs that it needs, most of which it shares with other backups
	// Problem is set if an object that the backup needs is missing, truncated, archived, or known to be damaged.
	Problem error

	upload upload
}

// Object returns the name of the backup's manifest.
func (b Backup) Object() string { return b.root(b.upload, manifestSuffix) }

// Listing is the result of List.
type Listing struct {
	Backups    []Backup // by series, newest first
	Unreadable []Unreadable
}

// Unreadable is a backup that is damaged or archived, or has another passphrase.
type Unreadable struct {
	Series Series
	Object string
	Err    error
	// Sequence is that of a Backup. It counts on when the passphrase changes.
	Sequence uint64
	// Stored is when it has arrived, by the target's clock.
	Stored time.Time
}

// Damage is an object that cannot be used. As an error it matches encryption.ErrDamaged.
type Damage struct {
	Object  string
	Err     error
	Backups []Backup // that cannot be restored completely; set by Verify
}

var errMissing = errors.New("is missing")

func (d *Damage) Error() string { return fmt.Sprintf("object %s %v", d.Object, d.Err) }

func (d *Damage) Unwrap() []error { return []error{d.Err, encryption.ErrDamaged} }

// Repository reads the backups on a target. It is safe for concurrent use.
type Repository struct {
	target      target.Target
	passphrases []string

	mu    sync.Mutex
	keys  []Key
	tried map[string]int // how many of the passphrases are in keys, by cluster
}

// Open returns a repository that uses, for each backup, the passphrase that fits. It does not touch the target yet.
func Open(t target.Target, passphrases ...string) *Repository {
	return &Repository{target: t, passphrases: passphrases, tried: map[string]int{}}
}

// OpenWithKeys is like Open, with keys of clusters or of series.
func OpenWithKeys(t target.Target, keys ...Key) *Repository {
	return &Repository{target: t, keys: keys}
}

// folder returns the folder of a series, with the key that has an ID.
func (r *Repository) folder(s Series, id keyID) (*folder, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		for _, key := range r.keys {
			if key = key.For(s.Kind, s.Name); key.series == s && key.id() == id {
				return newFolder(r.target, key), nil
			}
		}
		next := r.tried[s.Cluster]
		if next == len(r.passphrases) {
			return nil, wrongKeyError{}
		}
		key, err := DeriveKey(r.passphrases[next], s.Cluster)
		if err != nil {
			return nil, err
		}
		r.keys = append(r.keys, key)
		r.tried[s.Cluster]++
	}
}

// List returns the backups of the series that match a filter, whose empty fields match all.
// If there are backups and all have another passphrase, the error matches encryption.ErrWrongPassphrase.
func (r *Repository) List(ctx context.Context, filter Series) (Listing, error) {
	return r.list(ctx, r.target, filter)
}

func (r *Repository) list(ctx context.Context, t target.Target, filter Series) (Listing, error) {
	found := map[Series]*contents{}
	err := t.List(ctx, filter.commonPrefix(), func(o target.Object) error {
		if s, ok := seriesOf(o.Name); ok && filter.matches(s) {
			if found[s] == nil {
				found[s] = newContents()
			}
			found[s].add(s, o)
		}
		return nil
	})
	if err != nil {
		return Listing{}, err
	}
	var l Listing
	byPrefix := func(a, b Series) int { return cmp.Compare(a.Prefix(), b.Prefix()) }
	for _, s := range slices.SortedFunc(maps.Keys(found), byPrefix) {
		if err := r.listSeries(ctx, t, s, found[s], &l); err != nil {
			return Listing{}, err
		}
	}
	keyFits := func(u Unreadable) bool { return !errors.Is(u.Err, encryption.ErrWrongPassphrase) }
	if len(l.Backups) == 0 && len(l.Unreadable) > 0 && !slices.ContainsFunc(l.Unreadable, keyFits) {
		return l, wrongKeyError{}
	}
	return l, nil
}

func (r *Repository) listSeries(ctx context.Context, t target.Target, s Series, c *contents, l *Listing) error {
	byKey := map[keyID][]upload{}
	for _, u := range c.uploads(manifestSuffix) {
		byKey[u.key] = append(byKey[u.key], u)
	}
	addUnreadable := func(u upload, err error) {
		stored := c.roots[u.String()+manifestSuffix].Modified
		l.Unreadable = append(l.Unreadable, Unreadable{s, s.root(u, manifestSuffix), err, u.sequence, stored})
	}
	var backups []Backup
	for _, id := range slices.Sorted(maps.Keys(byKey)) {
		f, err := r.folder(s, id)
		if err != nil {
			for _, u := range byKey[id] {
				addUnreadable(u, err)
			}
			continue
		}
		f.target = t
		v, err := f.view(ctx, c)
		if errors.Is(err, errConflict) || err == nil && v.hasProblems() {
			// A listing is not atomic: it may have a new backup without its packs. And cold objects may be readable.
			v, err = f.survey(ctx)
		}
		if err != nil {
			return err
		}
		backups = append(backups, v.backups...)
		for _, u := range v.damaged {
			addUnreadable(u, damaged(s.root(u, manifestSuffix)))
		}
		for _, u := range v.archived {
			addUnreadable(u, target.ErrArchived)
		}
	}
	sortNewestFirst(backups)
	l.Backups = append(l.Backups, backups...)
	return nil
}

type history struct {
	epoch string
	uid   int64
}

func (a About) history() history { return history{a.Epoch, a.UID} }

// sortNewestFirst sorts the backups of a series. Within a history the turn counts first, because a node that has not
// yet heard of a failover may still back up its old data.
func sortNewestFirst(backups []Backup) {
	slices.SortFunc(backups, func(a, b Backup) int { return b.upload.compare(a.upload) })
	histories := map[history][]Backup{}
	for _, b := range backups {
		histories[b.history()] = append(histories[b.history()], b)
	}
	for _, h := range histories {
		slices.SortStableFunc(h, func(a, b Backup) int { return cmp.Compare(b.Turn, a.Turn) })
	}
	for i, b := range backups {
		h := histories[b.history()]
		backups[i] = h[0]
		histories[b.history()] = h[1:]
	}
}
