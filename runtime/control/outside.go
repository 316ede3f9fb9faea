package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

func isCustom(kinds meta.Kinds, name string) bool {
	kind, ok := kinds.ByName(name)
	return ok && kind.Custom
}

// isOutsideWithKind reports whether an outside controller has a custom kind. Without one, it writes just as a user does.
func (c *Contract) isOutsideWithKind(kinds meta.Kinds) bool {
	return c.Runs == Outside && c.readsCustom(kinds)
}

func (c *Contract) readsCustom(kinds meta.Kinds) bool {
	return slices.ContainsFunc(c.Reads, func(in Input) bool { return isCustom(kinds, in.Kind) })
}

// checkOutside rejects writes that the API does not take. It ignores some of them without an error, and the controller
// would repeat those without end.
func checkOutside(kinds meta.Kinds, c Contract) error {
	if c.readsCustom(kinds) {
		if c.Runs != Outside {
			return fmt.Errorf("contract of %s: reads a custom kind, so Runs must be control.Outside", c.Name)
		}
		if why := meta.CheckName(c.Name); why != "" {
			return fmt.Errorf("contract of %s: name: %s", c.Name, why)
		}
	}
	if c.Runs != Outside {
		return nil
	}
	for _, kind := range c.Finalizer {
		if !isCustom(kinds, kind) {
			return fmt.Errorf("contract of %s: only Warren's own controllers have finalizers on the kind %s", c.Name, kind)
		}
	}
	for _, path := range slices.Concat(expand(c.Writes), c.Owns) {
		name, field, _ := strings.Cut(path, ".")
		if kind, _ := kinds.ByName(name); !writableFromOutside(kind, field) {
			return fmt.Errorf("contract of %s: writes %s, which only Warren's own controllers can", c.Name, path)
		}
	}
	return nil
}

// writableFromOutside reports whether the API takes changes of a field, or creations and deletions if field is "".
func writableFromOutside(kind *meta.Kind, field string) bool {
	switch {
	case field == "":
		return kind.Custom || kind.UserWrites || kind.UserRequests || kind.UserDeletes
	case covers("spec", field), field == "metadata.labels", field == "metadata.annotations":
		return kind.Custom || kind.UserWritable() || kind.UserRequests
	}
	return kind.Custom && covers("status", field)
}

// checkSubject fails a transaction with an event that the API would refuse.
func (tx *Tx) checkSubject(about meta.Key) {
	if tx.contract.isOutsideWithKind(tx.snap.kinds) && !isCustom(tx.snap.kinds, about.Kind) {
		tx.fail("records an event about %s, but may do so only about custom kinds", about)
	}
}

// asController returns the context for a commit of a controller.
func (e *Engine) asController(ctx context.Context, c *Contract) context.Context {
	if c.isOutsideWithKind(e.Kinds) {
		return store.WithController(ctx, c.Name)
	}
	return ctx
}

// eventStore is a store that takes events, as a connection to the API does.
type eventStore interface {
	EventOp(about meta.Key, warning bool, reason, message string) store.Op
}

// outsideEventOps returns the operations for the events of an outside controller, and logs those that it cannot send.
func (e *Engine) outsideEventOps(tx *Tx) (ops []store.Op) {
	to, takesEvents := e.Store.(eventStore)
	for _, n := range tx.events {
		var err error
		switch {
		case !takesEvents:
			err = errors.New("the store takes no events, and the engine has no Record")
		case !isCustom(e.Kinds, n.About.Kind):
			err = errors.New("only Warren's own controllers record events about this kind")
		case len(ops) == maxEvents:
			err = fmt.Errorf("a reconcile records at most %d events", maxEvents)
		default:
			op := to.EventOp(n.About, n.Warning, n.Reason, n.Message)
			if !slices.ContainsFunc(ops, func(earlier store.Op) bool { return earlier.Key == op.Key }) {
				ops = append(ops, op)
				continue
			}
			err = errors.New("a reconcile records one event for each object and reason")
		}
		e.Log.Error(err, "event not recorded", "about", n.About.String(), "reason", n.Reason, "message", n.Message)
	}
	return ops
}

// listDecoded returns the objects of a list that fit their Go types, and sets the others aside.
func (e *Engine) listDecoded(objects []meta.Object) []meta.Object {
	clear(e.undecodable)
	return slices.DeleteFunc(slices.Clone(objects), e.setAside)
}

// batchDecoded returns a commit in which the objects that do not fit their Go types are deleted, and sets these aside.
func (e *Engine) batchDecoded(b store.Batch) store.Batch {
	for i, c := range b.Changes {
		if _, was := e.undecodable[c.Key]; was {
			delete(e.undecodable, c.Key)
			e.scheduleObject(c.Key) // the snapshot does not show its deletion
		}
		if e.setAside(c.Object) {
			b.Changes = slices.Clone(b.Changes)
			b.Changes[i].Object = nil
		}
	}
	return b
}

// setAside reports whether an object does not fit its Go type. Its work item then only records a warning.
func (e *Engine) setAside(o meta.Object) bool {
	broken, ok := o.(store.Undecodable)
	if ok {
		e.Log.Error(broken.Err, "object does not fit its Go type, and is not reconciled", "object", o.Key().String())
		meta.SetEntry(&e.undecodable, o.Key(), broken)
		e.scheduleObject(o.Key())
	}
	return ok
}

func (e *Engine) scheduleObject(key meta.Key) {
	for i := range e.runners {
		if e.runners[i].contract.Kind == key.Kind {
			e.schedule(i, key.Name)
		}
	}
}
