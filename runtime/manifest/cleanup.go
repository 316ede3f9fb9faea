package manifest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// cleanupTime is how long AwaitCleanup waits for a controller.
const cleanupTime = 2 * time.Minute

// StartCleanup has to precede the commit of a plan that may remove a controller. If objects with finalizers would be
// left without it, StartCleanup deletes the plan's custom objects ahead, while the controller still has its tasks,
// Secrets and grant. It returns the objects whose deletion the rest of the plan should wait for, or none if the plan
// can be committed as it is. A plan that would be refused changes nothing.
func (p Plan) StartCleanup(ctx context.Context, to store.Store) ([]meta.Object, error) {
	awaited := p.awaitedByCleanup(StateOf(ctx, to))
	if len(awaited) == 0 {
		return nil, nil
	}
	p.Steps = slices.Clone(p.Steps)
	var deletions []store.Op
	for i, s := range p.Steps {
		// The status of a custom object may change at any time. A step that Compare has not made has no operation.
		if s.deletesCustomObject() || s.Action == Deleted && s.op.Key != s.Key {
			p.Steps[i].op = store.Op{Verb: store.Delete, Key: s.Key, Guard: store.Any}
		}
		if s.deletesCustomObject() {
			deletions = append(deletions, p.Steps[i].op)
		}
	}
	if len(deletions) == 0 {
		return awaited, nil
	}
	first, _ := p.Batch()
	if err := first.DryRun(ctx, to, clusterKey); err != nil {
		return nil, err
	}
	_, err := to.Commit(ctx, deletions...)
	return awaited, err
}

// AwaitCleanup is StartCleanup, followed by a wait of at most two minutes. If it reports true, the plan's custom objects
// are deleted, and must be left out of its commit. notify gets messages for the user, and may be nil.
func (p Plan) AwaitCleanup(ctx context.Context, to store.Store, notify func(message string)) (bool, error) {
	if p.Changes() > store.MaxUserOps { // its commit will be refused
		return false, nil
	}
	awaited, err := p.StartCleanup(ctx, to)
	if err != nil || len(awaited) == 0 {
		return false, err
	}
	if notify == nil {
		notify = func(string) {}
	}
	notify(fmt.Sprintf("waiting up to %s for the controller to clean up after %s, before it is removed", meta.Duration(cleanupTime), refNames(awaited)))
	rest := Plan{Steps: slices.DeleteFunc(slices.Clone(p.Steps), Step.deletesCustomObject)}
	deadline := time.Now().Add(cleanupTime)
	for try := 1; len(awaited) > 0; try++ {
		if time.Now().After(deadline) {
			notify(fmt.Sprintf("warning: the controller has not cleaned up after %s; see warrenctl help custom-resources", refNames(awaited)))
			break
		}
		if !delay.Sleep(ctx, delay.Backoff(try, 100*time.Millisecond, 5*time.Second)) {
			return true, ctx.Err()
		}
		awaited = rest.awaitedByCleanup(StateOf(ctx, to))
	}
	return true, nil
}

func (s Step) deletesCustomObject() bool {
	return s.Action == Deleted && s.Key.Kind == v1.CustomResourceKind.Name
}

// awaitedByCleanup returns the custom objects that are going, and have the finalizer of a controller that the plan
// removes. An object that waits for the deletion of its owner is represented by that owner.
func (p Plan) awaitedByCleanup(state State) (awaited []meta.Object) {
	c := newChecker(p, state)
	mayRemoveController := c.stopsService(Options{}) || c.byKey[clusterKey].changesExisting()
	if p.Trial != nil || !mayRemoveController { // a trial has to be able to undo all of its plan
		return nil
	}
	before, after := c.states(Options{})
	if cluster, ok := before.Object(clusterKey).(*v1.Cluster); !ok || len(cluster.Spec.APIAccess) == 0 {
		return nil
	}
	hasTasks := func(service string) bool {
		return before.Object(meta.Key{Kind: v1.ServiceKind.Name, Name: service}).(*v1.Service).Status.Tasks > 0
	}
	for _, o := range before.all(v1.CustomResourceKind) {
		if len(o.Meta().Finalizers) == 0 {
			continue
		}
		leaving, _ := controllersOf(o, before, after)
		if going := c.goesWith(o, before); going != nil && slices.ContainsFunc(leaving, hasTasks) && !slices.Contains(awaited, going) {
			awaited = append(awaited, going)
		}
	}
	return awaited
}

// controllersOf returns the services that write the kind of a custom object before a plan but not after it, and
// whether any writes it afterwards.
func controllersOf(o meta.Object, before, after *planState) (leaving []string, remains bool) {
	kind := o.Key().Unwrap().Kind
	_, was := health.ControllersOf(before, kind)
	_, is := health.ControllersOf(after, kind)
	return slices.DeleteFunc(was, func(service string) bool { return slices.Contains(is, service) }), len(is) > 0
}

// goesWith returns a custom object or its nearest owner that is deleted, or about to be. It returns nil if all stay.
func (c *checker) goesWith(o meta.Object, before *planState) meta.Object {
	for { // an owner is older than what it owns, so there is no cycle
		m := o.Meta()
		if !m.Deleted.IsZero() || c.byKey[o.Key()].Action == Deleted {
			return o
		}
		if m.Owner.Kind == "" {
			return nil
		}
		owner := before.Object(meta.Key{Kind: m.Owner.Kind, Name: m.Owner.Name})
		if owner == nil || owner.Meta().UID != m.Owner.UID {
			return o
		}
		o = owner
	}
}

// orphanedObjects finds the custom objects that lose their last controller.
func (c *checker) orphanedObjects(o Options, before, after *planState) {
	if cluster, ok := before.Object(clusterKey).(*v1.Cluster); !ok || len(cluster.Spec.APIAccess) == 0 {
		return
	}
	orphans := map[string][]meta.Object{}
	for _, x := range before.all(v1.CustomResourceKind) {
		stays := after.Object(x.Key()) != nil && c.goesWith(x, before) == nil
		missesCleanup := o.Confirm > 0 && len(x.Meta().Finalizers) > 0 // see awaitedByCleanup
		if leaving, remains := controllersOf(x, before, after); len(leaving) > 0 && !remains && (stays || missesCleanup) {
			orphans[leaving[0]] = append(orphans[leaving[0]], x)
		}
	}
	for _, service := range meta.SortedKeys(orphans) {
		c.add(RequirementRemoved, meta.Key{Kind: v1.ServiceKind.Name, Name: service},
			"after this change service/%s no longer looks after %s", service, refNames(orphans[service]))
	}
}

func refNames(objects []meta.Object) string {
	var all []string
	for _, o := range objects {
		all = append(all, refName(o.Key()))
	}
	return Enumerate(all)
}
