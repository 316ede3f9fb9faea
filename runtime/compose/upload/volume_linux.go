package upload

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"

	"warren.io/warren/runtime/store/durable"
)

// Volume is a directory that follows an upload. Its caller has to keep others from using it at the same time.
type Volume struct {
	Dir string
	// StateFile says what was merged last. It is out of the tasks' reach, and stays on its node.
	StateFile string
	// Turn is that of the move that has brought the data, or 0. A state from before the last move is out of date.
	Turn int64
}

// state is the content of StateFile, in the format of encoding/gob.
type state struct {
	Turn       int64
	Base       Index
	Unfinished map[string][]Content
	// Version is that of the archive of Base. Earlier has those that have led to it, the last one first.
	Version digest
	Earlier []digest
	// Task is the UID of the task that has brought Version, and Owner that of the volume at that time.
	Task, Owner int64
	Decision    decision
}

// maxEarlier is as many versions as a rollback may go back.
const maxEarlier = 10

// decision is what a user has said about the conflicts and doubts of one version.
type decision struct {
	Summary    Summary
	Resolution Resolution
	Paths      []string // sorted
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
	if isCurrent := gob.NewDecoder(bytes.NewReader(data)).Decode(s) == nil && s.Turn == v.Turn; !isCurrent {
		return nil, nil
	}
	if s.Base == nil { // a nil one stands for a directory that is being filled
		s.Base = Index{}
	}
	return s, nil
}

func (v Volume) save(s *state) error {
	s.Turn = v.Turn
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
	// Task is 0 for one that has no place in that order.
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
	if err != nil {
		return nil, err
	}
	if s == nil || r.IsFilled {
		return v.adopt(r)
	}
	isOutdated := s.Owner == r.Volume && r.Task != 0 && r.Task < s.Task
	if isMerged := s.Version == r.Archive.version && len(s.Unfinished) == 0; isMerged || isOutdated {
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
	return v.advance(m, s, r)
}

// advance carries out a merge, and makes its files the base.
func (v Volume) advance(m *merge, s *state, r Request) (left []string, err error) {
	isOfNoArchive := func(version digest) bool { return version == digest{} }
	history := slices.DeleteFunc(append([]digest{s.Version}, s.Earlier...), isOfNoArchive)
	back := slices.Index(history, r.Archive.version)
	rules := rules{isRollback: back >= 0}
	if slices.Equal(s.Decision.Summary, m.next.Summary()) {
		rules.decision = s.Decision
	}
	if left, err = v.apply(m, s, r, rules); err != nil {
		return nil, err
	}
	history = history[back+1:]
	return left, v.save(&state{Base: m.next, Version: r.Archive.version, Earlier: history[:min(len(history), maxEarlier)],
		Task: cmp.Or(r.Task, s.Task), Owner: r.Volume})
}

func (v Volume) open(s *state) (*merge, error) {
	root, err := os.OpenRoot(v.Dir)
	if s == nil {
		return &merge{root: root, hasNoBase: true}, err
	}
	return &merge{root: root, base: s.Base, unfinished: s.Unfinished}, err
}

// adopt takes the directory as it is. Data that was moved or restored has the files of its upload and the changes of
// tasks, which cannot be told apart. It returns the files that differ, since they may be edits; but not after a
// move, which seldom comes with one.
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
	if !r.IsFilled && v.Turn == 0 {
		if p, err = m.plan(); err != nil {
			return nil, err
		}
	}
	return p.conflicts, v.save(&state{Base: m.next, Version: r.Archive.version, Task: r.Task, Owner: r.Volume})
}

// rules say what becomes of conflicts and doubts.
type rules struct {
	decision
	// isRollback keeps the files of tasks, since the earlier version has to start whatever the failed one has written.
	isRollback bool
}

// resolve returns the plan of a merge, and the paths that it leaves although nobody has decided so.
func (r rules) resolve(m *merge) (_ plan, left []string, _ error) {
	p, err := m.plan()
	if err != nil {
		return p, nil, err
	}
	isDecided := func(name string) bool {
		_, found := slices.BinarySearch(r.Paths, name)
		return found
	}
	if open := slices.DeleteFunc(slices.Clone(p.conflicts), isDecided); len(open) > 0 && !r.isRollback {
		return p, nil, ConflictError{open}
	}
	for _, name := range slices.Concat(p.conflicts, p.doubts) {
		switch {
		case !isDecided(name):
			left = append(left, name)
		case r.Resolution == Overwrite:
			p.changes = append(p.changes, name)
		}
	}
	slices.Sort(p.changes)
	return p, left, nil
}

// apply records in s what it is about to change.
func (v Volume) apply(m *merge, s *state, r Request, by rules) (left []string, _ error) {
	p, left, err := by.resolve(m)
	if err != nil {
		return nil, err
	}
	a := newApplier(m, r.User)
	defer func() { _ = m.root.RemoveAll(staging) }() // after a failure, as on a full disk
	if err := a.stage(r.Archive, p.changes); err != nil {
		return nil, err
	}
	intended := *s
	intended.Unfinished = map[string][]Content{}
	maps.Copy(intended.Unfinished, s.Unfinished)
	for _, name := range p.changes { // it is missing for a moment if it changes its kind
		intended.Unfinished[name] = append(slices.Clip(s.Unfinished[name]), m.next[name].Content, Content{})
	}
	if err := v.save(&intended); err != nil {
		return nil, err
	}
	// Other tasks have been running meanwhile.
	if again, _, err := by.resolve(m); err != nil || !slices.Equal(again.changes, p.changes) {
		return nil, errors.Join(err, errBusy, v.save(s))
	}
	return left, a.commit(p)
}

var errBusy = errors.New("tasks have changed the files while the upload was unpacked")

// Compare answers a question. If that has a resolution, it is recorded for the Update to the same files. An empty
// directory is no seed and has no Update, so its resolution takes effect at once.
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
	a := Answer{Conflicts: p.conflicts[:min(len(p.conflicts), maxConflicts)], Count: len(p.conflicts), Removals: len(p.doubts), HasNoBase: s == nil}
	switch {
	case err != nil || q.Resolution == Refuse:
		return a, err
	case m.next.IsEmpty() && a.Count > 0 && q.Resolution == Overwrite:
		return a, ConflictError{p.conflicts} // tasks work on this data, and a checkout may just lack it
	case s == nil && q.Resolution == Keep: // what it has now counts as the changes of tasks
		s = &state{Base: m.next}
	case s == nil:
		s = &state{}
	}
	s.Decision = decision{q.Summary, q.Resolution, slices.Sorted(slices.Values(slices.Concat(p.conflicts, p.doubts)))}
	if top, hasBase := m.base["."]; hasBase && m.next.IsEmpty() {
		m.next["."] = top // with its owner and mode
		_, err := v.advance(m, s, Request{Volume: s.Owner})
		return a, err
	}
	return a, v.save(s)
}
