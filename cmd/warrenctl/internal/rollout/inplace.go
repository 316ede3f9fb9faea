package rollout

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy"
)

// RunRequest asks services to stop, start or restart their tasks in place.
type RunRequest struct {
	Action   v1.RunAction
	Services []meta.Key
	// Grace, if not nil, takes the place of their grace period.
	Grace *meta.Duration
}

var runWords = map[v1.RunAction]string{v1.RunStop: "stopping", v1.RunStart: "starting", v1.RunRestart: "restarting"}

// Commit gives the services the request, all or none. A start leaves out those that have nothing to start.
func (r *RunRequest) Commit(p *ctl.Program, ctx context.Context, s *client.Store) error {
	life, err := resource.ReadLife(ctx, s)
	if err != nil {
		return err
	}
	keys := r.Services
	if r.Action == v1.RunStart {
		keys = life.Startable(keys)
	}
	if why := life.WhyNoRequests(keys); why != "" {
		return ctl.WithHint(fmt.Errorf("nothing changed: %s", why),
			"until it is upgraded, warrenctl restart replaces tasks, and warrenctl scale ends them")
	}
	return resource.Modify(p, ctx, s, keys, func(o meta.Object) (string, error) {
		svc := o.(*v1.Service)
		hurries := r.Grace != nil && v1.HasOpenRunRequest(svc)
		if isDone := r.Action == v1.RunStop && v1.IsStopped(svc) && !hurries; !isDone {
			v1.RequestRun(svc, r.Action, r.Grace)
		}
		return runWords[r.Action], nil
	})
}

// Wait waits until the request has had its effect.
func (r *RunRequest) Wait(p *ctl.Program, ctx context.Context, s *client.Store, most ctl.Timeout) error {
	w := newRolloutWaiter(p, r.Services, nil)
	for _, key := range r.Services {
		w.ExpectRunRequest(key)
	}
	if err := w.Run(ctx, WatchServices(s), most); err != nil {
		return err
	}
	for _, key := range r.Services { // the cluster does not wait for a node that is down
		tasks := w.TasksOf(key.Name)
		if i := slices.IndexFunc(tasks, lacksEffect); i >= 0 {
			t := tasks[i]
			return &ctl.ExitError{Code: ctl.CodeNegative, Hint: resource.WhyHint(t.Key()),
				Err: fmt.Errorf("%s is on node %s, which is down; it gets the request when that is back", t.Metadata.Name, t.Spec.Node)}
		}
	}
	return nil
}

func lacksEffect(t *v1.Task) bool {
	mayRun := policy.StopOf(t) != "" && !t.Status.Phase.Terminal()
	return t.Metadata.Deleted.IsZero() && (mayRun || v1.AwaitsAttempt(t))
}
