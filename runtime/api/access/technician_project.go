package access

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// covers reports whether a workload is in the set or the Compose project to which the caller is limited, if any.
func (c Caller) covers(o meta.Object) bool {
	return c.Project == "" || projects.IsInAny(o, v1.SplitProjects(c.Project))
}

// outsideProject names the set of the workload, if any, since that of a repository or a bundle has a prefix.
func (c Caller) outsideProject(what string, workload meta.Object) error {
	if workload != nil && workload.Meta().Labels[v1.SetLabel] != "" {
		what += ", which belongs to " + workload.Meta().Labels[v1.SetLabel]
	}
	return fmt.Errorf("%w: %s is limited to the project %s, and cannot %s", store.ErrForbidden, c.Name, c.Project, what)
}

// CheckLogs denies the caller of ctx the logs of a task, service or job outside its project. What is gone has none.
func (a *Authorizer) CheckLogs(ctx context.Context, of meta.Key) error {
	c := CallerOf(ctx)
	if c.Project == "" || c.Role.IsLimited() { // who has a Confinement
		return nil
	}
	o, err := store.Find(ctx, a.Store, of)
	if task, ok := o.(*v1.Task); ok {
		o, err = store.Find(ctx, a.Store, v1.WorkloadOf(task))
	}
	if job, ok := o.(*v1.Job); ok && job.Metadata.Owner.Kind == v1.CronJobKind.Name {
		o, err = store.Find(ctx, a.Store, meta.Key{Kind: v1.CronJobKind.Name, Name: job.Metadata.Owner.Name})
	}
	if err != nil || o != nil && c.covers(o) {
		return err
	}
	return c.outsideProject("read the logs of "+of.Name, o)
}
