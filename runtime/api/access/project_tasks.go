package access

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// findTask sets c.task to the task of a container, if that exists. The IDs of logs are no names of containers.
func (c *Confinement) findTask(container string) error {
	if c.first != nil || strings.ContainsAny(container, "/@") {
		return nil
	}
	o, err := store.Find(c.ctx, c.access.Store, meta.Key{Kind: v1.TaskKind.Name, Name: v1.TaskOf(container)})
	c.task, _ = o.(*v1.Task)
	return err
}

func (c *Confinement) ownTask(container string) error {
	if err := c.findTask(container); err != nil || c.task != nil && c.scope.Owns(c.task) {
		return err
	}
	return c.notOwn("task", container)
}

func (c *Confinement) enter(container string) error {
	if err := c.ownTask(container); err != nil {
		return err
	}
	return c.scope.CheckEnter(c.task)
}

func (c *Confinement) exec(r *rpc.ExecRequest) error           { return c.enter(r.GetStart().GetTask()) }
func (c *Confinement) forward(r *rpc.ForwardRequest) error     { return c.enter(r.GetStart().GetTask()) }
func (c *Confinement) readFiles(r *rpc.ReadFilesRequest) error { return c.enter(r.GetTask()) }
func (c *Confinement) refusals(r *rpc.RefusalsRequest) error   { return c.ownTask(r.GetTask()) }

func (c *Confinement) writeFiles(r *rpc.WriteFilesRequest) error {
	return c.enter(r.GetStart().GetTask())
}

// readLog takes the name of a container, or NODE/NAME@... from a list.
func (c *Confinement) readLog(r *rpc.LogsRequest) error {
	if err := c.findTask(r.GetTask()); err != nil {
		return err
	}
	if c.task == nil && c.log == nil {
		name, _, _ := strings.Cut(path.Base(r.GetTask()), "@")
		found, err := c.machines.ListLogs(c.ctx, &rpc.LogQuery{Of: &rpc.Key{Kind: v1.TaskKind.Name, Name: v1.TaskOf(name)}})
		if err != nil {
			return err
		}
		for _, l := range found.GetLogs() { // the last one is the newest
			if c.ownsLog(l) && (l.GetId() == r.GetTask() || l.GetName() == r.GetTask()) {
				c.log = l
			}
		}
	}
	switch {
	case c.task != nil && c.scope.Owns(c.task):
		return nil
	case c.log != nil && c.ownsLog(c.log):
		if c.first == nil {
			r.Task = c.log.GetId() // another project may have had a task of that name, too
		}
		return nil
	case c.first != nil:
		return c.notOwn("task", r.GetTask())
	}
	return fmt.Errorf("the log of %.200q in %s: %w", r.GetTask(), c.scope.Describe(), store.ErrNotFound)
}

func (c *Confinement) ownsLog(l *rpc.TaskLog) bool { return c.scope.OwnsName(l.GetWorkload().Meta()) }

// findLogs refuses a revision of another's service, since the error would tell which revisions that has.
func (c *Confinement) findLogs(q *rpc.LogQuery) error {
	service := meta.Key{Kind: v1.ServiceKind.Name, Name: q.GetOf().GetName()}
	if q.GetRevision() != "" && !c.scope.OwnsName(service) {
		return fmt.Errorf("%s: %w", service, store.ErrNotFound)
	}
	return nil
}

func (c *Confinement) ownLogs(r *rpc.ListLogsResponse) {
	r.Logs = slices.DeleteFunc(r.Logs, func(l *rpc.TaskLog) bool { return !c.ownsLog(l) })
	c.scrub(r.Gaps)
}

func (c *Confinement) ownLines(r *rpc.LastLinesResponse) {
	if r.GetLog() != nil && !c.ownsLog(r.GetLog()) {
		r.Log, r.Lines = nil, nil
	}
	c.scrub(r.Gaps)
}

func (c *Confinement) scrub(lines []string) {
	for i, line := range lines {
		lines[i] = c.scope.Scrub(line)
	}
}

// why refuses nodes, whose answers are about the tasks and the data of everybody.
func (c *Confinement) why(r *rpc.WhyRequest) error {
	key := r.GetKey().Meta()
	if !projects.IsShownInFull(key.Kind) {
		return c.notOwn("object", strings.ToLower(key.String()))
	}
	o, err := store.Find(c.ctx, c.access.Store, key)
	if err != nil {
		return err
	}
	past := meta.New[v1.Event]("") // what is gone is explained by its events
	if past.Spec.About = key; c.scope.Owns(o) || o == nil && c.scope.Owns(past) {
		return nil
	}
	return fmt.Errorf("%s: %w", key, store.ErrNotFound)
}

// ownReasons leaves out the log of a dependency that belongs to others.
func (c *Confinement) ownReasons(r *rpc.WhyResponse) {
	r.Lines = slices.DeleteFunc(r.Lines, func(line string) bool {
		who, _, quotes := strings.Cut(strings.TrimSpace(line), " wrote: ")
		workload := c.scope.WorkloadOfTask(v1.TaskOf(who[strings.LastIndexAny(who, " /")+1:]))
		return quotes && workload != meta.Key{} && !c.scope.OwnsKey(workload)
	})
	for i, line := range r.Lines {
		r.Lines[i] = adviceForAdmins().ReplaceAllString(line, "try: ask an administrator to run $1")
	}
	c.scrub(r.Lines)
}

// adviceForAdmins matches the commands in an answer of why that a limited user may not run.
var adviceForAdmins = meta.Pattern(`^try: (warrenctl (?:why (?:node|cluster)|\w+ (?:backuptarget|backupseries|logtarget)|` +
	`edit cluster|node|cluster|backup)\b)`)

func (c *Confinement) ownUsage(r *rpc.UsageResponse) {
	r.Peers = nil
	r.Tasks = slices.DeleteFunc(r.Tasks, func(t *rpc.TaskUsage) bool {
		// The name alone can mislead: a global service shop on the node web has the task shop-web-7.
		service := meta.Key{Kind: v1.ServiceKind.Name, Name: t.GetService()}
		isOthers := c.scope.Get(service) != nil && !c.scope.OwnsKey(service)
		return isOthers || !c.scope.OwnsKey(c.scope.WorkloadOfTask(v1.TaskOf(t.GetName())))
	})
}

// ownHistory goes by the UID, since a deleted service or job may have left its name to another project. Like ownUsage, it
// leaves the totals of the machine.
func (c *Confinement) ownHistory(r *rpc.HistoryResponse) {
	r.Series = slices.DeleteFunc(r.Series, func(s *rpc.HistorySeries) bool {
		o := c.scope.Get(s.GetOf().Meta())
		return s.GetOf().GetKind() != v1.NodeKind.Name && !(c.scope.Owns(o) && o.Meta().UID == s.GetUid())
	})
}
