package rollout

import (
	"context"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/rollouts"
)

// Await waits until the services of a plan that was committed are up to date.
func Await(p *ctl.Program, ctx context.Context, s *client.Store, plan manifest.Plan, most ctl.Timeout, proven bool) error {
	w, err := WaiterFor(p, ctx, s, plan)
	if err != nil {
		return err
	}
	for _, step := range plan.Steps {
		if from, ok := step.From.(*v1.Service); ok && manifest.ReplacesTasks(from, step.To.(*v1.Service)) {
			w.ExpectRestart(from, step.To.(*v1.Service))
		}
	}
	defer WarnCachedImages(p, ctx, s, w.Keys)
	return w.Proving(proven).Run(ctx, WatchServices(s), most)
}

// Undo changes a service back to its last good revision, as rollout undo does, and returns that revision and what the user has to know
// about its Secrets and Configs.
func Undo(ctx context.Context, s *client.Store, svc *v1.Service) (r *v1.Revision, note string, err error) {
	all, err := revisionsForUndo(ctx, s, svc.Metadata.Name)
	if err != nil {
		return nil, "", err
	}
	r, err = manifest.UndoTarget(svc, all, 0)
	if err != nil {
		return nil, "", undoError(svc, err)
	}
	note, err = manifest.RestoreRevision(svc, r, false, rollouts.LookUpIn(ctx, s, v1.ConfigKind.Name, v1.SecretKind.Name, v1.ContentRevisionKind.Name))
	return r, note, undoError(svc, err)
}
