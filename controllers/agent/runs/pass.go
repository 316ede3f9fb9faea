package runs

import (
	"cmp"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/fence"
)

// pass takes the next step for one CronJob, on a copy of its entry.
type pass struct {
	*Controller
	tx          *control.Tx
	cronJob     *v1.CronJob // nil if it is not bound to this node any more
	entry       *entry      // nil if it is to be removed
	stillClosed map[string]time.Time

	prefetches []prefetch
	problem    string
}

func (p *pass) run(name string) error {
	c, e := p.cronJob, p.entry
	if c == nil {
		if e.Runs, e.Images, e.Fetched = nil, nil, nil; p.tx.Now().Sub(e.Record.Cursor) > keepRecord {
			p.entry = nil
		}
		return nil
	}
	if c.Status.Binding.Turn > e.Turn {
		p.takeTurn()
	}
	current := c.Status.Binding.Turn == e.Turn // or this node's copy of the store is older than its ledger
	wanted := current && !e.Released && c.Spec.Node == p.Node
	if current {
		e.Runs = slices.DeleteFunc(e.Runs, p.mayForget)
	}
	if wanted {
		images := p.prepareImages(name)
		p.problem = cmp.Or(p.obstacle(&c.Spec.JobTemplate.TaskTemplate), p.undelivered(), images)
	}
	for i := range e.Runs {
		p.advance(&e.Runs[i])
	}
	in := jobplan.Timetable{CronJob: c, Record: e.Record, Now: p.tx.Now(), Active: len(jobplan.ActiveRuns(p.jobs())), Refuse: p.refuse}
	jobplan.NoteSuccess(&in, p.jobs())
	e.Record = in.Record
	p.drop(jobplan.SurplusRuns(&c.Spec, p.jobs()))
	if wanted {
		return p.decide(in)
	}
	if current && c.Spec.ConcurrencyPolicy == v1.ConcurrencyReplace { // they might never finish
		p.drop(jobplan.ActiveRuns(p.jobs()))
	}
	e.Released = e.Released || current && len(e.Runs) == 0
	return nil
}

// takeTurn begins a binding with the record that the leader has handed over. What this node remembers deciding stays decided.
func (p *pass) takeTurn() {
	c, e, now := p.cronJob, p.entry, p.tx.Now()
	b, own := &c.Status.Binding, e.Record
	switch {
	case e.UID == c.Metadata.UID && b.Continues != 0 && e.Turn >= b.Continues && !e.Released:
	case c.Status.Report.Turn == b.Turn: // this node has had the turn, and has lost its ledger
		e.Record = jobplan.LostRuns(c, c.Status.Report.Record, now)
	default:
		e.Record = jobplan.WithDecided(jobplan.BeginRun(c, c.Status.RunRecord, now), own.Decided)
		if e.UID != c.Metadata.UID && own.Cursor.After(e.Record.Cursor) && !own.Cursor.After(now) {
			e.Record.Cursor = own.Cursor // it ran the earlier CronJob of this name until it heard of this one
		}
	}
	if e.UID != c.Metadata.UID {
		e.Runs = nil
	}
	e.UID, e.Turn, e.Released = c.Metadata.UID, b.Turn, false
}

// journalDelay is longer than a worker takes to write its copy of the store to disk.
const journalDelay = 2 * time.Second

// mayForget reports whether the store has all of a run, or its Job was deleted. From then on the Tasks keep the containers and their logs.
func (p *pass) mayForget(r run) bool {
	name, now := r.Job.Metadata.Name, p.tx.Now()
	if !slices.Contains(p.cronJob.Status.Binding.Closed, name) {
		return false
	}
	if !r.Job.Status.Finished() {
		return true
	}
	since, ok := p.closed[name]
	if !ok || since.After(now) || slices.ContainsFunc(r.Tasks, p.awaitsReport) {
		since = now
	}
	left := journalDelay - now.Sub(since)
	if left > 0 {
		p.stillClosed[name] = since
		p.tx.RequeueAfter(left)
	}
	return left <= 0
}

func (p *pass) awaitsReport(t *v1.Task) bool {
	shown, ok := control.Get[v1.Task](p.tx, t.Metadata.Name)
	return ok && shown.Metadata.Deleted.IsZero() && (!shown.Status.Phase.Terminal() || !v1.HeldByNode(shown))
}

func (p *pass) jobs() (all []*v1.Job) {
	for _, r := range p.entry.Runs {
		all = append(all, r.Job)
	}
	return all
}

// drop forgets runs. The host stops and removes their containers.
func (p *pass) drop(jobs []*v1.Job) {
	p.entry.Runs = slices.DeleteFunc(p.entry.Runs, func(r run) bool { return slices.Contains(jobs, r.Job) })
}

func (p *pass) refuse(time.Time) v1.MissReason {
	if p.self().Spec.Drain != "" {
		return v1.MissNodeUnavailable
	}
	hasBegun := func(r run) bool { return !r.Job.Status.Finished() && len(r.Tasks) > 0 }
	if p.cronJob.Status.Binding.Awaited != "" && slices.ContainsFunc(p.entry.Runs, hasBegun) {
		return v1.MissStillRunning // it must not make way for a run that cannot start
	}
	return ""
}

// self returns this node, which is up whatever the store says.
func (p *pass) self() *v1.Node {
	self := meta.New[v1.Node](p.Node)
	if n, ok := control.Get[v1.Node](p.tx, p.Node); ok {
		self.Spec = n.Spec
	}
	return self
}

// decide starts the run that is due.
func (p *pass) decide(in jobplan.Timetable) error {
	c, e := p.cronJob, p.entry
	var outdated []*v1.Job
	for _, r := range e.Runs {
		if r.Generation != c.Metadata.Generation && jobplan.NeverStarted(r.Job, r.Tasks) {
			outdated = append(outdated, r.Job)
		}
	}
	in.Active -= len(outdated)
	d, err := jobplan.DecideRuns(in)
	if err != nil {
		return err
	}
	e.Record, p.problem = d.Record, cmp.Or(d.Clock, p.problem)
	p.tx.RequeueAfter(d.After)
	if d.Start.IsZero() {
		return nil
	}
	if p.drop(outdated); d.Replace {
		p.drop(jobplan.ActiveRuns(p.jobs()))
	}
	r := run{Scheduled: d.Start, Generation: c.Metadata.Generation, Job: v1.JobFromCronJob(c, v1.RunName(c.Metadata.Name, d.Start))}
	r.Job.Metadata.UID, r.Job.Spec.TTLSecondsAfterFinished = v1.RunUID(d.Start, 0), nil // the leader expires the Job
	r.Job.SetDefaults()
	p.advance(&r)
	e.Runs = append(e.Runs, r)
	return nil
}

// updateFence gives a run the present fence of its CronJob.
func (p *pass) updateFence(r *run) {
	due := fence.Own(p.cronJob)
	isCopyOlder := p.cronJob.Metadata.Generation < r.Generation // a power cut can keep the ledger, and lose the store's last change
	if isCopyOlder || due.Obstacle(&r.Job.Spec.TaskTemplate) != "" {
		return
	}
	due.Give(r.Job)
	for _, t := range r.Tasks {
		due.Give(t)
	}
}

// advance does for a run what the job controller does for a Job.
func (p *pass) advance(r *run) {
	if r.Job.Status.Finished() {
		return
	}
	p.updateFence(r)
	plan := jobplan.Decide(jobplan.Input{Job: r.Job, Tasks: r.Tasks, Now: p.tx.Now().UTC(), Room: v1.MaxRunTasks, Nodes: []*v1.Node{p.self()},
		Awaited: p.cronJob.Status.Binding.Awaited,
		Blocked: p.obstacle(&r.Job.Spec.TaskTemplate), Volume: func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](p.tx, name) }})
	r.Job.Status = plan.Status
	p.tx.RequeueAfter(plan.After)
	for _, a := range plan.Stop {
		a.Task.Spec.Stop = a.Reason
	}
	r.Tasks = slices.DeleteFunc(r.Tasks, func(t *v1.Task) bool {
		gone := !t.Metadata.Deleted.IsZero() && !slices.Contains(plan.Status.Uncounted, t.Spec.Slot)
		return gone || slices.ContainsFunc(plan.Remove, func(a jobplan.Action) bool { return a.Task == t })
	})
	for _, t := range plan.Create {
		t.Metadata.UID, t.Metadata.Finalizers, t.Spec.Node = v1.RunUID(r.Scheduled, t.Spec.Slot), nil, p.Node
		t.SetDefaults()
		p.supply(t)
		r.Tasks = append(r.Tasks, t)
	}
}
