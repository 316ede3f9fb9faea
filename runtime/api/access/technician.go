package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// technician is the store as a viewer sees it, but masked, and with one write: the restart of services.
type technician struct{ person }

// ListRaw implements store.RawLister.
func (t technician) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, struct{ store.Store }{t}, kinds...) // by way of List, which masks
}

// Commit implements store.Store.
func (t technician) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	isOther := func(op store.Op) bool { return op.Verb != store.Put || op.Key.Kind != v1.ServiceKind.Name }
	if len(ops) == 0 || slices.ContainsFunc(ops, isOther) {
		return t.person.Commit(ctx, ops...) // which names the role that it takes
	}
	restarts := make([]store.Op, len(ops))
	for i, op := range ops {
		svc, err := t.restarted(ctx, op)
		if err != nil {
			return 0, err
		}
		restarts[i] = store.UpdateOp(svc)
	}
	return t.Store.Commit(ctx, restarts...)
}

// Preview implements store.Previewer, for a restart.
func (t technician) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	if o.Key().Kind != v1.ServiceKind.Name {
		return t.person.Preview(ctx, o) // which names the role that it takes
	}
	stored, err := store.Find(ctx, t.Store, o.Key())
	if err != nil {
		return nil, err
	}
	sets := func(name string) bool {
		value := o.Meta().Annotations[name]
		return value != "" && value != stored.Meta().Annotations[name]
	}
	if stored == nil || !slices.ContainsFunc(restartAnnotations, sets) { // as in a diff
		return t.person.Preview(ctx, o)
	}
	svc, err := t.restarted(ctx, store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	if err != nil {
		return nil, err
	}
	return masked(svc), nil
}

// restarted returns the stored service with the restart that op asks for. It takes no value from the caller: the time
// of an earlier restart, for one, would bring back an earlier image.
func (t technician) restarted(ctx context.Context, op store.Op) (*v1.Service, error) {
	stored, err := store.Find(ctx, t.Store, op.Key)
	switch {
	case err != nil:
		return nil, err
	case stored == nil:
		return nil, t.denied(action("write", op.Key))
	case op.Guard != store.Any && op.Guard != stored.Meta().Revision:
		return nil, &store.ConflictError{Key: op.Key, Want: op.Guard, Have: stored.Meta().Revision}
	case !onlyRestarts(masked(stored), op.Object):
		return nil, t.denied(action("write", op.Key))
	case !t.caller.covers(stored):
		err := t.caller.outsideProject("restart service/"+op.Key.Name, stored)
		t.onDenied(t.caller, err)
		return nil, err
	}
	svc := stored.Clone().(*v1.Service)
	if op.Object.Meta().Annotations[v1.AnnotationRunRequest] != svc.Metadata.Annotations[v1.AnnotationRunRequest] {
		return svc, t.restartInPlace(svc, v1.RunRequestOf(op.Object.(*v1.Service)))
	}
	newTemplate := op.Object.Meta().Annotations[v1.AnnotationRestartedAt] != svc.Metadata.Annotations[v1.AnnotationRestartedAt]
	if r := svc.Status.Rollout; r != nil && r.Phase == v1.RolledBack {
		if newTemplate {
			return nil, t.denied("to try the rejected revision of service/"+op.Key.Name+" again", v1.RoleOperator)
		}
		svc.Metadata.Annotate(v1.AnnotationRestartedTasks, fmt.Sprintf("%s %d", r.Name(), svc.Status.Count))
		return svc, nil
	}
	if !newTemplate {
		return nil, t.denied(action("write", op.Key))
	}
	if err := t.checkUndecided(ctx, svc); err != nil {
		return nil, err
	}
	svc.Metadata.Annotate(v1.AnnotationRestartedAt, time.Now().UTC().Format(time.RFC3339Nano))
	return svc, nil
}

// restartInPlace gives a service a request if that is a plain restart, and does not undo an operator's stop.
func (t technician) restartInPlace(svc *v1.Service, request v1.RunRequest) error {
	if request.Action != v1.RunRestart || request.GracePeriod != nil || v1.IsStopped(svc) {
		return t.denied("to stop or start service/"+svc.Metadata.Name+", or to shorten its grace period", v1.RoleOperator)
	}
	v1.RequestRun(svc, v1.RunRestart, nil)
	return nil
}

// checkUndecided denies a restart that would take the place of an operator's decision about a change.
func (t technician) checkUndecided(ctx context.Context, svc *v1.Service) error {
	what := "to restart service/" + svc.Metadata.Name
	if r := svc.Status.Rollout; r != nil && r.Phase == v1.RolloutPaused {
		return t.denied(what+" while its rollout is paused", v1.RoleOperator)
	}
	trials, _, err := store.ListOf[*v1.Trial](ctx, t.Store, v1.TrialKind.Name)
	if trial, _ := v1.TrialOf(trials, svc); trial != nil {
		return t.denied(what+" while it is on trial", v1.RoleOperator)
	}
	return err
}

var restartAnnotations = []string{v1.AnnotationRestartedAt, v1.AnnotationRestartedTasks, v1.AnnotationRunRequest}

// onlyRestarts reports whether a write leaves everything as it was seen, except for the annotations of restarts.
func onlyRestarts(seen, written meta.Object) bool {
	others := func(o meta.Object) map[string]string {
		all := maps.Clone(o.Meta().Annotations)
		maps.DeleteFunc(all, func(name, _ string) bool { return slices.Contains(restartAnnotations, name) })
		return all
	}
	sameLabels := maps.Equal(seen.Meta().Labels, written.Meta().Labels)
	return sameLabels && maps.Equal(others(seen), others(written)) && !meta.SpecChanged(seen, written)
}

// CheckImageContent denies a technician the files of images, which may contain passwords.
func (a *Authorizer) CheckImageContent(c Caller) error {
	if c.Role != v1.RoleTechnician {
		return nil
	}
	err := c.forbidden("the registry", "")
	a.OnDenied(c, err)
	return err
}
