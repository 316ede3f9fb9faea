package get

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/ingress"
	"warren.io/warren/cmd/warrenctl/internal/jobs"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/upgrades"
	"warren.io/warren/cmd/warrenctl/internal/volumes"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// describer has a method for the facts of each kind: its state first, then its owner or what belongs to it.
type describer struct {
	p       *ctl.Program
	related []meta.Object
	// These are made once for all the objects that a command describes.
	snapshot func() *control.Snapshot
	rollouts func() rolloutIndex
	events   func() map[meta.Key][]*v1.Event // by subjectsOf, the oldest first
}

func newDescriber(p *ctl.Program, related []meta.Object) describer {
	return describer{p: p, related: related,
		snapshot: sync.OnceValue(func() *control.Snapshot { return control.NewSnapshot(v1.Kinds, related, 0) }),
		rollouts: sync.OnceValue(func() rolloutIndex { return newRolloutIndex(related) }),
		events: sync.OnceValue(func() map[meta.Key][]*v1.Event {
			bySubject, services := map[meta.Key][]*v1.Event{}, namesOf(resource.OfKind(v1.ServiceKind, related))
			for _, e := range resource.Sorted[*v1.Event](v1.EventKind, related) {
				for _, subject := range subjectsOf(e, services) {
					bySubject[subject] = append(bySubject[subject], e)
				}
			}
			return bySubject
		}),
	}
}

// tasks returns the related tasks with an entry in an index.
func (d describer) tasks(entry meta.IndexEntry) (all []meta.Object) {
	if entry.Index != "" {
		d.snapshot().Where(v1.TaskKind.Name, entry.Index, entry.Value, func(o meta.Object) { all = append(all, o) })
	}
	return all
}

// find returns a related object, or nil.
func (d describer) find(kind *meta.Kind, name string) meta.Object {
	o, _ := d.snapshot().Get(meta.Key{Kind: kind.Name, Name: name})
	return o
}

type factsFunc func(describer, meta.Object) [][2]string

func describe[P meta.Object](facts func(describer, P) [][2]string) factsFunc {
	return func(d describer, o meta.Object) [][2]string { return facts(d, o.(P)) }
}

// alone is for facts that need no other object.
func alone[P meta.Object](facts func(*ctl.Program, P) [][2]string) factsFunc {
	return func(d describer, o meta.Object) [][2]string { return facts(d.p, o.(P)) }
}

// input returns the input for assessments of the related objects and some more.
func (d describer) input(more ...meta.Object) health.Input {
	changes := ctl.Collect(more, func(o meta.Object) store.Change { return store.Change{Key: o.Key(), Object: o} })
	return resource.InputOf(d.p, d.snapshot().With(store.Batch{Changes: changes}))
}

func (d describer) service(s *v1.Service) [][2]string {
	tasks := resource.All[*v1.Task](d.tasks(meta.IndexEntry{Index: v1.ByService, Value: s.Metadata.Name}))
	own := serviceLines(s)
	return slices.Concat(own[:1], d.serviceVIPLines(s.Metadata.Name), d.reachLines(s),
		[][2]string{{"warning", resource.UnmountedWarning(tasks...)}}, own[1:], templateLines(&s.Spec.TaskTemplate),
		[][2]string{{"task labels", formatLabels(s.Spec.Labels)}, {"placement", formatPlacement(s.Spec.Placement)}})
}

func (d describer) task(t *v1.Task) [][2]string {
	owner := [2]string{"service", d.serviceSummary(t.Spec.Service)}
	if t.Spec.Job != "" {
		owner = [2]string{"job", t.Spec.Job}
	}
	own := taskLines(d.p, t)
	return slices.Concat([][2]string{own[0], owner}, d.rollouts().describe(t),
		[][2]string{{"node", resource.NodeSummary(t.Spec.Node, d.related)}, {"warning", resource.UnmountedWarning(t)}},
		own[1:], d.reachLines(t), templateLines(&t.Spec.TaskTemplate), [][2]string{{"pull", images.PullLine(d.p, t)}})
}

func (d describer) job(j *v1.Job) [][2]string {
	return slices.Concat(jobs.Facts(d.p, j), d.reachLines(j), templateLines(&j.Spec.TaskTemplate),
		[][2]string{{"placement", formatPlacement(j.Spec.Placement)}})
}

func (d describer) cronJob(c *v1.CronJob) [][2]string {
	return slices.Concat(jobs.CronJobFacts(d.p, c), d.reachLines(c),
		[][2]string{{"network", ctl.When(c.Spec.JobTemplate.Internal, "internal")}, {"placement", formatPlacement(c.Spec.JobTemplate.Placement)}})
}

func (d describer) cluster(c *v1.Cluster) [][2]string {
	return slices.Insert(slices.Concat(clusterLines(c.Spec), closedRangeLines(&c.Spec), signOnLines(c.Spec.SingleSignOn)), 1, [][2]string{{"nodes", strings.Join(resource.NodeSummaries(d.related), ", ")},
		{"services", strconv.Itoa(len(resource.OfKind(v1.ServiceKind, d.related)))},
		{"tasks", strconv.Itoa(len(resource.OfKind(v1.TaskKind, d.related)))}}...)
}

func (d describer) event(e *v1.Event) [][2]string {
	st, now := e.Status, d.p.Now()
	return [][2]string{{"about", ctl.RefName(e.Spec.About.Kind, e.Spec.About.Name)}, {"reason", e.Spec.Reason},
		{"message", st.Message}, {"type", string(e.Spec.Type)}, {"count", strconv.Itoa(st.Count)},
		{"first", v1.Age(st.First, now) + " ago"}, {"last", v1.Age(st.Last, now) + " ago"}, {"reported by", e.Spec.Source}}
}

func (d describer) volume(v *v1.Volume) [][2]string {
	own, in := volumes.Facts(v), d.input(v)
	lines := slices.Concat(own[:1], volumes.UseFacts(v, d.related), own[1:], volumes.StandbyFacts(v, d.p.Now()),
		[][2]string{{"moves", volumes.MoveStatus(v)}})
	for _, s := range health.BackupSeriesOf(in, v) {
		lines = append(lines, [2]string{"backup target", s.Spec.Target + ": " + why.DescribeBackups(in, s)})
	}
	return lines
}

func (d describer) node(n *v1.Node) [][2]string {
	lines := nodeLines(n)
	for _, s := range slices.Backward(v1.ShortagesOf(n)) {
		lines = slices.Insert(lines, 1, [2]string{"shortage", "it " + health.DescribeShortage(s)})
	}
	lines = append(lines, [2]string{"reboot", why.DescribeReboot(n, d.p.Now())})
	return append(lines, d.upgrade(n)...)
}

func (d describer) upgrade(o meta.Object) [][2]string { return upgrades.Facts(o, d.related) }
func (d describer) data(o meta.Object) [][2]string    { return dataLines(o, d.related) }
func (describer) issuer(i *v1.Issuer) [][2]string     { return ingress.IssuerFacts(i) }
func (describer) vip(v *v1.VIP) [][2]string           { return vipLines(&v.Spec) }
