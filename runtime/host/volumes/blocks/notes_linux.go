package blocks

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/store/durable"
)

// notes is the state of a replica. Replacing its file commits a change to any of the others:
//
//	state.json
//	index-3      the index as of round 3, and a delta for each later round
//	round-17/    what round 17 has received; see stage
type notes struct {
	State
	Key   Key      `json:"key"`
	Round int      `json:"round"` // that is pending, or else the next one
	Index indexLog `json:"index"`
	Tree  Hash     `json:"tree"` // fingerprint

	// Pending means that the tree is somewhere between Previous and Index.
	Pending  bool     `json:"pending,omitempty"`
	Previous indexLog `json:"previous,omitzero"`
	Journal  int      `json:"journal,omitempty"` // number of blocks
	// Batch, if set, says that the journal gives up its space while it is applied, after each so many blocks.
	// Applied is the number of blocks before the offset Released.
	Batch    int   `json:"batch,omitempty"`
	Applied  int   `json:"applied,omitempty"`
	Released int64 `json:"released,omitempty"`

	// Next are the notes of a round that waits for those of other replicas; see Agreement.
	Next *notes `json:"next,omitempty"`
}

// indexLog says where an index is stored. Anything behind Length was not committed.
type indexLog struct {
	Number int   `json:"number"`
	Deltas int   `json:"deltas"`
	First  int64 `json:"first"` // length of the first delta
	Length int64 `json:"length"`
	Digest Hash  `json:"digest"`
}

func (r Replica) statePath() string { return filepath.Join(r.Notes, "state.json") }

func (r Replica) indexPath(l indexLog) string {
	return filepath.Join(r.Notes, fmt.Sprint("index-", l.Number))
}

func (r Replica) stage(n notes) stage {
	return stage(filepath.Join(r.Notes, fmt.Sprint("round-", n.Round)))
}

// readNotes returns the zero value if the notes are missing or damaged.
func (r Replica) readNotes() (n notes, err error) {
	text, err := os.ReadFile(r.statePath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return n, err
	}
	if json.Unmarshal(text, &n) != nil {
		n = notes{}
	}
	return n, nil
}

func (r Replica) writeNotes(n notes) error {
	text, err := json.Marshal(n)
	if err := errors.Join(err, r.step(), os.MkdirAll(r.Notes, 0o700)); err != nil {
		return err
	}
	if err := durable.WriteBlocking(r.statePath(), text); err != nil {
		return err
	}
	return r.step()
}

// tidy removes what the notes do not need. No round may be pending.
func (r Replica) tidy(n notes) error {
	entries, err := os.ReadDir(r.Notes)
	for _, e := range entries {
		switch path := filepath.Join(r.Notes, e.Name()); path {
		case r.statePath(), r.indexPath(n.Index):
		case string(r.stage(n)):
			err = errors.Join(err, r.stage(n).reset())
		default:
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

func (r Replica) readIndex(l indexLog) (*Index, error) {
	f, err := os.Open(r.indexPath(l))
	if err != nil {
		return nil, asDamage(err)
	}
	defer f.Close()
	in, b := &frameReader{in: bufio.NewReader(f)}, newBuilder(&Index{})
	for range l.Deltas {
		if err := b.read(in); err != nil {
			return nil, asDamage(err)
		}
	}
	index, err := b.index()
	if err == nil {
		err = index.checkStoredDigest(l.Digest)
	}
	if err != nil {
		return nil, err
	}
	return index, nil
}

func isTruncated(err error) bool { return errors.Is(err, io.ErrUnexpectedEOF) }

// overgrown reports whether the deltas have cost as much as writing the index anew will.
// A large index is written earlier, since it takes long to apply many scattered changes to it.
func (l indexLog) overgrown() bool { return l.Length > l.First+min(l.First+4096, l.First/32+4<<20) }

// writeIndex appends a delta to a log. It does not sync it.
func (r Replica) writeIndex(l indexLog, from, to *Index, digest Hash) (indexLog, error) {
	f, err := os.OpenFile(r.indexPath(l), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return l, err
	}
	defer f.Close()
	if _, err := f.Seek(l.Length, io.SeekStart); err != nil {
		return l, err
	}
	out := newFrameWriter(f)
	if err := errors.Join(writeDelta(out.put, from, to), out.Flush()); err != nil {
		return l, err
	}
	l.Length, err = f.Seek(0, io.SeekCurrent)
	if len(from.Entries) <= 1 { // the delta is all that there is
		l.First = l.Length
	}
	l.Deltas++
	l.Digest = digest
	return l, errors.Join(err, f.Close())
}
