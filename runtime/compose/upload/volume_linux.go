package upload

import (
	"bytes"
	"encoding/gob"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"

	"warren.io/warren/runtime/durable"
)

// Volume is a directory that follows an upload. Its caller has to keep others from using it at the same time.
type Volume struct {
	Dir string
	// StateFile says what was merged last. It is out of the tasks' reach, and stays on its node.
	StateFile string
	// Arrival changes whenever other data takes the place of Dir, which voids the state.
	Arrival Arrival
}

// Arrival tells how data has come to a node. It is zero for data that was made there.
type Arrival struct{ Turn, Step int64 }

// state is the content of StateFile, in the format of encoding/gob.
type state struct {
	Arrival    Arrival
	Base       Index
	Unfinished map[string][]Content
	// Version is that of the archive of Base, and Previous the one before it.
	Version, Previous digest
	// Task is the UID of the task that has brought Version, and Owner that of the volume at that time.
	Task, Owner int64
	// Resolution is for the merge of the index with the summary Resolved.
	Resolution Resolution
	Resolved   Summary
}

// load returns nil if it is not known what the directory has got.
func (v Volume) load() (*state, error) {
	data, err := os.ReadFile(v.StateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	s := &state{}
	if isCurrent := gob.NewDecoder(bytes.NewReader(data)).Decode(s) == nil && s.Arrival == v.Arrival; !isCurrent {
		return nil, nil
	}
	if s.Base == nil { // a nil one stands for a directory that is being filled
		s.Base = Index{}
	}
	return s, nil
}

func (v Volume) save(s *state) error {
	s.Arrival = v.Arrival
	var data bytes.Buffer
	if err := gob.NewEncoder(&data).Encode(s); err != nil {
		return err
	}
	return durable.WriteBlocking(v.StateFile, data.Bytes())
}

// StartsEmpty records that all files of the directory are the tasks' own, unless something else is known.
func (v Volume) StartsEmpty() error {
	if _, err := os.Lstat(v.StateFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return v.save(&state{})
}

// Request is a task that is about to start with an upload.
type Request struct {
	Archive Archive
	// Task and Volume are UIDs. A task that is older than the last one to bring files is about to be replaced.
	Task, Volume int64
	User         Owner
	// IsFilled says that the directory has just got this archive.
	IsFilled bool
}

// ConflictError means that nothing was merged, since both sides have changed files.
type ConflictError struct{ Files []string }

func (e ConflictError) Error() string {
	return "both the upload and tasks have changed " + Abbreviate(e.Files, len(e.Files))
}

// Update merges the changes of an upload. It returns the files that it has left although they differ and nobody has decided so.
func (v Volume) Update(r Request) (left []string, _ error) {
	s, err := v.load()
	switch {
	case err != nil:
		return nil, err
	case s == nil || r.IsFilled:
		return v.adopt(r)
	case s.Version == r.Archive.version && len(s.Unfinished) == 0, s.Owner == r.Volume && r.Task < s.Task:
		return nil, nil
	}
	m, err := v.open(s)
	if err != nil {
		return nil, err
	}
	defer m.root.Close()
	if m.next, err = r.Archive.Index(); err != nil {
		return nil, err
	}
	resolution := Refuse
	isDecided := s.Resolution != Refuse && slices.Equal(s.Resolved, m.next.Summary())
	// A rollback has to start whatever the failed version has written.
	isRollback := r.Archive.version == s.Previous || r.Archive.version == s.Version
	if isDecided {
		resolution = s.Resolution
	} else if isRollback {
		resolution = Keep
	}
	p, err := v.apply(m, s, r, resolution)
	if err != nil {
		return nil, err
	}
	done := &state{Base: m.next, Version: r.Archive.version, Task: r.Task, Owner: r.Volume}
	if !isRollback {
		done.Previous = s.Version
	}
	if isDecided {
		p.conflicts = nil
	}
	return p.conflicts, v.save(done)
}

func (v Volume) open(s *state) (*merge, error) {
	root, err := os.OpenRoot(v.Dir)
	if s == nil {
		return &merge{root: root, hasNoBase: true}, err
	}
	return &merge{root: root, base: s.Base, unfinished: s.Unfinished}, err
}

// adopt takes the directory as it is. Data that was moved or restored has the files of its upload and the changes of
// tasks, which cannot be told apart. For data that was made here, it returns the files that differ: they may be edits.
func (v Volume) adopt(r Request) (differing []string, _ error) {
	m, err := v.open(nil)
	if err != nil {
		return nil, err
	}
	defer m.root.Close()
	if m.next, err = r.Archive.Index(); err != nil {
		return nil, err
	}
	var p plan
	if !r.IsFilled && v.Arrival == (Arrival{}) {
		if p, err = m.plan(); err != nil {
			return nil, err
		}
	}
	return p.conflicts, v.save(&state{Base: m.next, Version: r.Archive.version, Task: r.Task, Owner: r.Volume})
}

// resolve returns the plan of a merge, with the conflicts that stay.
func resolve(m *merge, r Resolution) (plan, error) {
	p, err := m.plan()
	switch {
	case err != nil || len(p.conflicts) == 0 || r == Keep:
		return p, err
	case r == Overwrite:
		return plan{changes: slices.Sorted(slices.Values(append(p.changes, p.conflicts...))), touches: p.touches}, nil
	}
	return p, ConflictError{p.conflicts}
}

// apply records in s what it is about to change.
func (v Volume) apply(m *merge, s *state, r Request, resolution Resolution) (plan, error) {
	p, err := resolve(m, resolution)
	if err != nil {
		return p, err
	}
	a := newApplier(m, r.User)
	defer func() { _ = m.root.RemoveAll(staging) }() // after a failure, as on a full disk
	if err := a.stage(r.Archive, p.changes); err != nil {
		return p, err
	}
	intended := *s
	intended.Unfinished = map[string][]Content{}
	maps.Copy(intended.Unfinished, s.Unfinished)
	for _, name := range p.changes { // it is missing for a moment if it changes its kind
		intended.Unfinished[name] = append(slices.Clip(s.Unfinished[name]), m.next[name].Content, Content{})
	}
	if err := v.save(&intended); err != nil {
		return p, err
	}
	// Other tasks have been running meanwhile.
	if again, err := resolve(m, resolution); err != nil || !slices.Equal(again.changes, p.changes) {
		return p, errors.Join(err, errBusy, v.save(s))
	}
	return p, a.commit(p)
}

var errBusy = errors.New("tasks have changed the files while the upload was unpacked")

// Compare answers a question. If that has a resolution, it is recorded for the Update to the same files.
func (v Volume) Compare(q Question) (Answer, error) {
	s, err := v.load()
	if err != nil {
		return Answer{}, err
	}
	m, err := v.open(s)
	if err != nil {
		return Answer{}, err
	}
	defer m.root.Close()
	var lacking []uint32
	if m.next, lacking, err = q.complete(m.base); err != nil || len(lacking) > 0 {
		return Answer{Buckets: lacking}, err
	}
	p, err := m.plan()
	a := Answer{Conflicts: p.conflicts[:min(len(p.conflicts), maxConflicts)], Count: len(p.conflicts), HasNoBase: s == nil}
	switch {
	case err != nil:
		return a, err
	case s == nil && q.Resolution == Overwrite:
		s = &state{}
	case s == nil && q.Resolution == Keep: // what it has now counts as the changes of tasks
		s = &state{Base: m.next}
	case q.Resolution == Refuse:
		return a, nil
	}
	s.Resolution, s.Resolved = q.Resolution, q.Summary
	return a, v.save(s)
}
