package sets

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/store"
)

// Overridden returns the objects that the source of a set has to leave alone.
func (s Store) Overridden(ctx context.Context, set string) ([]meta.Key, error) {
	_, keys, err := s.overriddenFor(ctx, set, s.inherits(ctx, v1.SetVersion{}))
	return keys, err
}

// overriddenFor returns the overrides of a set and of the sets whose objects it would take over, so that a source with
// a new name obeys those of the old one. The cluster may be nil.
func (s Store) overriddenFor(ctx context.Context, set string, inherits func(string) bool) (_ *v1.Cluster, keys []meta.Key, _ error) {
	o, err := s.Store.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, nil, err
	}
	cluster, _ := o.(*v1.Cluster)
	for _, one := range v1.Overrides(cluster) {
		if one.Set == set || inherits(one.Set) {
			keys = append(keys, one.Object)
		}
	}
	return cluster, keys, nil
}

// overrides are what admins have taken from a source, and the cluster in which a plan has to fit around that.
type overrides struct {
	keys  []meta.Key
	state manifest.State
}

func (s Store) overridesOf(ctx context.Context, set string, inherits func(string) bool) (overrides, error) {
	_, keys, err := s.overriddenFor(ctx, set, inherits)
	all := overrides{keys: keys, state: manifest.StateOf(ctx, s.Store)}
	if err != nil || len(keys) == 0 {
		return all, err
	}
	// Unlike a warning, what an override keeps must not be lost to a read that fails.
	objects, _, err := s.Store.List(ctx)
	byKind := map[string][]meta.Object{}
	for _, o := range objects {
		byKind[o.Key().Kind] = append(byKind[o.Key().Kind], o)
	}
	all.state = func(kind *meta.Kind) []meta.Object { return byKind[kind.Name] }
	return all, err
}

func (all overrides) has(key meta.Key) bool { return slices.Contains(all.keys, key) }

// stored returns an object of the cluster, or nil if there is none or it is being deleted.
func (all overrides) stored(key meta.Key) meta.Object {
	if kind, ok := v1.Kinds.ByName(key.Kind); ok {
		for _, o := range all.state(kind) {
			if o.Key() == key && o.Meta().Deleted.IsZero() {
				return o
			}
		}
	}
	return nil
}

// held returns the objects that stay as they are, whatever a revision says: the overridden ones, and what those need,
// directly or not, if the revision lacks it.
func (all overrides) held(revision undo.Objects) undo.Objects {
	held := undo.Objects{}
	for next := slices.Clone(all.keys); len(next) > 0; next = next[1:] {
		o := all.stored(next[0])
		if o == nil || held[next[0]] != nil {
			continue
		}
		held[next[0]] = o
		needs := undo.NeedsOf(o)
		if address, ok := o.(*v1.FloatingAddress); ok {
			needs = append(needs, meta.Key{Kind: v1.ServiceKind.Name, Name: address.Spec.Service})
		}
		next = append(next, slices.DeleteFunc(needs, func(need meta.Key) bool { return revision[need] != nil })...)
	}
	return held
}

// around returns the manifests of a revision as they are applied, sorted: without the overridden objects, and with the
// keys of Secrets and Configs that a held workload names and the revision has dropped.
func (all overrides) around(revision undo.Objects) (objects []meta.Object) {
	named := map[meta.Key][]string{}
	for _, o := range all.held(revision) {
		if t := v1.TemplateOf(o); t != nil {
			for _, use := range t.SourceUses() {
				named[use.From] = append(named[use.From], use.Key)
			}
		}
	}
	for _, key := range undo.Keys(revision) {
		o := revision[key]
		for _, name := range slices.Sorted(slices.Values(named[key])) {
			if stored := all.stored(key); v1.HasKey(stored, name) && !undo.HasValue(o, name) {
				o = withStoredValue(o, stored, name)
			}
		}
		if !all.has(key) {
			objects = append(objects, o)
		}
	}
	return objects
}

// withStoredValue returns the manifest of a Secret or Config with a value that the stored one has.
func withStoredValue(source, stored meta.Object, name string) meta.Object {
	source = source.Clone()
	switch source := source.(type) {
	case *v1.Secret: // a key without a value keeps the one that it has
		keys := stored.(*v1.Secret).Spec.Keys
		source.Spec.Keys = append(source.Spec.Keys, keys[slices.IndexFunc(keys, func(k v1.DataKey) bool { return k.Name == name })])
	case *v1.Config:
		had := &stored.(*v1.Config).Spec
		if text, ok := had.Data[name]; ok {
			meta.SetEntry(&source.Spec.Data, name, text)
		} else {
			meta.SetEntry(&source.Spec.BinaryData, name, had.BinaryData[name])
		}
	}
	return source
}

// changesTo plans how a source brings the cluster to some manifests. Every plan of a source is made here, whether it
// applies, prunes, corrects drift or rolls back. So none of them has a step for an overridden object, and each is
// checked against the objects as they will be.
func (s Store) changesTo(ctx context.Context, objects []meta.Object, o manifest.Options) (manifest.Plan, error) {
	overrides, err := s.overridesOf(ctx, o.Set, o.Inherits)
	if err != nil {
		return manifest.Plan{}, err
	}
	objects = withoutImports(objects...)
	revision := undo.Index(objects)
	held, rest := overrides.held(revision), undo.Index(overrides.around(revision))
	if len(rest) == 0 && len(objects) > 0 {
		return manifest.Plan{}, nil
	}
	var applied []meta.Object // in the order of the files
	for _, x := range objects {
		if rest[x.Key()] != nil {
			applied = append(applied, rest[x.Key()])
		}
	}
	keeps := o.Keeps
	o.Keeps = func(key meta.Key) bool { return overrides.has(key) || held[key] != nil || keeps != nil && keeps(key) }
	o.MayStartEmpty = true // a way back has to be open; compare checks a new revision as a whole
	plan, refusal := manifest.Compare(ctx, s.Admit(s.Store), applied, o)
	// A Compose service takes its Ingresses with it, whatever Keeps says.
	plan.Steps = slices.DeleteFunc(plan.Steps, func(step manifest.Step) bool { return overrides.has(step.Key) })

	// If an admin has overridden and changed an object meanwhile, the guard of its step would not protect the change.
	_, latest, err := s.overriddenFor(ctx, o.Set, o.Inherits)
	if err == nil && !slices.Equal(latest, overrides.keys) {
		err = fmt.Errorf("the overrides have changed: %w", store.ErrConflict)
	}
	if err != nil {
		return manifest.Plan{}, err
	}
	if refusal == nil && len(held) > 0 {
		refusal = errors.Join(overrides.checkNeeds(plan, revision, held), checkSuccessors(plan, revision, held))
	}
	return plan, refusal
}

// checkNeeds refuses a plan in which an object lacks a key or a port only because something is overridden.
func (all overrides) checkNeeds(plan manifest.Plan, revision, held undo.Objects) error {
	change := manifest.Plan{Steps: slices.DeleteFunc(slices.Clone(plan.Steps), func(s manifest.Step) bool { return s.Action == manifest.Unchanged })}
	whole := manifest.Plan{Steps: slices.Clone(change.Steps)}
	var refs []string
	for _, key := range undo.Keys(held) {
		step := manifest.Step{Key: key, Action: manifest.Configured, From: held[key], To: revision[key]}
		if step.To == nil {
			step.Action = manifest.Deleted
		}
		whole.Steps = append(whole.Steps, step)
		if all.has(key) {
			refs = append(refs, undo.Ref(key))
		}
	}
	var problems []error
	found := newFindings(change, all.state, manifest.KeyMissing, manifest.ReferenceBroken)
	for _, f := range withoutLike(found, manifest.Check(whole, manifest.Options{}, all.state)) {
		problems = append(problems, fmt.Errorf("%s; that is due to the override of %s: change that by hand, or release it",
			f.Message, manifest.Enumerate(refs)))
	}
	return errors.Join(problems...)
}

// checkSuccessors refuses a plan that gives the work of a held service to another one, if the two must not run at once.
func checkSuccessors(plan manifest.Plan, revision, held undo.Objects) error {
	var problems []error
	for _, key := range undo.Keys(held) {
		old, ok := held[key].(*v1.Service)
		if !ok || old.Spec.Replicas != nil && *old.Spec.Replicas == 0 {
			continue
		}
		for _, step := range plan.Steps {
			if next, ok := step.To.(*v1.Service); ok && succeeds(step, old, revision[key]) {
				problems = append(problems, fmt.Errorf("service %s takes the place of service %s, which an override keeps, so %w; "+
					"release the override first, or run: warrenctl delete service/%[2]s",
					next.Metadata.Name, key.Name, manifest.ErrRenamed))
			}
		}
	}
	return errors.Join(problems...)
}

// succeeds reports whether the service of a step newly writes the storage of an old one, or is that one under another
// name and must not overlap with it. wanted is the manifest of the old one, or nil.
func succeeds(step manifest.Step, old *v1.Service, wanted meta.Object) bool {
	next := &step.To.(*v1.Service).Spec.TaskTemplate
	shares := func(o meta.Object, with *v1.TaskTemplate) bool {
		return o != nil && v1.TemplateOf(o).CommonStorage(with, true) != nil
	}
	if shares(old, next) {
		return !shares(step.From, &old.Spec.TaskTemplate) && !shares(wanted, next)
	}
	isRename := wanted == nil && step.From == nil && undo.Repository(next.Image) == undo.Repository(old.Spec.Image)
	hasOwnStorage := next.WritesStorage() && old.Spec.WritesStorage()
	return isRename && !hasOwnStorage && v1.WhyStopsFirst(old, &v1.Task{Spec: v1.TaskSpec{TaskTemplate: old.Spec.TaskTemplate}}, next) != ""
}

// takeOverOverrides returns the operations by which a set gets the overrides of a source that is gone, for the objects
// of its revision. If the plan changes the Cluster, that gets the record.
func (s Store) takeOverOverrides(ctx context.Context, j sets.Job, objects []meta.Object, plan manifest.Plan) (ops []store.Op, err error) {
	if s.isLimited() { // these operations would not pass the boundary; it obeys the overrides of the earlier source instead
		return nil, nil
	}
	set := j.Set.Metadata.Name
	cluster, keys, err := s.overriddenFor(ctx, set, s.inherits(ctx, j.Version))
	own := v1.OverriddenIn(cluster, set)
	keys = slices.DeleteFunc(keys, func(key meta.Key) bool {
		return slices.Contains(own, key) || !slices.ContainsFunc(objects, func(o meta.Object) bool { return o.Key() == key })
	})
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	cluster = meta.CloneOf(cluster)
	if i := slices.IndexFunc(plan.Steps, func(s manifest.Step) bool { return s.Key == cluster.Key() && s.Action == manifest.Configured }); i >= 0 {
		cluster = plan.Steps[i].To.(*v1.Cluster)
	} else {
		ops = append(ops, store.UpdateOp(cluster))
	}
	for _, key := range keys {
		v1.SetOverride(cluster, set, key)
		switch o, err := s.Store.Get(ctx, key); {
		case errors.Is(err, store.ErrNotFound):
		case err != nil:
			return nil, err
		case key == cluster.Key():
			meta.SetEntry(&cluster.Metadata.Labels, v1.SetLabel, set)
		default:
			o = o.Clone()
			meta.SetEntry(&o.Meta().Labels, v1.SetLabel, set)
			ops = append(ops, store.UpdateOp(o))
		}
	}
	return ops, nil
}

// restoredBy returns the services whose tasks a plan concerns because it gives released objects their state in the
// applied revision. The correction of drift or a sync may do that before the job that is meant to.
func (s Store) restoredBy(ctx context.Context, j sets.Job, set *v1.Set, plan manifest.Plan) (map[string]string, error) {
	if j.Back || j.Keep != nil || !j.Version.Same(j.Set.Status.Applied) {
		return nil, nil
	}
	plan.Steps = slices.Clone(plan.Steps)
	limitTo(&plan, sets.Unrestored(set))
	return s.changed(ctx, plan)
}

// limitTo drops the steps of a plan that are not about one of some objects.
func limitTo(plan *manifest.Plan, objects []meta.Key) {
	plan.Steps = slices.DeleteFunc(plan.Steps, func(step manifest.Step) bool { return !slices.Contains(objects, step.Key) })
}
