package server

import (
	"context"
	"net/http"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// addRolloutRoutes adds what a pipeline does to a service besides changing it.
func (s jsonReads) addRolloutRoutes(reads, all *http.ServeMux) {
	restart := s.writing((*writeRequest).restart, append([]string{"retry"}, waitParams...)...)
	route(all, "/v1/services/{name}/restart", byMethod{http.MethodPost: restart}.serve)
	route(all, "/v1/services/{name}/pull", byMethod{http.MethodPost: s.writing((*writeRequest).pull, waitParams...)}.serve)
	route(reads, "/v1/services/{name}/rollout", s.rollout)
}

// restart replaces the tasks of a service as warrenctl restart does or, with retry, as rollout restart does.
func (x *writeRequest) restart(ctx context.Context) error {
	retry, err := parseSwitch(x.r.URL.Query(), "retry")
	if err != nil {
		return err
	}
	key := serviceInPath(x.r)
	w, out := x.newWaiter(ctx, x.to.Store, x.wait, key), rolloutJSON{}
	err = x.restartAll(ctx, []meta.Key{key}, w, &out, func(svc *v1.Service) {
		if retry {
			rollouts.RestartSpec(svc, time.Now())
			return
		}
		note := rollouts.Restart(svc, time.Now())
		if out.Notes = nil; note != "" {
			out.Notes = []string{note + "; to try the rejected one again, add retry=true"}
		}
	})
	if err != nil {
		return err
	}
	return x.answerRollout(ctx, w, out)
}

// pull restarts a service if one of its tags has moved, as warrenctl apply --pull does with an unchanged manifest.
func (x *writeRequest) pull(ctx context.Context) error {
	key := serviceInPath(x.r)
	svc, err := x.to.Get(ctx, key)
	if err != nil {
		return err
	}
	tags, _, err := x.pullTags(ctx, []meta.Object{svc}, true)
	if err != nil {
		return err
	}
	if svc, err = x.to.Get(ctx, key); err != nil { // the pull may have taken long
		return err
	}
	w, out := x.newWaiter(ctx, x.to.Store, x.wait, key), rolloutJSON{}
	unchanged := manifest.Plan{Steps: []manifest.Step{{Key: key, Action: manifest.Unchanged, From: svc, To: svc}}}
	if err := x.followTags(ctx, tags, unchanged, w, &out); err != nil {
		return err
	}
	return x.answerRollout(ctx, w, out)
}

// followTags restarts the services of a plan whose tags have moved.
func (x *writeRequest) followTags(ctx context.Context, tags *rollouts.Tags, plan manifest.Plan, w *waiter, out *rolloutJSON) error {
	var outdated []meta.Key
	for _, step := range plan.Steps {
		if _, needsRestart := tags.Behind(step); needsRestart {
			outdated = append(outdated, step.Key)
		}
	}
	out.Resolved = tags.Resolved
	return x.restartAll(ctx, outdated, w, out, func(svc *v1.Service) {
		rollouts.RestartSpec(svc, time.Now())
	})
}

// restartAll changes services in one commit, and tells the waiter and the answer.
func (x *writeRequest) restartAll(ctx context.Context, keys []meta.Key, w *waiter, out *rolloutJSON, restart func(*v1.Service)) error {
	if len(keys) == 0 {
		return nil
	}
	before, ops, anyRevision := make([]*v1.Service, len(keys)), make([]store.Op, len(keys)), make([]store.Op, len(keys))
	for try := 0; ; try++ {
		for i, key := range keys {
			stored, err := x.to.Get(ctx, key)
			if err != nil {
				return err
			}
			before[i] = stored.(*v1.Service)
			svc := meta.CloneOf(before[i])
			restart(svc)
			ops[i], anyRevision[i] = store.UpdateOp(svc), store.Op{Key: key, Guard: store.Any}
		}
		_, err := x.to.Commit(ctx, ops...)
		if err == nil {
			break
		}
		if !store.RetryConflict(ctx, anyRevision, err, try) {
			return err
		}
	}
	for i, op := range ops {
		w.ExpectRestart(before[i], op.Object.(*v1.Service))
		out.Restarted = append(out.Restarted, op.Key.Name)
	}
	return nil
}

// answerRollout waits if the caller asks for that. Otherwise a restart has only been accepted.
func (x *writeRequest) answerRollout(ctx context.Context, w *waiter, out rolloutJSON) error {
	code := http.StatusOK
	switch {
	case x.to.dryRun:
	case x.wait.isWanted:
		if err := w.run(ctx, &out); err != nil {
			return err
		}
	case len(out.Restarted) > 0:
		code = http.StatusAccepted
	}
	writeJSON(x.w, code, out)
	return nil
}
