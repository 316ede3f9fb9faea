package jobs

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/policy/projects"
)

// One party decides the runs of a CronJob: the node in status.binding, or else the leader. The leader ends a binding only when the node
// has released it or is gone, however long that node is silent.

// followNode takes in what the bound node reports.
func (p *cronPass) followNode() {
	st := p.status
	b, report := &st.Binding, &st.Report
	if b.Node == "" {
		return
	}
	current := report.Turn == b.Turn
	if current {
		st.RunRecord = *meta.CloneOf(&report.Record)
	}
	switch n, ok := control.Get[v1.Node](p.tx, b.Node); {
	case current && report.Released:
		p.tx.Event(p.cronJob, "Released", "node %s no longer starts runs", b.Node)
	case !ok || n.Metadata.UID != b.NodeUID:
		p.tx.Warn(p.cronJob, "NodeLost", "node %s was removed; runs that it had not reported are lost", b.Node)
		st.RunRecord = jobplan.LostRuns(p.cronJob, st.RunRecord, p.tx.Now())
	default:
		if current {
			p.showRuns(report.Runs)
		}
		return
	}
	*b = v1.CronBinding{}
}

// showRuns gives each reported run a Job, once, and tells the node which ones it may forget.
func (p *cronPass) showRuns(runs []v1.ReportedRun) {
	c, b := p.cronJob, &p.status.Binding
	var open, closed []string
	for _, r := range runs {
		name := v1.RunName(c.Metadata.Name, r.Scheduled)
		j, exists := control.Get[v1.Job](p.tx, name)
		own := exists && slices.Contains(p.jobs, j)
		switch {
		case own && !j.Status.Finished():
			open = append(open, name)
		case own, slices.Contains(b.Open, name), slices.Contains(b.Closed, name):
			closed = append(closed, name)
		case exists && r.Status.Finished():
			p.tx.Warn(c, "NameTaken", "the run of node %s cannot be shown, since another job is called %s", b.Node, name)
			closed = append(closed, name)
		case !exists && p.tx.Room() > 2:
			j = v1.JobFromCronJob(c, name)
			j.Spec.Placement = v1.Placement{Constraints: []string{"node.name == " + b.Node}}
			j.Metadata.Annotate(v1.AnnotationRunBy, b.Node)
			if j.Spec.Image = r.Image; r.Generation != c.Metadata.Generation {
				j.Metadata.Annotate(annotationEarlierSpec, "true")
			}
			p.create(j, r.Scheduled)
			open = append(open, name)
		}
	}
	b.Open, b.Closed = open, closed
}

// annotationEarlierSpec marks a Job that ran before its node heard of a change of the CronJob. Except for the image it shows the new template.
const annotationEarlierSpec = "warren.io/earlier-spec"

// dropForgotten deletes the unfinished Jobs of runs that no node will report any more: replaced, beyond the history limit, or lost.
func (p *cronPass) dropForgotten() {
	b := &p.status.Binding
	if b.Node != "" && p.status.Report.Turn != b.Turn {
		return
	}
	for _, j := range jobplan.ActiveRuns(p.jobs) {
		if j.Metadata.Annotations[v1.AnnotationRunBy] != "" && !slices.Contains(b.Open, j.Metadata.Name) {
			p.remove(j, "its node has replaced it, or has forgotten it")
		}
	}
}

// bind hands the CronJob over to its node, if it can. It returns the condition of one that stays with the leader.
func (p *cronPass) bind() meta.Condition {
	c, st := p.cronJob, p.status
	p.dropForgotten()
	if st.Binding.Node != "" {
		return meta.Condition{}
	}
	n, ok := control.Get[v1.Node](p.tx, c.Spec.Node)
	active := jobplan.ActiveRuns(p.jobs)
	switch {
	case c.Spec.Node == "" && p.supplies.Missing != "":
		return notReady("Blocked", "%s", p.supplies.Missing)
	case c.Spec.Node == "":
		return scheduled("the leader")
	case !ok:
		return notReady("NodeMissing", "node %s does not exist", c.Spec.Node)
	case n.Status.State != v1.NodeReady || n.Status.Version == "":
		return notReady("NodeNotReady", "node %s takes over when it is ready", c.Spec.Node)
	case len(active) > 0 && c.Spec.ConcurrencyPolicy == v1.ConcurrencyForbid:
		return notReady("HandingOver", "node %s takes over when job %s has finished", c.Spec.Node, active[0].Metadata.Name)
	case c.Spec.ConcurrencyPolicy == v1.ConcurrencyReplace:
		p.replace(active)
	}
	st.RunRecord = jobplan.BeginRun(c, st.RunRecord, p.tx.Now())
	st.Binding = v1.CronBinding{Node: c.Spec.Node, NodeUID: n.Metadata.UID, Turn: p.tx.Revision()}
	p.tx.Event(c, "Bound", "node %s starts the runs from now on", c.Spec.Node)
	return meta.Condition{}
}

// supplyNode tells the bound node what the template needs, and returns the condition of the CronJob.
func (p *cronPass) supplyNode() meta.Condition {
	c, b, report := p.cronJob, &p.status.Binding, &p.status.Report
	p.limits.Guard()
	refusal := p.lacking
	if refusal == "" {
		_, refusal = p.limits.Room().TakeUpTo(projects.MostTasks(c))
	}
	defer p.withhold()
	if c.Spec.Node != b.Node {
		b.Awaited = cmp.Or(refusal, b.Awaited)
		return notReady("HandingOver", "node %s hands over when it is connected and its jobs have finished; if it is gone for good, remove the node", b.Node)
	}
	b.Awaited = cmp.Or(refusal, jobplan.FirstAwaitedJob(p.tx, c.Spec.JobTemplate.DependsOn))
	problem := cmp.Or(refusal, p.supplies.Missing, p.describeTemplate(), p.volumeElsewhere())
	n, _ := control.Get[v1.Node](p.tx, b.Node)
	unknown := unknownFields(c, n)
	refused := c.Spec.JobTemplate.RefusedHostPath(n)
	switch {
	case problem != "":
		return notReady("Blocked", "%s", problem)
	case refused != "":
		return notReady("HostPathRefused", "node %s does not allow hostPath %s; %s", b.Node, refused,
			nodesettings.HostPathHint(b.Node, refused))
	case unknown != "":
		return notReady("EarlierRelease", "node %s %s", b.Node, v1.ExplainUnsupported(n, unknown))
	case report.Turn != b.Turn || report.Generation != c.Metadata.Generation:
		return notReady("Preparing", "node %s has not confirmed the latest change; until the change reaches it, it continues as before", b.Node)
	case report.Problem != "":
		return notReady("NodeNotPrepared", "node %s: %s", b.Node, report.Problem)
	case n.Status.State != v1.NodeReady:
		return meta.Condition{Status: meta.Unknown, Reason: "NodeNotHeard",
			Message: "node " + b.Node + " is not responding; if it is only disconnected, it keeps running jobs and reports them later"}
	}
	return scheduled("node " + b.Node)
}

// withhold pins the sources of which the node's runs get no further versions, and frees the others.
func (p *cronPass) withhold() {
	next := *p.cronJob
	next.Status = *p.status
	b, withheld := &p.status.Binding, bounds.Withheld(p.tx, &next)
	for i, s := range slices.Clone(b.Sources) {
		isSame := func(x v1.Source) bool { return x.Key() == s.Key() }
		was := slices.IndexFunc(p.cronJob.Status.Binding.Sources, isSame)
		switch {
		case !slices.ContainsFunc(withheld, isSame):
			b.Sources[i].Version = 0
		case was < 0: // the node may have it for others
			b.Sources[i] = bounds.Pin(s, nil)
		case p.cronJob.Status.Binding.Sources[was].Version > 0:
			b.Sources[i] = p.cronJob.Status.Binding.Sources[was]
		default:
			b.Sources[i] = bounds.Pin(s, control.Where[v1.Delivery](p.tx, v1.ByNode, b.Node))
		}
	}
}

// describeTemplate puts into the binding what a node cannot look up. It returns why the node cannot run the template, or "".
func (p *cronPass) describeTemplate() (problem string) {
	c, b, report := p.cronJob, &p.status.Binding, &p.status.Report
	t := v1.NewJobTask(v1.JobFromCronJob(c, c.Metadata.Name), 1)
	p.supplies.Give(t)
	earlier := func(r v1.ReportedRun) bool { return r.Generation != c.Metadata.Generation && !r.Status.Finished() }
	if report.Generation == c.Metadata.Generation && !slices.ContainsFunc(report.Runs, earlier) {
		b.Sources = nil // no job of an earlier template needs them
	}
	for _, s := range t.Spec.Sources {
		isSame := func(x v1.Source) bool { return x.Key() == s.Key() }
		if s.Version = 0; !slices.ContainsFunc(b.Sources, isSame) { // each run gets the latest
			b.Sources = append(b.Sources, s)
		}
	}
	slices.SortFunc(b.Sources, func(x, y v1.Source) int { return cmp.Compare(x.Key().String(), y.Key().String()) })
	b.Shares, b.Images, b.LastImages = nil, nil, v1.PinnedIn(t, v1.AnnotationLastImages)
	for m := range t.Spec.AllMounts() {
		if m.Exclusive() {
			problem = "volume " + m.Volume + " is on a server and has a single writer, which needs the managers; allow many writers, or leave out node"
		} else if m.Share != nil {
			b.Shares = append(b.Shares, v1.VolumeShare{Volume: m.Volume, Share: *m.Share})
		}
	}
	if problem != "" {
		b.Shares = nil // a container that only reads the volume must not bring it for one that writes
	}
	for _, tag := range t.Spec.Tags() {
		if digest := v1.GivenDigest(t, tag); digest != "" {
			b.Images = b.Images.With(tag.Image, digest)
		}
	}
	return problem
}

// unknownFields lists what the release of a node does not know of a CronJob, or returns "".
func unknownFields(c *v1.CronJob, n *v1.Node) string {
	if n.Status.Version == "" {
		return ""
	}
	return strings.Join(v1.UnsupportedFields(c, v1.EffectiveRelease(n)), ", ")
}
