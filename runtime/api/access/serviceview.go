package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// serviceView is the store as a service sees and writes it. It only narrows the view of an operator, so an operator
// who changes the service or enters its task gains nothing.
type serviceView struct {
	*serviceIdentity
	operator person
	required []string // the kinds without which a watch fails, see RequireKinds
}

func (a *Authorizer) serviceView(c Caller) serviceView {
	operator := c
	operator.Role = v1.RoleOperator
	onDenied := func(_ Caller, err error) { a.OnDenied(c, err) }
	return serviceView{serviceIdentity: c.service, operator: person{a.Store, operator, onDenied}}
}

// hasKind ignores case, which the names of events and definitions have lost.
func hasKind(kinds []string, kind string) bool {
	return slices.ContainsFunc(kinds, func(k string) bool { return strings.EqualFold(k, kind) })
}

func (v serviceView) reads(kind string) bool {
	return hasKind(v.grant.Read, kind) || hasKind(v.grant.Write, kind)
}

// canRead lets the events and the definition of a kind go with that kind.
func (v serviceView) canRead(key meta.Key) bool {
	switch {
	case v.reads(key.Unwrap().Kind):
		return true
	case key.Kind == v1.EventKind.Name:
		return v.reads(eventSubject(key.Name).Unwrap().Kind)
	}
	return key.Kind == v1.CustomResourceDefinitionKind.Name && v.reads(key.Name)
}

// hidesDiffs reports whether the service may read GitSources, but not the Configs that their last diff quotes.
func (v serviceView) hidesDiffs() bool {
	return v.reads(v1.GitSourceKind.Name) && !v.reads(v1.ConfigKind.Name)
}

// visible returns what the service sees of an object that it can read, or of nil.
func (v serviceView) visible(o meta.Object) meta.Object {
	if g, ok := o.(*v1.GitSource); ok && v.hidesDiffs() {
		g = meta.CloneOf(g)
		g.Status.Changes = nil
		return g
	}
	return o
}

func (v serviceView) checkRead(key meta.Key) error {
	if !v.canRead(key) {
		return v.denied("read", key.Unwrap().Kind)
	}
	return nil
}

func (v serviceView) checkWrite(key meta.Key) error {
	if key.Kind == v1.EventKind.Name { // admission checks that the name fits the subject
		key = eventSubject(key.Name)
	}
	if kind := key.Unwrap().Kind; !hasKind(v.grant.Write, kind) {
		return v.denied("write", kind)
	}
	return nil
}

// checkKinds denies a request for certain kinds if all of them are hidden.
func (v serviceView) checkKinds(kinds []string) error {
	byName := []string{v1.CustomResourceKind.Name, v1.CustomResourceDefinitionKind.Name, v1.EventKind.Name}
	visible := func(kind string) bool { return v.reads(kind) || slices.Contains(byName, kind) }
	if len(kinds) == 0 || slices.ContainsFunc(kinds, visible) {
		return nil
	}
	return v.denied("read", kinds[0])
}

// RequireKinds denies a service the view for a list or watch of some kinds unless it may read each of them.
// A watch of the returned view is denied when the service loses one. Without kinds, that goes for any that it has now.
func RequireKinds(view store.Store, kinds []string) (store.Store, error) {
	v, ok := view.(serviceView)
	if !ok {
		return view, nil
	}
	granted := slices.Concat(v.grant.Read, v.grant.Write)
	if len(kinds) == 0 {
		v.required = granted
	}
	for _, kind := range kinds {
		switch kind {
		case v1.EventKind.Name, v1.CustomResourceDefinitionKind.Name: // they go with other kinds
		case v1.CustomResourceKind.Name: // this means the granted kinds, whatever others exist
			declared := slices.DeleteFunc(slices.Clone(granted), isBuiltIn)
			if v.required = append(v.required, declared...); len(declared) == 0 {
				return nil, v.denied("read", kind)
			}
		default:
			v.required = append(v.required, kind)
		}
	}
	return v, v.checkRequired()
}

func isBuiltIn(kind string) bool {
	_, ok := v1.Kinds.ByName(kind)
	return ok
}

func (v serviceView) checkRequired() error {
	for _, kind := range v.required {
		if !v.reads(kind) {
			return v.denied("read", kind)
		}
	}
	return nil
}

// checkUnchanged returns why a watch has to end, or nil.
func (v serviceView) checkUnchanged(ctx context.Context) error {
	now, err := grantOf(ctx, v.operator.Store, v.node, v.task)
	if err != nil || slices.Equal(now.Read, v.grant.Read) && slices.Equal(now.Write, v.grant.Write) {
		return err
	}
	v.serviceIdentity = &serviceIdentity{v.node, v.task, *now}
	if err := v.checkRequired(); err != nil {
		return err
	}
	// This error makes a watcher list again, which shows it the objects that it has gained or lost.
	return fmt.Errorf("the grant of service/%s has changed: %w", now.Service, store.ErrCompacted)
}

func (v serviceView) denied(verb, kind string) error {
	err := fmt.Errorf("%w: service/%s may not %s the kind %s; see spec.apiAccess of the cluster", store.ErrForbidden, v.grant.Service, verb, kind)
	v.operator.onDenied(v.operator.caller, err)
	return err
}

// Get implements store.Store.
func (v serviceView) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if err := v.checkRead(key); err != nil {
		return nil, err
	}
	o, err := v.operator.Get(ctx, key)
	return v.visible(o), err
}

// List implements store.Store.
func (v serviceView) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	all, rev, err := v.operator.List(ctx)
	for i, o := range all {
		all[i] = v.visible(o)
	}
	return slices.DeleteFunc(all, func(o meta.Object) bool { return !v.canRead(o.Key()) }), rev, err
}

// ListRaw implements store.RawLister.
func (v serviceView) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	if v.hidesDiffs() && (len(kinds) == 0 || hasKind(kinds, v1.GitSourceKind.Name)) {
		return store.ListRaw(ctx, struct{ store.Store }{v}, kinds...) // by way of List
	}
	all, rev, err := v.operator.ListRaw(ctx, kinds...)
	return slices.DeleteFunc(all, func(o store.RawObject) bool { return !v.canRead(o.Key) }), rev, err
}

// Watch implements store.Store. It ends with the commit that ends the identity, and delivers nothing of that commit.
func (v serviceView) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	out := make(chan store.Batch)
	go func() {
		defer close(out)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		isFirst := true // the caller chooses after, and could skip that commit
		for b := range v.operator.Watch(ctx, after) {
			if b.Err == nil && (isFirst || slices.ContainsFunc(b.Changes, v.dependsOn)) {
				b.Err, isFirst = v.checkUnchanged(ctx), false
			}
			if b.Err != nil {
				chans.Send(ctx, out, store.Batch{Err: b.Err})
				return
			}
			b.Changes = slices.DeleteFunc(slices.Clone(b.Changes), func(c store.Change) bool { return !v.canRead(c.Key) })
			for i, c := range b.Changes {
				b.Changes[i].Object = v.visible(c.Object)
			}
			if !chans.Send(ctx, out, b) {
				return
			}
		}
	}()
	return out
}

// Commit implements store.Store.
func (v serviceView) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	for _, op := range ops {
		check := v.checkWrite
		if op.Verb == store.Check {
			check = v.checkRead
		}
		if err := check(op.Key); err != nil {
			return 0, err
		}
	}
	return v.operator.Commit(ctx, ops...)
}

// Preview implements store.Previewer.
func (v serviceView) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	if err := v.checkWrite(o.Key()); err != nil {
		return nil, err
	}
	return v.operator.Preview(ctx, o)
}
