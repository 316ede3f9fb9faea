package sets

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/probation"
	"warren.io/warren/runtime/control"
)

// state is how a service fares, from best to worst.
type state int

const (
	runs    state = iota
	away          // it has no task but on nodes that are down
	waiting       // for an image, or in a pause
	starting
	failed
)

// verdict is the state of the services that a revision has changed. Others are no fault of it.
type verdict struct {
	state   state // of the worst
	service string
	why     string
	// stopsClock is set while one of them waits: the others may depend on it.
	stopsClock bool
	// away and doubt say why one waits for a node, or keeps crashing.
	away, doubt string
	ingressAway bool // away is about an Ingress
	// monitor is the longest probation, and calm how long it takes until the last crash is forgotten.
	monitor, calm time.Duration
}

// service is the state of one service.
type service struct {
	state  state
	why    string
	doubt  string
	calm   time.Duration
	tasks  []*v1.Task // with the present template, on nodes that are up
	fails  []*v1.Task // of these
	reason string     // why the first of those fails
}

func (r *run) verdict(c *clock) (v verdict) {
	nodes := v1.Nodes{ByName: map[string]*v1.Node{}, Volume: func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](r.tx, name) }}
	for _, n := range control.List[v1.Node](r.tx) {
		nodes.ByName[n.Metadata.Name] = n
	}
	all, othersStart := map[*v1.Service]service{}, false
	var order []*v1.Service
	for _, name := range meta.SortedKeys(r.status.Changed) {
		if s, ok := control.Get[v1.Service](r.tx, name); ok {
			x := r.look(s, nodes)
			all[s], order = x, append(order, s)
			othersStart = othersStart || x.isOnItsWay()
		}
	}
	for _, s := range order {
		x, prefix := all[s], "service "+s.Metadata.Name+": "
		if c.hasFailed(s, x, othersStart) {
			x.state, x.why = failed, x.reason
		} else if x.state != failed && probationOf(r.status, s.Metadata.Name) >= 0 { // it does not hold up this revision
			x.state = runs
		}
		if x.state > v.state {
			v.state, v.service, v.why = x.state, s.Metadata.Name, prefix+x.why
		}
		if x.state == away {
			v.away = cmp.Or(v.away, prefix+x.why)
		}
		if x.doubt != "" {
			v.doubt = cmp.Or(v.doubt, prefix+x.doubt)
		}
		v.stopsClock, v.calm = v.stopsClock || x.state == waiting, max(v.calm, x.calm)
		v.monitor = max(v.monitor, time.Duration(*s.Spec.EffectiveUpdate().Monitor))
	}
	r.addIngresses(&v)
	r.addJobs(&v)
	return v
}

// isOnItsWay reports whether a service is starting without a failure so far.
func (x service) isOnItsWay() bool {
	for _, t := range x.tasks {
		if !t.Status.Ready && t.Status.Failures == 0 && !t.Status.Phase.Terminal() && t.Spec.Node != "" && t.Status.Reason != v1.ReasonDependency &&
			len(x.fails) == 0 {
			return true
		}
	}
	return false
}

// hasFailed reports whether too many tasks of a service fail. Many programs exit until their database answers, so failures in a row count
// only if there is one more when no other service is on its way.
func (c *clock) hasFailed(s *v1.Service, x service, othersStart bool) bool {
	how, failing := s.Spec.EffectiveUpdate(), 0
	for _, t := range x.tasks {
		if othersStart && t.Status.Failures > 0 {
			c.excused[t.Metadata.Name] = t.Status.Failures
		}
	}
	for _, t := range x.fails {
		if t.Status.Phase.Terminal() || t.Status.Failures < probation.MaxFailures || t.Status.Failures > c.excused[t.Metadata.Name] {
			failing++
		}
	}
	return how.FailureAction != v1.Continue && float64(failing) > how.MaxFailureRatio*float64(s.Status.Desired)
}

// look returns the state of a service.
func (r *run) look(s *v1.Service, nodes v1.Nodes) (x service) {
	st, how := &s.Status, s.Spec.EffectiveUpdate()
	updated, rollout := st.Conditions.Find(v1.ConditionUpdated), cmp.Or(st.Rollout, &v1.Rollout{})
	switch changed := TemplateOf(s) != r.status.Changed[s.Metadata.Name]; {
	case changed && s.Metadata.Labels[v1.SetLabel] != r.set.Metadata.Name: // it only uses a Secret or Config of the set
		return service{state: runs}
	case changed:
		return service{state: waiting, why: "it was changed by hand"}
	case st.ObservedGeneration != s.Metadata.Generation || !v1.ObservesSources(s, r.source):
		return service{state: starting, why: "its update is starting"}
	case updated.Reason == v1.ReasonSourceMissing:
		return service{state: starting, why: updated.Message}
	case rollout.Phase == v1.RolledBack:
		return service{state: failed, why: updated.Message}
	case rollout.Failed:
		return service{state: failed, why: rollout.Message}
	}
	tasks := control.Where[v1.Task](r.tx, v1.ByService, s.Metadata.Name)
	problem, fetches := r.lookAtTasks(&x, s, tasks, nodes)
	census := nodes.Count(s, tasks)
	progress := fmt.Sprintf("%d of %d tasks run with the new template", census.Running, st.Desired)
	if v1.HasToComplete(s) {
		progress = st.Conditions.Find(v1.ConditionAvailable).Message
	}
	x.why = cmp.Or(problem, v1.AwaitedUpdates(s), progress)
	switch {
	case census.RunsWhereItCan(s) && problem == "":
		x.state = runs
	case census.Running == 0 && census.Away >= st.Desired:
		x.state, x.why = away, "waits for node "+census.Node+", which is down"
	case rollout.Phase == v1.RolloutPaused:
		x.state, x.why = waiting, rollout.Message
	case fetches || problem == "" && (rollout.Serving == rollout.Template && rollout.Serving != "" || rollout.Phase == v1.RolloutProgressing && how.Delay > 0):
		x.state = waiting
	default:
		x.state = starting
	}
	return x
}

// lookAtTasks collects the new tasks of a service and their failures. It returns why the first of them does not run well, and whether one
// is pulling its image.
func (r *run) lookAtTasks(x *service, s *v1.Service, tasks []*v1.Task, nodes v1.Nodes) (problem string, fetches bool) {
	hasRun := r.hasRun() && r.status.Conditions.Find(v1.ConditionHealthy).Reason != nodeDown || probationOf(r.status, s.Metadata.Name) >= 0
	for _, t := range tasks {
		if t.Metadata.Owner.UID != s.Metadata.UID || !t.Metadata.Deleted.IsZero() || t.Spec.TemplateHash != s.Status.Image.Template ||
			nodes.Awaited(s, t) != "" || hasRun && (probation.CannotStart(t) || probation.CannotRun(t)) {
			continue
		}
		crashes, calm := r.Memory.crashes.Of(t, r.tx.Now(), time.Duration(*s.Spec.EffectiveUpdate().Monitor))
		why := t.Metadata.Name + " " + probation.Describe(t, crashes)
		x.tasks, x.calm, fetches = append(x.tasks, t), max(x.calm, calm), fetches || v1.FetchesImage(t)
		if probation.Fails(t, crashes) || probation.CannotRun(t) {
			x.fails, x.reason = append(x.fails, t), cmp.Or(x.reason, why)
		}
		if probation.Doubtful(t, crashes) {
			x.doubt = cmp.Or(x.doubt, why)
		}
		if t.Status.Failures > 0 || v1.TaskProblem(t) != "" && t.Status.Phase != v1.TaskComplete {
			problem = cmp.Or(problem, why)
		}
	}
	return problem, fetches
}

func (r *run) source(key meta.Key) meta.Object {
	if key.Kind == v1.ConfigKind.Name {
		if o, ok := control.Get[v1.Config](r.tx, key.Name); ok {
			return o
		}
	} else if o, ok := control.Get[v1.Secret](r.tx, key.Name); ok {
		return o
	}
	return nil
}
