package access

import (
	"context"
	"errors"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
	"warren.io/warren/runtime/policy/mask"
	"warren.io/warren/runtime/store"
)

// RolesFor returns the least roles that it takes to read, write and delete objects of a kind.
func RolesFor(kind string) kinds.Roles { return kinds.Of(kind).Roles }

// person is the store as a viewer or an operator sees and writes it. Rights are for whole kinds, so only the
// few objects with addresses or former values have to be decoded, and only for a viewer.
type person struct {
	store.Store
	caller   Caller
	onDenied func(Caller, error)
}

func (p person) denied(what string, role v1.Role) error {
	err := p.caller.forbidden(what, role)
	p.onDenied(p.caller, err)
	return err
}

func (p person) canRead(key meta.Key) bool {
	if key.Kind == v1.EventKind.Name && !p.canRead(eventSubject(key.Name)) {
		return false
	}
	return p.caller.Role.AtLeast(RolesFor(key.Kind).Read) || key == meta.Key{Kind: v1.UserKind.Name, Name: p.caller.Name}
}

// eventSubject returns what an event is about, as far as its name tells (see v1.EventName): of one that was deleted nothing else is left.
func eventSubject(event string) meta.Key {
	kind, rest, _ := strings.Cut(event, ".")
	name := rest
	if i := strings.LastIndexByte(rest, '.'); i >= 0 {
		name = rest[:i]
	}
	if k, err := v1.Kinds.Find(kind); err == nil {
		return meta.Key{Kind: k.Name, Name: name}
	}
	return meta.CustomKey(kind, name)
}

// checkKinds denies a request for certain kinds if all of them are hidden.
func (p person) checkKinds(kinds []string) error {
	visible := func(kind string) bool { return kind == v1.UserKind.Name || p.caller.Role.AtLeast(RolesFor(kind).Read) }
	if len(kinds) == 0 || slices.ContainsFunc(kinds, visible) {
		return nil
	}
	return p.denied(action("see", meta.Key{Kind: kinds[0]}))
}

// CheckRead denies a caller of ctx an object that is hidden from it.
func (a *Authorizer) CheckRead(ctx context.Context, key meta.Key) error {
	view, err := a.View(ctx)
	if t, ok := view.(technician); ok {
		view = t.person
	}
	if p, ok := view.(person); ok && !p.canRead(key) {
		return p.denied(action("see", key))
	}
	return err
}

// action describes what somebody wants to do, and returns the role that it takes.
func action(verb string, key meta.Key) (what string, role v1.Role) {
	thing := strings.ToLower(key.Kind) + "s"
	if key.Name != "" {
		named := key.Unwrap()
		thing = strings.ToLower(named.Kind) + "/" + named.Name
	}
	r := RolesFor(key.Kind)
	return "to " + verb + " " + thing, map[string]v1.Role{"see": r.Read, "write": r.Write, "remove": r.Delete}[verb]
}

// Get implements store.Store.
func (p person) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if !p.canRead(key) {
		return nil, p.denied(action("see", key))
	}
	o, err := p.Store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	return mask.For(p.caller.Role, o), nil
}

// List implements store.Store.
func (p person) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	all, rev, err := p.Store.List(ctx)
	all = slices.DeleteFunc(all, func(o meta.Object) bool { return !p.canRead(o.Key()) })
	for i, o := range all {
		all[i] = mask.For(p.caller.Role, o)
	}
	return all, rev, err
}

// ListRaw implements store.RawLister.
func (p person) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	all, rev, err := store.ListRaw(ctx, p.Store, kinds...)
	visible := all[:0]
	for _, raw := range all {
		if !p.canRead(raw.Key) {
			continue
		}
		if p.caller.Role == v1.RoleViewer && mask.MayHideFromViewers(raw.Key.Kind, raw.JSON) {
			if raw.JSON = forViewers(raw.JSON); raw.JSON == nil {
				continue
			}
		}
		visible = append(visible, raw)
	}
	return visible, rev, err
}

// Watch implements store.Store. Every commit comes through, as with a View.
func (p person) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	return mapChanges(ctx, p.Store.Watch(ctx, after), func(all []store.Change) (out []store.Change) {
		for _, c := range all { // a copy: others read the same batch
			if p.canRead(c.Key) {
				out = append(out, store.Change{Key: c.Key, Object: mask.For(p.caller.Role, c.Object)})
			}
		}
		return out
	})
}

// Commit implements store.Store. If the person may not do one of the operations, none is done. The error names the highest role that any of
// them takes, so that whoever gets it is not denied again.
func (p person) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	ops = slices.Clone(ops)
	what, required := "to write", v1.RoleOperator
	for i, op := range ops {
		w, role := p.action(verbs[op.Verb], governingKey(op))
		if n, ok := op.Object.(*v1.Node); ok && op.Verb == store.Put && !p.caller.Role.AtLeast(v1.RoleAdmin) {
			same, guard, err := p.keepsRole(ctx, n, op.Guard)
			if err != nil {
				return 0, err
			}
			if ops[i].Guard = guard; !same {
				w, role = "to change the role of node/"+n.Metadata.Name, v1.RoleAdmin
			}
		}
		if i == 0 || !required.AtLeast(role) {
			what = w
		}
		if role.AtLeast(required) {
			required = role
		}
	}
	if !p.caller.Role.AtLeast(required) {
		return 0, p.denied(what, required)
	}
	if err := p.checkPassphrases(ctx, ops...); err != nil {
		return 0, err
	}
	if err := p.checkUI(ctx, ops...); err != nil {
		return 0, err
	}
	if err := p.checkLabels(ctx, ops...); err != nil {
		return 0, err
	}
	if err := p.checkTriedRoles(ctx, ops...); err != nil {
		return 0, err
	}
	if err := p.checkNodeDebugging(ops...); err != nil {
		return 0, err
	}
	if err := p.checkProjects(ctx, ops...); err != nil {
		return 0, err
	}
	return p.Store.Commit(ctx, ops...)
}

// governingKey returns the object whose rights decide about an operation. Whoever may write a custom object may record
// events about it.
func governingKey(op store.Op) meta.Key {
	event, ok := op.Object.(*v1.Event)
	if ok && op.Verb == store.Put && event.Spec.About.Kind == v1.CustomResourceKind.Name {
		return event.Spec.About
	}
	return op.Key
}

var verbs = map[store.Verb]string{store.Put: "write", store.Delete: "remove", store.Check: "see"}

// Preview implements store.Previewer, for those who may write the object: of secrets it tells whether a value is the one that is there.
func (p person) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	if what, role := p.action("write", o.Key()); !p.caller.Role.AtLeast(role) {
		return nil, p.denied(what, role)
	}
	if err := p.checkPassphrases(ctx, store.CreateOp(o)); err != nil {
		return nil, err
	}
	if err := p.checkUI(ctx, store.CreateOp(o)); err != nil {
		return nil, err
	}
	if err := p.checkLabels(ctx, store.CreateOp(o)); err != nil {
		return nil, err
	}
	if err := p.checkNodeDebugging(store.CreateOp(o)); err != nil {
		return nil, err
	}
	return store.Preview(ctx, p.Store, o)
}

// keepsRole reports whether a node remains a manager, or a worker: only administrators decide who keeps the store. It returns the guard for the
// node as it was checked.
func (p person) keepsRole(ctx context.Context, n *v1.Node, guard store.Revision) (bool, store.Revision, error) {
	o, err := p.Store.Get(ctx, n.Key())
	if errors.Is(err, store.ErrNotFound) {
		return true, guard, nil // admission denies to create nodes
	}
	if err != nil {
		return false, guard, err
	}
	if guard == store.Any {
		guard = o.Meta().Revision
	}
	was := o.(*v1.Node).Spec
	keepsMode := n.Spec.ManagerMode == "" || n.Spec.ManagerMode == was.ManagerMode
	return was.Role == n.Spec.Role && keepsMode, guard, nil
}
