package control

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// Tx is the transaction of a reconcile. It reads a snapshot and collects writes, which are committed together. Reads do not see writes
// of the same transaction.
type Tx struct {
	snap         *Snapshot
	changes      *changelog // that led to snap; nil if unknown
	now          time.Time
	contract     *Contract
	order        []meta.Key
	sized        int // how many of order are in bytes
	bytes        int // size of these
	writes       map[meta.Key]*write
	guards       []store.Op
	events       []Event
	reasons      map[meta.Key]Effect
	explanations map[meta.Key][]string // nil: not kept
	jobs         []*job                // the work of the item
	wanted       []declared            // by this reconcile
	after        time.Duration         // see RequeueAfter
	urgent       urgency
	pending      *writeSet // of the batch that this transaction may join
	dependent    bool      // it has read something of pending
	err          error
}

// write is a change of an object.
type write struct {
	old, new  meta.Object // old nil: create; new nil: delete
	collected bool        // by the GarbageCollector, which needs no right to the kind
}

// Event is an event to be recorded about an object.
type Event struct {
	About           meta.Key
	Warning         bool
	Reason, Message string
}

// NewTx returns a transaction on a snapshot, for tests of a single reconcile.
func NewTx(snap *Snapshot, c *Contract, now time.Time) *Tx {
	return &Tx{snap: snap, now: now, contract: c, writes: map[meta.Key]*write{}}
}

// Now returns the time at which the reconcile began. Controllers have no other clock.
func (tx *Tx) Now() time.Time { return tx.now }

// Revision returns the revision of the snapshot. It grows from one commit of a controller to the next.
func (tx *Tx) Revision() store.Revision { return tx.snap.Revision }

// Snapshot returns the snapshot, for code that is shared with readers outside of controllers. That code may read only
// the given kinds. The reconcile is not batched with earlier ones that write any of them.
func (tx *Tx) Snapshot(kinds ...string) *Snapshot {
	for _, kind := range kinds {
		tx.mustRead(kind)
		tx.dependent = tx.dependent || tx.pending.hasKind(kind)
	}
	return tx.snap
}

// Get returns an object by name.
func Get[R any, P meta.Ptr[R]](tx *Tx, name string) (P, bool) {
	kind := meta.KindOf[R, P]()
	tx.mustRead(kind)
	if o, ok := tx.get(meta.Key{Kind: kind, Name: name}); ok {
		return o.(P), true
	}
	return nil, false
}

// Object is Get for code that treats several kinds alike.
func (tx *Tx) Object(k meta.Key) (meta.Object, bool) {
	tx.mustRead(k.Kind)
	return tx.get(k)
}

// Guard makes the commit fail if an object that the reconcile does not write has come, changed or gone since the snapshot.
// And no controller of the engine runs until it sees that commit, so several can share out what the object allows.
func (tx *Tx) Guard(k meta.Key) {
	if slices.ContainsFunc(tx.guards, func(op store.Op) bool { return op.Key == k }) {
		return
	}
	op := store.Op{Verb: store.Check, Key: k, Guard: store.Absent}
	if o, ok := tx.Object(k); ok {
		op.Guard = o.Meta().Revision
	}
	tx.guards = append(tx.guards, op)
}

// List returns all objects of a kind, sorted by name.
func List[R any, P meta.Ptr[R]](tx *Tx) []P {
	kind := meta.KindOf[R, P]()
	var out []P
	tx.Each(kind, func(o meta.Object) { out = append(out, o.(P)) })
	return out
}

// Each calls f for all objects of a kind, sorted by name. It is for controllers that treat several kinds alike.
func (tx *Tx) Each(kind string, f func(meta.Object)) {
	tx.mustRead(kind)
	tx.dependent = tx.dependent || tx.pending.hasKind(kind)
	tx.snap.Each(kind, func(o meta.Object) bool { f(o); return true })
}

// Where returns the objects of a kind with a value in an index, sorted by name.
func Where[R any, P meta.Ptr[R]](tx *Tx, index, value string) []P {
	kind := meta.KindOf[R, P]()
	tx.mustRead(kind)
	var out []P
	tx.where(kind, index, value, func(o meta.Object) { out = append(out, o.(P)) })
	return out
}

func (tx *Tx) get(k meta.Key) (meta.Object, bool) {
	tx.dependent = tx.dependent || tx.pending.hasKey(k)
	return tx.snap.Get(k)
}

func (tx *Tx) where(kind, index, value string, f func(meta.Object)) {
	tx.dependent = tx.dependent || tx.pending.hasValue(kind, index, value)
	tx.snap.Where(kind, index, value, f)
}

func (tx *Tx) all(f func(meta.Object)) {
	tx.dependent = tx.pending != nil
	tx.snap.All(f)
}

// Modify applies f to a copy of o and writes the copy. Several changes of an object add up.
func Modify[P meta.Object](tx *Tx, o P, f func(P)) {
	k := o.Key()
	if w, ok := tx.writes[k]; ok && w.new != nil {
		f(w.new.(P))
		return
	}
	n := o.Clone().(P)
	f(n)
	if !meta.EqualExcept(o, n) {
		tx.put(k, &write{old: o, new: n})
	}
}

// Create creates an object.
func (tx *Tx) Create(o meta.Object) { tx.put(o.Key(), &write{new: o}) }

// Delete deletes an object, or marks it as deleted while it has finalizers.
func (tx *Tx) Delete(o meta.Object) {
	if len(o.Meta().Finalizers) == 0 {
		tx.put(o.Key(), &write{old: o})
		return
	}
	if o.Meta().Deleted.IsZero() {
		n := o.Clone()
		n.Meta().Deleted = tx.now
		tx.put(o.Key(), &write{old: o, new: n})
	}
}

// Finalize adds or removes the finalizer of this controller. A deleted object is removed with its last finalizer.
func (tx *Tx) Finalize(o meta.Object, on bool) {
	if slices.Contains(o.Meta().Finalizers, tx.contract.Name) == on {
		return
	}
	Modify(tx, o, func(n meta.Object) {
		m := n.Meta()
		if on {
			m.Finalizers = append(m.Finalizers, tx.contract.Name)
			return
		}
		m.Finalizers = slices.DeleteFunc(m.Finalizers, func(f string) bool { return f == tx.contract.Name })
	})
}

// Event records an event about an object. reason is a word in PascalCase. Events with the same object and reason are counted.
func (tx *Tx) Event(about meta.Object, reason, format string, args ...any) {
	tx.note(about, false, reason, format, args)
}

// Warn is like Event, for warnings.
func (tx *Tx) Warn(about meta.Object, reason, format string, args ...any) {
	tx.note(about, true, reason, format, args)
}

// Events returns the recorded events.
func (tx *Tx) Events() []Event { return tx.events }

func (tx *Tx) note(about meta.Object, warning bool, reason, format string, args []any) {
	tx.checkSubject(about.Key())
	tx.events = append(tx.events, Event{About: about.Key(), Warning: warning, Reason: reason, Message: fmt.Sprintf(format, args...)})
}

func (tx *Tx) put(k meta.Key, w *write) {
	if _, twice := tx.writes[k]; twice {
		tx.fail("writes %s twice in conflicting ways", k)
		return
	}
	if len(tx.order) == store.MaxOps {
		tx.fail("writes more than %d objects in one reconcile", store.MaxOps)
		return
	}
	tx.writes[k] = w
	tx.order = append(tx.order, k)
}

func (tx *Tx) mustRead(kind string) {
	if !tx.contract.reads(kind) {
		tx.fail("reads %s, which its contract does not name", kind)
	}
}

// fail records a breach of the contract. The whole transaction is rejected then.
func (tx *Tx) fail(format string, args ...any) {
	if tx.err == nil {
		tx.err = fmt.Errorf("%w: controller %s %s", ErrContract, tx.contract.Name, fmt.Sprintf(format, args...))
	}
}

// ErrContract is returned for a breach of a contract, which is a bug in a controller. Nothing is committed.
var ErrContract = errors.New("contract broken")

// Ops returns the operations of the transaction after checking them against the contract.
func (tx *Tx) Ops() ([]store.Op, error) {
	var ops []store.Op
	for _, k := range tx.order {
		if op, ok := tx.op(k, tx.writes[k]); ok {
			ops = append(ops, op)
		}
	}
	return ops, tx.err
}

func (tx *Tx) op(k meta.Key, w *write) (store.Op, bool) {
	switch {
	case w.old == nil:
		return tx.creation(k, w.new)
	case w.new == nil:
		if !w.collected {
			tx.mustCreate(w.old)
		}
		return store.DeleteOp(w.old), true
	}
	return tx.change(k, w)
}

func (tx *Tx) mustCreate(o meta.Object) {
	if !tx.contract.mayCreateObject(o) {
		tx.fail("creates or deletes %s, which its contract does not allow", o.Key())
	}
}

func (tx *Tx) creation(k meta.Key, o meta.Object) (store.Op, bool) {
	tx.mustCreate(o)
	m := o.Meta()
	m.Created, m.Generation = tx.now, 1
	var p meta.Problems
	if o.SetDefaults(); m.Name != "" {
		o.Validate(&p)
	}
	if m.Name == "" || p.Err() != nil {
		tx.fail("creates an invalid %s: %v", k, p.Error())
	}
	return store.CreateOp(o), true
}

func (tx *Tx) change(k meta.Key, w *write) (store.Op, bool) {
	paths := meta.Diff(w.old, w.new)
	if len(paths) == 0 {
		return store.Op{}, false
	}
	for _, p := range paths {
		if !tx.allowed(k.Kind, p, w) {
			tx.fail("changes %s %s, which its contract does not allow", k, p)
		}
	}
	m := w.new.Meta()
	if !m.Deleted.IsZero() && len(m.Finalizers) == 0 {
		return store.DeleteOp(w.old), true
	}
	if slices.Contains(paths, "metadata.deleted") && tx.contract.isOutsideWithKind(tx.snap.kinds) {
		return store.DeleteOp(w.old), true // the API marks it
	}
	if slices.ContainsFunc(paths, func(p string) bool { return covers("spec", p) }) {
		m.Generation++
	}
	return store.UpdateOp(w.new), true
}

func (tx *Tx) allowed(kind, path string, w *write) bool {
	switch path {
	case "metadata.finalizers":
		return tx.contract.Finalizes(kind)
	case "metadata.deleted":
		return w.collected || tx.contract.mayCreateObject(w.old) && w.old.Meta().Deleted.IsZero()
	case "metadata.annotations":
		return tx.contract.MayChange(kind, path) || tx.mayAnnotate(kind, w.old.Meta().Annotations, w.new.Meta().Annotations)
	}
	return tx.contract.MayChange(kind, path)
}

// mayAnnotate reports whether the contract names each of the annotations that differ.
func (tx *Tx) mayAnnotate(kind string, was, is map[string]string) bool {
	isForbidden := func(name string) bool {
		return was[name] != is[name] && !tx.contract.MayChange(kind, "metadata.annotations["+name+"]")
	}
	return !slices.ContainsFunc(slices.Concat(meta.SortedKeys(was), meta.SortedKeys(is)), isForbidden)
}

const (
	// maxBytes limits the size of the objects in a transaction. The rest of a commit is for events.
	maxBytes = store.MaxCommit - store.MaxObject
	// few objects always fit, so that most transactions need not be measured.
	few = maxBytes / store.MaxObject
)

// Room returns how many more objects the transaction can write. A reconcile that needs more leaves the rest to its next run. It
// returns 0 if an object of maximum size might not fit.
func (tx *Tx) Room() int {
	if len(tx.order) >= few && tx.size()+store.MaxObject > maxBytes {
		return 0
	}
	return store.MaxOps - len(tx.order)
}

// RoomFor returns how many of the given objects fit, whichever they are. It is for plans that have to be written as a whole, and are
// made again for fewer objects if they are too large.
func (tx *Tx) RoomFor(all []meta.Object) int {
	if len(tx.order)+len(all) <= few {
		return len(all)
	}
	heaviest := 1
	for _, o := range all {
		heaviest = max(heaviest, sizeOf(o))
	}
	return min(store.MaxOps-len(tx.order), (maxBytes-tx.size())/heaviest)
}

// size returns the size of the writes so far.
func (tx *Tx) size() int {
	for ; tx.sized < len(tx.order); tx.sized++ {
		if w := tx.writes[tx.order[tx.sized]]; w.new != nil {
			tx.bytes += sizeOf(w.new)
		}
	}
	return tx.bytes
}

// sizeOf returns the encoded size of an object. Objects that cannot be encoded are rejected later.
func sizeOf(o meta.Object) int {
	data, _ := meta.Encode(o)
	return len(data)
}
