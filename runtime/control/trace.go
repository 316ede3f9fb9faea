package control

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// Trace records the last commits with their reasons, in memory. `warrenctl why` uses it. The zero value is ready to use; a nil Trace
// records nothing.
type Trace struct {
	mu      sync.Mutex
	all     []Decision // oldest first
	effects int
}

// Decision is a commit with its reasons.
type Decision struct {
	// Revision is that of the commit, Seen that of the snapshot on which it is based, 0 for a commit by a user.
	Revision, Seen store.Revision
	At             time.Time
	// Source is the controller or the user, like "user root". Item is the work item of the controller.
	Source, Item string
	// Trigger is the first change that triggered the run. Its Key is zero for a timer or a start.
	Trigger Trigger
	Effects []Effect
}

// Trigger is an object at a revision.
type Trigger struct {
	Key      meta.Key
	Revision store.Revision
}

// Effect is what happened to an object, and why.
type Effect struct {
	Key  meta.Key
	Verb Verb
	// Reason can follow the word "because"; empty if there is none. From is the object that requested it.
	Reason string
	From   meta.Key
}

// Verb is what happened to an object.
type Verb string

// The values of Verb.
const (
	Created Verb = "created"
	Changed Verb = "changed"
	Deleted Verb = "deleted"
)

// maxEffects limits the size of a Trace. An effect takes about 100 bytes.
const maxEffects = 4000

// Add records a decision, and drops the oldest ones if there are too many.
func (t *Trace) Add(d Decision) {
	if t == nil || len(d.Effects) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all, t.effects = append(t.all, d), t.effects+len(d.Effects)
	drop := 0
	for t.effects > maxEffects && drop < len(t.all)-1 {
		t.effects -= len(t.all[drop].Effects)
		drop++
	}
	clear(t.all[:drop])
	t.all = t.all[drop:]
}

// All returns the recorded decisions, newest first.
func (t *Trace) All() []Decision {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	out := slices.Clone(t.all)
	slices.Reverse(out)
	return out
}

// recordDecision records the commit of a reconcile.
func (e *Engine) recordDecision(tx *Tx, it item, rev store.Revision) {
	if e.Trace == nil || len(tx.order) == 0 {
		return
	}
	d := Decision{Revision: rev, Seen: tx.snap.Revision, At: tx.now, Source: tx.contract.Name, Item: it.name, Trigger: e.triggers[it]}
	for _, k := range tx.order {
		if deed := tx.effect(k); deed.Verb != Changed || deed.Reason != "" {
			d.Effects = append(d.Effects, deed) // updates of a status explain nothing
		}
	}
	e.Trace.Add(d)
}

// triggered records what triggers an item, unless it is waiting already.
func (e *Engine) triggered(it item, by Trigger) {
	if e.Trace == nil {
		return
	}
	if _, waits := e.triggers[it]; !waits {
		e.triggers[it] = by
	}
}

func (tx *Tx) effect(k meta.Key) Effect {
	d := tx.reasons[k]
	w := tx.writes[k]
	switch d.Key = k; {
	case w.old == nil:
		d.Verb = Created
	case w.new == nil || w.old.Meta().Deleted.IsZero() && !w.new.Meta().Deleted.IsZero():
		d.Verb = Deleted
	default:
		d.Verb = Changed
	}
	return d
}

// Reason sets why an object is written in this transaction. The text can follow the word "because"; from is the object that requested
// it, or nil. It has no effect: people read it.
func (tx *Tx) Reason(o, from meta.Object, format string, args ...any) {
	d := Effect{Reason: fmt.Sprintf(format, args...)}
	if from != nil {
		d.From = from.Key()
	}
	meta.SetEntry(&tx.reasons, o.Key(), d)
}

// Explain explains why an object stays as it is: what it waits for, or why nothing fits. The text is only kept if the function Explain
// runs the controller.
func (tx *Tx) Explain(about meta.Object, format string, args ...any) {
	if tx.explanations != nil {
		tx.explanations[about.Key()] = append(tx.explanations[about.Key()], fmt.Sprintf(format, args...))
	}
}

// Explaining reports whether the explanations are kept. If not, controllers can skip expensive ones.
func (tx *Tx) Explaining() bool { return tx.explanations != nil }

// Explain runs a work item of a controller on a snapshot without a commit, and returns its explanations. The controller must have no
// effects outside of the transaction.
func Explain(ctx context.Context, c Controller, snap *Snapshot, now time.Time, name string) (map[meta.Key][]string, error) {
	contract := c.Contract()
	tx := NewTx(snap, &contract, now)
	tx.explanations = map[meta.Key][]string{}
	if _, err := c.Reconcile(ctx, tx, name); err != nil {
		return nil, fmt.Errorf("explain %s %s: %w", contract.Name, name, err)
	}
	return tx.explanations, nil
}
