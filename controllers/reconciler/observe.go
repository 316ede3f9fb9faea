package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// observed are the facts about a service. No later stage changes them.
type observed struct {
	cluster
	desired
	stored *v1.Service // as users have written it; compare desired.svc

	all       []*v1.Task // all with the service's name, including those of an earlier service of that name
	live      []*v1.Task // see liveTasks
	lastCount int64      // of the newest task that there has been

	options      v1.Update    // see policy.UpdateOptions
	mounted      []*v1.Volume // of the service and its tasks
	placement    placementFacts
	sharing      sharing
	dependencies dependencyFacts
	undo         undo
}

// cluster is what surrounds a service.
type cluster struct {
	// tx is only read, for facts that few decisions need. To read them always would keep reconciles from sharing a
	// commit.
	tx       *control.Tx
	now      time.Time
	nodes    []*v1.Node
	managers []*v1.Node
	named    map[string]*v1.Node
	// up and judge are the leader's stopwatches. They start when they are first asked.
	up    *Uptimes
	judge *rollback.Judge
}

// desired is what the tasks of a service should run now.
type desired struct {
	svc     *v1.Service // with an earlier template after a rollback, and while a job holds up the update
	refs    references  // of that template
	history history
	trial   trial
	jobs    jobWait
}

// undo is how a service stands to rollbacks.
type undo struct {
	setGoesBack   bool // its set recovers from a failed revision
	restoredBySet bool // it has its template from the rollback of its set
	imagesArrived bool // the images are there now for lack of which it was rolled back
}

// observe gathers the facts. It also records what has happened whatever is decided: new and rejected revisions, and
// the update of a dependency.
func (c Controller) observe(tx *control.Tx, svc *v1.Service, revisions history) *observed {
	nodes := c.Nodes.Get(tx)
	o := &observed{cluster: clusterOf(tx, nodes, c.Up), stored: svc}
	o.all = control.Where[v1.Task](tx, v1.ByService, svc.Metadata.Name)
	o.live = liveTasks(svc, o.all)
	o.lastCount = svc.Status.Count
	for _, t := range o.all {
		o.lastCount = max(o.lastCount, countOf(t))
	}
	o.desired = desiredOf(tx, svc, o.all, revisions).awaitingJobs(tx)
	o.sharing = sharingOf(tx, o.svc)
	o.refs.missing = cmp.Or(o.refs.missing, o.sharing.missing)
	o.dependencies = dependenciesOf(tx, svc, &o.desired)
	o.options = policy.UpdateOptions(o.svc, o.all)
	o.mounted = mountedBy(tx, o.svc, o.all)
	o.placement = placementOf(o.svc, o.live, nodes)
	o.undo = undo{
		setGoesBack:   setGoesBack(tx, svc),
		restoredBySet: isRestoredBySet(tx, svc),
		imagesArrived: rollback.ImagesArrived(tx, retryOf(svc), c.FindImage),
	}
	return o
}

func clusterOf(tx *control.Tx, nodes *placement.Nodes, up *Uptimes) cluster {
	return cluster{tx: tx, now: tx.Now(), nodes: nodes.All, managers: nodes.Managers, named: nodes.ByName, up: up, judge: up.judge(tx)}
}

func (c *cluster) volume(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](c.tx, name) }

func (c *cluster) service(name string) (*v1.Service, bool) {
	return control.Get[v1.Service](c.tx, name)
}

// desiredOf chooses the template: that of the spec or, after a rollback, that of an earlier revision.
func desiredOf(tx *control.Tx, svc *v1.Service, tasks []*v1.Task, h history) desired {
	refs := referencesOf(tx, svc, nil)
	if refs.missing != "" { // without its Secrets and Configs a template has no hash
		refs.inputs = svc.Status.Inputs
		return desired{svc: svc, refs: refs, history: h}
	}
	h.wanted = refs.hashOf(svc, &h)
	h.hash = h.wanted
	if refs.inputs != nil {
		refs.inputs.Template = h.wanted
	}
	h.record(tx, svc, tasks, &refs)
	h.markRejected(tx, svc)
	effective, earlier := h.effective(svc)
	if earlier != nil {
		inputs := refs.inputs // the status goes on describing the spec
		refs = referencesOf(tx, effective, earlier)
		h.hash = refs.restoredHash(effective, &h, earlier)
		refs.inputs = inputs
	}
	d := desired{svc: effective, refs: refs, history: h, trial: trialOf(tx, effective, &h)}
	d.failTried(tx, tasks)
	return d
}

// liveTasks returns those of some tasks that belong to a service, and are neither deleted nor preempted.
func liveTasks(svc *v1.Service, tasks []*v1.Task) (live []*v1.Task) {
	for _, t := range tasks {
		if t.Metadata.Owner.UID == svc.Metadata.UID && t.Metadata.Deleted.IsZero() && t.Status.DisplacedBy == "" {
			live = append(live, t)
		}
	}
	return live
}

func liveTasksOf(tx *control.Tx, svc *v1.Service) []*v1.Task {
	return liveTasks(svc, control.Where[v1.Task](tx, v1.ByService, svc.Metadata.Name))
}

// paused reports whether somebody has paused the update.
func (o *observed) paused() bool { return o.svc.Metadata.Annotations[v1.AnnotationPaused] == "true" }

// updatesInPlace reports whether the successor of an outdated task runs on no other node, whose devices or ports it
// would have instead.
func (o *observed) updatesInPlace() bool { return o.svc.Spec.EffectiveUpdate().Order == v1.StopFirst }

// setGoesBack reports whether a revision of the service's set has failed, and none has run well since.
func setGoesBack(tx *control.Tx, svc *v1.Service) bool {
	set, ok := control.Get[v1.Set](tx, svc.Metadata.Labels[v1.SetLabel])
	return ok && len(set.Status.Failed) > 0 && set.Status.Failed[0].Version.Number > set.Status.Good.Number
}

// isRestoredBySet reports whether a service has its template from the rollback of its set. If that fails, too, the
// cause may be outside, so the template remains one to return to.
func isRestoredBySet(tx *control.Tx, svc *v1.Service) bool {
	set, ok := control.Get[v1.Set](tx, svc.Metadata.Labels[v1.SetLabel])
	return ok && rollback.IsRestored(&set.Status, svc)
}

// retryOf returns the record of further attempts of a service that is rolled back, or nil.
func retryOf(svc *v1.Service) *v1.Retry {
	if r := svc.Status.Rollout; r != nil && r.Phase == v1.RolledBack {
		return r.Retry
	}
	return nil
}

// mountedBy returns the volumes of a service and of its tasks: outdated tasks have to follow their data, too.
func mountedBy(tx *control.Tx, svc *v1.Service, tasks []*v1.Task) (all []*v1.Volume) {
	names := map[string]bool{}
	for _, t := range tasks {
		for name := range t.Spec.Volumes() {
			names[name] = true
		}
	}
	for name := range svc.Spec.Volumes() {
		names[name] = true
	}
	for _, name := range meta.SortedKeys(names) {
		if v, ok := control.Get[v1.Volume](tx, name); ok {
			all = append(all, v)
		}
	}
	return all
}

// placementFacts is the effect of spec.placement on existing nodes and tasks.
type placementFacts struct {
	unfit  map[string]string // by node: why it cannot run tasks of the service
	excess map[string]string // by task: why it exceeds maxPerNode
}

func placementOf(svc *v1.Service, live []*v1.Task, nodes *placement.Nodes) placementFacts {
	p, wish := placementFacts{map[string]string{}, map[string]string{}}, &svc.Spec.Placement
	rules := wish.ParseConstraints()
	mayBeUnfit := nodes.All
	if len(rules) == 0 {
		mayBeUnfit = nodes.Witnesses
	}
	for _, n := range mayBeUnfit {
		if v1.IsWitness(n) {
			p.unfit[n.Metadata.Name] = fmt.Sprintf("node %s is a witness", n.Metadata.Name)
		} else if rule := rules.FirstUnmet(n); rule != "" {
			p.unfit[n.Metadata.Name] = fmt.Sprintf("node %s does not have %s", n.Metadata.Name, rule)
		}
	}
	if wish.MaxPerNode == 0 {
		return p
	}
	slots := map[string][]int{} // the tasks with the lowest slots stay
	mine := slices.DeleteFunc(slices.Clone(live), func(t *v1.Task) bool { return t.Spec.Node == "" || t.Status.Phase.Terminal() })
	slices.SortStableFunc(mine, func(a, b *v1.Task) int { return a.Spec.Slot - b.Spec.Slot })
	for _, t := range mine {
		node := t.Spec.Node
		switch {
		case slices.Contains(slots[node], t.Spec.Slot):
		case len(slots[node]) < wish.MaxPerNode:
			slots[node] = append(slots[node], t.Spec.Slot)
		default:
			p.excess[t.Metadata.Name] = fmt.Sprintf("node %s has more tasks of the service than maxPerNode allows", node)
		}
	}
	return p
}
