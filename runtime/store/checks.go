package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// checkReferences refuses to delete what other objects use, unless these are deleted, too. old are the objects that the operations replace.
func (a *admitted) checkReferences(ctx context.Context, ops []Op, old map[meta.Key]meta.Object) error {
	users, written := map[meta.Key][]string{}, map[meta.Key]meta.Object{}
	for _, op := range ops {
		if op.Verb == Check {
			continue
		}
		written[op.Key] = op.Object
		if was := old[op.Key]; was != nil && isLeaving(op.Object) {
			if _, ok := was.SpecOf().(meta.DeleteProtected); ok {
				users[op.Key] = nil
			}
		}
	}
	if len(users) == 0 {
		return nil
	}
	var kinds []string
	for _, k := range a.kinds {
		if _, ok := k.New().SpecOf().(meta.Referrer); ok {
			kinds = append(kinds, k.Name)
		}
	}
	all, _, err := ListRaw(ctx, a.Store, kinds...)
	if err != nil {
		return err
	}
	for _, p := range all {
		o, err := a.kinds.Decode(p.JSON)
		if err != nil {
			continue // what cannot be decoded uses nothing
		}
		if becomes, ok := written[p.Key]; ok {
			o = becomes
		}
		if isLeaving(o) || isFinished(o) || old[ownerKey(o)] != nil && isLeaving(written[ownerKey(o)]) {
			continue
		}
		for _, key := range o.SpecOf().(meta.Referrer).References() {
			if _, ok := users[key]; ok {
				users[key] = append(users[key], strings.ToLower(p.Key.Kind)+"/"+p.Key.Name)
			}
		}
	}
	for _, op := range ops {
		if by := users[op.Key]; len(by) > 0 {
			slices.Sort(by)
			return fmt.Errorf("delete %s: %w: it is used by %s; remove that reference first, or delete all of them at once", op.Key, ErrInUse, strings.Join(by, ", "))
		}
	}
	return nil
}

// ownerKey returns the key of the object's owner.
func ownerKey(o meta.Object) meta.Key {
	return meta.Key{Kind: o.Meta().Owner.Kind, Name: o.Meta().Owner.Name}
}

// isLeaving reports whether an object is deleted or about to be.
func isLeaving(o meta.Object) bool { return o == nil || !o.Meta().Deleted.IsZero() }

func isFinished(o meta.Object) bool {
	f, ok := o.StatusOf().(meta.Finisher)
	return ok && f.Finished()
}

// dependent is a spec whose object waits for others. at is the path of the field that names them.
type dependent interface {
	Prerequisites() (keys []meta.Key, at string)
}

// checkCycles refuses objects that would wait for themselves through others.
func (a *admitted) checkCycles(ctx context.Context, ops []Op) error {
	waiting := slices.DeleteFunc(slices.Clone(ops), func(op Op) bool {
		names, _ := dependencies(op.Object)
		return len(names) == 0
	})
	keys, awaited := map[string]meta.Key{}, map[meta.Key][]string{} // by KIND/NAME; of the objects that are known
	note := func(key meta.Key, o meta.Object) {
		all, _ := dependencies(o)
		keys[refName(key)], awaited[key] = key, []string{}
		for _, other := range all {
			keys[refName(other)], awaited[key] = other, append(awaited[key], refName(other))
		}
	}
	for _, op := range ops {
		if op.Verb != Check {
			note(op.Key, op.Object)
		}
	}
	var unread error
	next := func(name string) []string {
		if key := keys[name]; awaited[key] == nil {
			o, err := Find(ctx, a.Store, key)
			unread = cmp.Or(unread, err)
			note(key, o)
		}
		return awaited[keys[name]]
	}
	for _, op := range waiting {
		round := meta.FindCycle(refName(op.Key), next)
		if unread != nil {
			return unread
		}
		if round == nil {
			continue
		}
		for i, name := range round { // only other kinds are spelled out
			round[i] = strings.TrimPrefix(name, refName(meta.Key{Kind: op.Key.Kind}))
		}
		e := &InvalidError{Key: op.Key}
		_, at := dependencies(op.Object)
		e.Add(at, "forms a cycle with %s: %s; none of them would start, so leave it out in one of them", op.Key.Name, strings.Join(round, ", "))
		return e
	}
	return nil
}

func refName(key meta.Key) string { return strings.ToLower(key.Kind) + "/" + key.Name }

// dependencies returns what an object, which may be nil, waits for.
func dependencies(o meta.Object) (keys []meta.Key, at string) {
	if o == nil {
		return nil, ""
	}
	switch s := o.SpecOf().(type) {
	case dependent:
		return s.Prerequisites()
	case meta.Dependent:
		siblings, at := s.Dependencies()
		for _, name := range siblings {
			keys = append(keys, meta.Key{Kind: o.Key().Kind, Name: name})
		}
		return keys, at
	}
	return nil, ""
}

// checkPermits refuses objects that others do not permit, as these will be after the operations. old are the objects that the operations
// replace.
func (a *admitted) checkPermits(ctx context.Context, ops []Op, old map[meta.Key]meta.Object) error {
	var failed error
	get := func(key meta.Key) meta.Object {
		for _, op := range ops {
			if op.Key == key && op.Verb != Check {
				return op.Object
			}
		}
		o, err := a.Store.Get(ctx, key)
		if err != nil && !errors.Is(err, ErrNotFound) {
			failed = err
		}
		return o
	}
	var wrong []error
	for _, op := range ops {
		kind, _ := a.kinds.ByName(op.Key.Kind)
		if op.Verb != Put || kind.CheckPermissions == nil || isLeaving(op.Object) {
			continue
		}
		invalid := &InvalidError{Key: op.Key}
		if kind.CheckPermissions(old[op.Key], op.Object, get, &invalid.Problems); invalid.Err() != nil {
			wrong = append(wrong, invalid)
		}
	}
	return errors.Join(append(wrong, failed)...)
}
