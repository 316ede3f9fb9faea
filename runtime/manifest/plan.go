package manifest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/records"
)

// SetLabel marks the objects that a set has applied. Pruning the set removes only those. It is ignored in files.
const SetLabel = v1.SetLabel

// Errors of Compare and Apply. Use errors.Is.
var (
	ErrOtherSet = errors.New("belongs to another set")
	ErrDeleting = errors.New("is being deleted; apply again when it is gone")
)

// Options of Compare and Apply. The zero value creates and changes objects, and removes none but those in AnnotationIngresses.
type Options struct {
	// Set is the name of the set to which the objects belong, or "".
	Set string
	// Projects are the Compose projects from which some of the objects were converted. Their volumes keep the settings that
	// a Compose file cannot state.
	Projects []string
	// Prune removes objects of the set that it does not contain any more.
	Prune bool
	// PrunesLater has Check count these objects as gone, although the plan leaves them.
	PrunesLater bool
	// Prunes, if not nil, selects which of these objects Prune removes. The others leave the set.
	Prunes func(meta.Object) bool
	// Keeps, if not nil, selects objects that stay in the set unchanged even if it does not contain them.
	Keeps func(meta.Key) bool
	// KeepData makes pruning keep the data of volumes, whatever their retain says. It is for sources that nobody attends: a missing
	// file or a bad commit can be put right, but deleted data cannot. It needs the store of a manager, not a client of the API.
	KeepData bool
	// MayStartEmpty lets a new volume take the place of data that exists. Otherwise that is refused, see ErrStartsEmpty.
	MayStartEmpty bool
	// Stored says that the objects were read before and may have defaults filled in, as in a bundle or a revision
	// of a set. Default networks of a Cluster then count as omitted.
	Stored bool
	// Revisions are those that some of the objects must have now. Otherwise the error is a *store.ConflictError.
	Revisions map[meta.Key]store.Revision
	// Guard limits what pruning may remove. With Check, any but GuardNone also keeps what is in use, see ErrPruneBreaks.
	Guard Guard
	// EmptyFiles are files that should not be empty. Pruning is refused while there are any, see ErrEmptyFile.
	EmptyFiles []string
	// Skipped are files that were passed over, and may once have been manifests. Pruning is refused while there are any, see ErrSkipped.
	Skipped []string
	// Inherits, if not nil, reports whether this set takes over the objects of another set.
	Inherits func(set string) bool
	// Confirm, if not 0, is the time within which somebody has to confirm the changes. Otherwise they are rolled back.
	Confirm time.Duration
	// Annotations are set on the Trial, to find it later.
	Annotations map[string]string
	// Starts are services that get a request to start their stopped and exited tasks again, in the same commit.
	Starts []meta.Key
	// Restarts are services that get new tasks, also if their template stays the same.
	Restarts []meta.Key
	// Note, if it names an object, is written in the same commit.
	Note Note
	// Check fills in the findings of the plan, also if it is refused.
	Check bool
	// Documents, if not nil, say where the objects were written. With Check, a workload among them is then refused if it
	// cannot start because a Secret or Config among them lacks a key. An unfilled variable may then replace no value.
	Documents []Document
	// Asked completes the findings with what only the files know, see Listing.
	Asked []Grant
	// Notify, if not nil, gets messages for the user while Apply waits for a controller, see Plan.AwaitCleanup.
	Notify func(message string)
}

// Note adds annotations to an object.
type Note struct {
	Key         meta.Key
	Annotations map[string]string
}

func (n Note) on(o meta.Object) {
	for name, value := range n.Annotations {
		o.Meta().Annotate(name, value)
	}
}

// Action is what applying does to an object.
type Action string

// The actions.
const (
	Created    Action = "created"
	Configured Action = "configured"
	Unchanged  Action = "unchanged"
	Deleted    Action = "deleted"
)

// Step is the part of a Plan for an object.
type Step struct {
	Key    meta.Key
	Action Action
	// Fields are the changed fields, if the action is Configured.
	Fields []FieldChange
	// From is the current object, To the new one, or nil if there is none.
	From, To meta.Object
	op       store.Op
}

// Plan is what applying would change, as of a revision. The zero Plan changes nothing.
type Plan struct {
	Steps []Step
	// Trial has to be confirmed, or the changes are rolled back. It may be nil.
	Trial *v1.Trial
	// Findings are the result of Check, if the options ask for it.
	Findings []Finding
	notes    []store.Op
	kept     []store.Op // for volumes that are deleted with their owners, see keepData
	confined []string   // the workloads outside the plan that the leader confines after it
}

// ops returns the operations of the steps, and those that they need.
func (p Plan) ops() []store.Op {
	ops := slices.Clone(p.kept)
	for _, s := range p.Steps {
		if s.Action != Unchanged {
			ops = append(ops, s.op)
		}
	}
	return ops
}

// Changes returns the number of steps that change something.
func (p Plan) Changes() int {
	n := 0
	for _, s := range p.Steps {
		if s.Action != Unchanged {
			n++
		}
	}
	return n
}

// Commit applies all steps as a whole. store.ErrConflict means that an object has changed since the plan was made.
func (p Plan) Commit(ctx context.Context, to store.Store) (store.Revision, error) {
	ops := slices.Concat(p.notes, p.ops())
	if len(ops) == 0 {
		return 0, nil
	}
	if p.Trial != nil {
		ops = append(ops, store.CreateOp(p.Trial))
	}
	return to.Commit(ctx, ops...)
}

// DryRun checks whether the plan would be accepted, without changing anything: it adds a condition on an existing object that is never
// true.
func (p Plan) DryRun(ctx context.Context, to store.Store, there meta.Key) error {
	ops := append([]store.Op{{Verb: store.Check, Key: there, Guard: math.MaxInt64}}, p.ops()...)
	for i, op := range ops {
		if op.Key != there { // its conflict could come before the checks, and pass for their success
			ops[i].Guard = store.Any
		}
	}
	if _, err := to.Commit(ctx, ops...); !errors.Is(err, store.ErrConflict) {
		return err
	}
	return nil
}

// Compare returns what applying the objects would change. Spec, labels and annotations become those of the objects; the metadata and
// status of the system stay. Steps are in the order of the objects, followed by removals sorted by kind and name.
func Compare(ctx context.Context, in store.Store, objects []meta.Object, o Options) (Plan, error) {
	if err := o.check(objects); err != nil {
		return Plan{}, err
	}
	all, err := lookUp(ctx, in, objects, o.Prune)
	if err != nil {
		return Plan{}, err
	}
	there := make(map[meta.Key]meta.Object, len(all))
	for _, x := range all {
		there[x.Key()] = x
	}
	if err := o.checkRevisions(objects, there); err != nil {
		return Plan{}, err
	}
	var plan Plan
	var wrong []error
	var variables []Finding
	wanted, others, before := map[meta.Key]bool{}, otherSets{}, StateOf(ctx, in)
	for _, want := range o.keepVolumeSettings(keepSharedVolumes(withSchemaDefaults(ctx, in, objects), there), there) {
		wanted[want.Key()] = true
		step, err := compare(want, there[want.Key()], o)
		if errors.Is(err, ErrOtherSet) {
			wrong = others.add(wrong, step.From)
		} else if err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", want.Key(), err))
		} else if meta.SecretsOf(want) != nil {
			if err := step.preview(ctx, in); err != nil {
				wrong = append(wrong, err)
			}
		}
		if o.Documents != nil {
			found, err := step.checkVariables(want)
			variables, wrong = append(variables, found...), append(wrong, err)
		}
		plan.Steps = append(plan.Steps, step)
	}
	if o.Prune {
		gone, err := prune(all, wanted, o)
		if err != nil {
			wrong = append(wrong, err)
		}
		plan.Steps = append(plan.Steps, gone...)
	}
	if err := plan.closeRoutes(ctx, in); err != nil {
		return plan, err
	}
	plan.joinTeam(o, before)
	wrong = append(wrong, plan.confine(before))
	wrong = append(wrong, plan.checkStacks(before), plan.checkRenames(o, before), plan.checkEmptyStarts(ctx, in, objects, o),
		plan.checkSeedsArrive())
	if o.Check && o.Guard != GuardNone {
		wrong = append(wrong, plan.checkPruned(o, before))
	}
	if o.Check {
		var mistakes error
		plan.Findings, mistakes = check(plan, o, before)
		plan.Findings = append(plan.Findings, variables...)
		wrong = append(wrong, mistakes, plan.checkSchemas(ctx, in, o.Documents))
	}
	if err := errors.Join(wrong...); err != nil {
		return plan, err
	}
	if o.KeepData {
		plan.keepData(all)
	}
	if len(o.Note.Annotations) > 0 {
		err = plan.note(ctx, in, o.Note)
	}
	if o.Confirm > 0 && err == nil {
		plan.Trial, err = trialOf(ctx, in, plan, o)
	}
	return plan, err
}

// note adds annotations to an object, which the plan may also change.
func (p *Plan) note(ctx context.Context, in store.Store, n Note) error {
	for _, s := range p.Steps {
		if s.Key == n.Key && s.Action != Unchanged {
			if s.To != nil {
				n.on(s.To)
			}
			return nil
		}
	}
	was, err := in.Get(ctx, n.Key)
	if err != nil {
		return err
	}
	o := was.Clone()
	if n.on(o); !maps.Equal(o.Meta().Annotations, was.Meta().Annotations) {
		p.notes = []store.Op{store.UpdateOp(o)}
	}
	return nil
}

const (
	// maxGets is the number of objects up to which a store is asked for each, which spares listing everything.
	maxGets = 500
	// parallelGets is the number of parallel requests, since the store may be far away.
	parallelGets = 32
)

// lookUp returns those of the objects that exist, possibly among others. With prune it returns all objects.
func lookUp(ctx context.Context, in store.Store, objects []meta.Object, prune bool) ([]meta.Object, error) {
	if prune || len(objects) > maxGets {
		all, _, err := in.List(ctx)
		return all, err
	}
	var questions sync.WaitGroup
	found, errs := make([]meta.Object, len(objects)), make([]error, len(objects))
	for first := range min(parallelGets, len(objects)) {
		questions.Go(func() {
			for i := first; i < len(objects); i += parallelGets {
				if found[i], errs[i] = in.Get(ctx, objects[i].Key()); errors.Is(errs[i], store.ErrNotFound) {
					found[i], errs[i] = nil, nil
				}
			}
		})
	}
	questions.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return nil, errs[i] // the others are probably the same
	}
	return slices.DeleteFunc(found, func(o meta.Object) bool { return o == nil }), nil
}

func (o Options) check(objects []meta.Object) error {
	switch {
	case len(objects) == 0:
		return fmt.Errorf("apply: %w", ErrEmpty) // above all no reason to prune
	case o.Prune && o.Set == "":
		return errors.New("prune: needs the name of a set; only objects applied by a set are removed")
	case o.Set != "" && meta.CheckName(o.Set) != "":
		return fmt.Errorf("set: %s", meta.CheckName(o.Set))
	}
	return nil
}

func (o Options) checkRevisions(objects []meta.Object, there map[meta.Key]meta.Object) error {
	for _, x := range objects {
		want, have := o.Revisions[x.Key()], store.Absent
		if stored := there[x.Key()]; stored != nil {
			have = stored.Meta().Revision
		}
		if want != 0 && want != have {
			return &store.ConflictError{Key: x.Key(), Want: want, Have: have}
		}
	}
	return nil
}

func compare(want, have meta.Object, how Options) (Step, error) {
	if how.Stored {
		want = withoutDefaultNetworks(want)
	}
	o, set := want.Clone(), how.Set
	meta.SetInputDefaults(o)
	delete(o.Meta().Annotations, AnnotationUnreadable)
	delete(o.Meta().Annotations, AnnotationPersistentVolume)
	step := Step{Key: o.Key(), Action: Created, From: have, To: o}
	if have == nil {
		records.KeepForManifest(&meta.Metadata{}, o.Meta(), how.Stored)
		setLabel(o, set)
		step.op = store.CreateOp(o)
		return step, nil
	}
	records.KeepForManifest(have.Meta(), o.Meta(), how.Stored)
	owner := have.Meta().Labels[SetLabel]
	switch {
	case customkinds.IsTerminating(have): // writing it cancels its deletion
		setLabel(o, set)
		step.From, step.op = nil, store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: have.Meta().Revision}
		o.Meta().Deleted = time.Time{}
		return step, nil
	case !have.Meta().Deleted.IsZero():
		return step, ErrDeleting
	case set != "" && owner != "" && owner != set && (how.Inherits == nil || !how.Inherits(owner)):
		return step, ErrOtherSet
	case set == "":
		set = owner
	}
	setLabel(o, set)
	projects.Complete(have, o)
	updateOf(o, have)
	if s, ok := o.(*v1.Service); ok {
		keepHostname(s, have.(*v1.Service))
		restartForHealthcheck(s, have.(*v1.Service))
		if slices.Contains(how.Restarts, s.Key()) {
			markRestarted(s)
		}
		if slices.Contains(how.Starts, s.Key()) {
			v1.RequestRun(s, v1.RunStart, nil)
		}
	}
	if c, ok := o.(*v1.Cluster); ok { // what the store will keep is no change
		if c.Spec.NodeSettings == nil { // not in Prepare, so that an edit can remove the last rule
			c.Spec.NodeSettings = meta.CloneOf(have.(*v1.Cluster)).Spec.NodeSettings
		}
		if c.Spec.ClosedRanges == nil {
			c.Spec.ClosedRanges = meta.CloneOf(have.(*v1.Cluster)).Spec.ClosedRanges
		}
		if c.Spec.SingleSignOn == nil {
			c.Spec.SingleSignOn = meta.CloneOf(have.(*v1.Cluster)).Spec.SingleSignOn
		}
		c.Spec.Prepare(have.SpecOf(), nil)
	}
	if u, ok := o.(*v1.User); ok {
		policy.KeepProject(have.(*v1.User), u)
		step.op = store.UpdateOp(u.Clone()) // with the "*" that lifts a limit
		u.Spec.Prepare(have.SpecOf(), nil)
		step.changes()
		return step, nil
	}
	if n, ok := o.(*v1.Node); ok {
		n.Spec.Prepare(have.SpecOf(), &meta.Problems{}) // the store reports them
	}
	step.changes()
	step.op = store.UpdateOp(o)
	return step, nil
}

func (s *Step) changes() {
	s.Fields = Changes(s.From, s.To)
	if s.Action = Configured; len(s.Fields) == 0 {
		s.Action = Unchanged
	}
}

// preview asks the store for the new state of an object with secrets, since only the store knows the old ones.
func (s *Step) preview(ctx context.Context, in store.Store) (err error) {
	if s.To, err = store.Preview(ctx, in, s.To); err == nil && s.From != nil {
		s.changes()
	}
	return err
}

func setLabel(o meta.Object, set string) {
	m := o.Meta()
	delete(m.Labels, SetLabel)
	if set == "" {
		return
	}
	meta.SetEntry(&m.Labels, SetLabel, set)
}

// updateOf makes o a new version of have, with the system's fields of have.
func updateOf(o, have meta.Object) {
	labels, annotations := o.Meta().Labels, o.Meta().Annotations
	*o.Meta() = *have.Clone().Meta()
	o.Meta().Labels, o.Meta().Annotations = labels, annotations
	meta.CopyStatus(o, have)
}

// attempts to apply while others write the same objects.
const attempts = 8

// Apply applies the objects in a single commit, and returns what has changed. If somebody else changes one of the objects meanwhile,
// it compares again. Only custom objects that are pruned along with their controller go first, see Plan.AwaitCleanup.
// It compares only with what a majority of the managers confirms: in an outdated copy, a change may look unnecessary.
func Apply(ctx context.Context, to store.Store, objects []meta.Object, o Options) (Plan, error) {
	ctx = store.WithMajority(ctx, true)
	plan, err := Compare(ctx, to, objects, o)
	if err != nil {
		return Plan{Findings: plan.Findings}, err
	}
	hasWaited, err := plan.AwaitCleanup(ctx, to, o.Notify)
	if err != nil {
		return Plan{Findings: plan.Findings}, fmt.Errorf("apply: %w", err)
	}
	var ahead []Step
	if hasWaited {
		ahead = slices.DeleteFunc(slices.Clone(plan.Steps), func(s Step) bool { return !s.deletesCustomObject() })
		plan.Steps = slices.DeleteFunc(plan.Steps, Step.deletesCustomObject)
	}
	plan, err = plan.commitOrRepeat(ctx, to, objects, o)
	plan.Steps = append(plan.Steps, ahead...)
	return plan, err
}

// commitOrRepeat commits a plan. After a conflict, it compares the objects again and commits that plan.
func (p Plan) commitOrRepeat(ctx context.Context, to store.Store, objects []meta.Object, o Options) (Plan, error) {
	var tried Plan // a commit with an unknown result
	for try, plan := 1, p; ; try++ {
		var err error
		if try > 1 {
			plan, err = Compare(ctx, to, objects, o)
		}
		if err != nil {
			return Plan{Findings: plan.Findings}, err
		}
		if plan.Changes() == 0 && tried.Changes() > 0 {
			return tried, nil // it was applied after all
		}
		_, err = plan.Commit(ctx, to)
		switch {
		case err == nil:
			return plan, nil
		case try == attempts || ctx.Err() != nil:
			return Plan{}, fmt.Errorf("apply: %w", err)
		case errors.Is(err, store.ErrUnknown) && len(o.Revisions) == 0: // or its own commit would look like a conflict
			tried = plan
		case !errors.Is(err, store.ErrConflict):
			return Plan{Findings: plan.Findings}, fmt.Errorf("apply: %w", err)
		}
	}
}
