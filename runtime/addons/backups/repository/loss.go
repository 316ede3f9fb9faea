package repository

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store/durable"
)

const ledgerFile = "seen.json"

// ledger is what a writer has last seen on its target.
type ledger struct {
	Scope string              `json:"scope"`
	Seen  map[string]sighting `json:"seen"` // by upload
	Lost  int                 `json:"lost,omitempty"`
	Disk  string              `json:"disk,omitempty"`

	grown bool // since Disk was set
}

// sighting is a manifest in a listing.
type sighting struct {
	// Opened means that the history is known.
	Opened bool   `json:"opened,omitempty"`
	Epoch  string `json:"epoch,omitempty"`
	UID    int64  `json:"uid,omitempty"`
	// Broken means that the manifest is damaged, or that data is missing.
	Broken bool `json:"broken,omitempty"`
	// Unconfirmed means that its writer may still take it back.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Active means that its writer may be pruning: it is of our own history, or has appeared after the first look.
	Active bool `json:"active,omitempty"`
}

func (s sighting) mayShareHistory(o sighting) bool {
	return !s.Opened || !o.Opened || s.Epoch == o.Epoch && s.UID == o.UID
}

func sightingOf(b Backup) sighting {
	lacksData := errors.Is(b.Problem, errMissing) || errors.Is(b.Problem, encryption.ErrTruncated)
	return sighting{Opened: true, Epoch: b.Epoch, UID: b.UID, Broken: lacksData}
}

// sightings returns what is to replace Seen.
func (l *ledger) sightings(inv Inventory) map[string]sighting {
	v, all := inv.view, map[string]sighting{}
	for _, b := range v.backups {
		all[b.upload.String()] = sightingOf(b)
	}
	for _, u := range v.uploads(manifestSuffix) {
		s := all[u.String()]
		was, seen := l.Seen[u.String()]
		isNew := !seen && l.Seen != nil
		s.Broken = s.Broken || slices.Contains(v.damaged, u)
		s.Unconfirmed = v.has(u, markerSuffix) && (!seen || was.Unconfirmed)
		s.Active = was.Active || isNew || slices.ContainsFunc(inv.Kept, func(b Backup) bool { return b.upload == u })
		all[u.String()] = s
	}
	return all
}

// Watches reports whether CountLost has something to compare with.
func (w *Writer) Watches(scope string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.local.ledger.Scope == scope && w.local.ledger.Seen != nil
}

// DiskID identifies the disk that a target has at present, or returns "".
type DiskID func(context.Context) (string, error)

// CountLost compares the writer's latest inventory with the one before, and returns how many backups have vanished so far
// without being pruned. Another scope begins at 0. While nothing changes, it neither asks the target nor writes.
func (w *Writer) CountLost(ctx context.Context, inv Inventory, scope string, diskID DiskID) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := &w.local.ledger
	if l.Scope != scope {
		*l = ledger{Scope: scope}
	}
	present, now := inv.view.uploads(manifestSuffix), l.sightings(inv)
	if l.Seen != nil && !l.grown && maps.Equal(l.Seen, now) {
		return l.Lost, nil
	}
	disk, err := diskID(ctx)
	if err != nil {
		return l.Lost, err
	}
	// The ledger lacks backups from here if a disk without an ID of its own is back, or its file is outdated.
	isUnrecorded := func(u upload) bool {
		_, seen := l.Seen[u.String()]
		is := now[u.String()]
		return !seen && w.local.began(u) && is.Opened && !is.Unconfirmed
	}
	isComparable := disk == l.Disk && !slices.ContainsFunc(present, isUnrecorded)
	if isComparable {
		lost, err := w.countVanished(ctx, present, now)
		if err != nil {
			return l.Lost, err
		}
		l.Lost += lost
	}
	l.Seen, l.Disk, l.grown = now, disk, false
	w.local.saveLedger()
	return l.Lost, nil
}

func (w *Writer) countVanished(ctx context.Context, present []upload, now map[string]sighting) (lost int, err error) {
	for name, was := range w.local.ledger.Seen {
		is, exists := now[name]
		if isIntact := exists && !is.Broken; isIntact || was.Broken || was.Unconfirmed {
			continue
		}
		u, _ := parseUpload(name)
		rest := slices.DeleteFunc(slices.Clone(present), func(o upload) bool {
			other := now[o.String()]
			return o.key != u.key || other.Broken || !was.mayShareHistory(other)
		})
		pruned, err := w.wasPruned(ctx, u, rest)
		if err != nil {
			return 0, err
		}
		if !pruned {
			lost++
		}
	}
	return lost, nil
}

// wasPruned reports whether somebody else may have pruned a backup, given the rest of its history, oldest first.
func (w *Writer) wasPruned(ctx context.Context, u upload, rest []upload) (bool, error) {
	if len(rest) == 0 { // pruning always leaves one
		return false, nil
	}
	hasOtherWriter := slices.ContainsFunc(rest, func(o upload) bool {
		was, seen := w.local.ledger.Seen[o.String()]
		isLatest := o == rest[len(rest)-1] && o.compare(u) > 0
		mayPrune := isLatest && was.Active && !w.AppendOnly
		return !w.local.began(o) && (mayPrune || !seen)
	})
	// If the site's credentials can delete, a receipt proves nothing: a thief could write it.
	if hasOtherWriter || !w.AppendOnly {
		return hasOtherWriter, nil
	}
	_, err := w.folder.target.Get(ctx, w.folder.receipt(u), 0, 1)
	if errors.Is(err, target.ErrNotFound) || errors.Is(err, target.ErrDenied) { // see checkListing
		return false, nil
	}
	return err == nil, err
}

func (l *local) loadLedger() {
	l.savedLedger = l.read(ledgerFile)
	if json.Unmarshal(l.savedLedger, &l.ledger) != nil {
		l.ledger = ledger{}
	}
}

// expect adds the writer's new backup to the ledger, if it keeps one.
func (l *local) expect(b Backup) {
	if _, seen := l.ledger.Seen[b.upload.String()]; !seen && l.ledger.Seen != nil {
		l.ledger.Seen[b.upload.String()] = sightingOf(b)
		l.ledger.grown = true
	}
}

// writeOff takes backups out of the ledger before the writer prunes them.
func (l *local) writeOff(uploads []upload) {
	for _, u := range uploads {
		delete(l.ledger.Seen, u.String())
	}
	l.saveLedger()
}

// saveLedger writes only after a change.
func (l *local) saveLedger() {
	data, _ := json.Marshal(l.ledger) // plain values
	if l.ledger.Seen == nil || bytes.Equal(data, l.savedLedger) {
		return
	}
	l.savedLedger = data
	_ = os.MkdirAll(l.dir, 0o700)
	if path := filepath.Join(l.dir, ledgerFile); durable.Write(path, data) != nil {
		_ = os.Remove(path) // an outdated one would make a loss of what was pruned
	}
}
