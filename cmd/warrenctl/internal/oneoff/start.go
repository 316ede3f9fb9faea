package oneoff

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// Request is a job that another verb has put together.
type Request struct {
	Job *v1.Job
	// Parts are created with the job, and deleted with it if that is done by the client.
	Parts          []meta.Object
	Remove, Detach bool
	// Timeout limits the wait for the start.
	Timeout time.Duration
}

// Start creates a job, and attaches to it as run does. With Detach, it prints the name of the task once that has started.
func Start(p *ctl.Program, ctx context.Context, s *client.Store, r Request) error {
	if r.Remove {
		r.Job.Spec.TTLSecondsAfterFinished = new(int64(keptSeconds))
	}
	x := &session{p: p, job: r.Job, parts: ctl.Collect(r.Parts, meta.Object.Key), remove: r.Remove, detach: r.Detach, timeout: r.Timeout}
	return x.start(ctx, func() error { return r.create(ctx, s) })
}

// create refuses a job that would wait for something that does not exist, such as an external volume.
func (r Request) create(ctx context.Context, s *client.Store) error {
	if _, err := s.Get(ctx, r.Job.Key()); err == nil {
		ref := ctl.RefName(r.Job.Kind, r.Job.Metadata.Name)
		return ctl.WithHint(fmt.Errorf("%s already exists", ref), "another name, or warrenctl delete %s", ref)
	}
	if err := write.CheckRelease(ctx, s, r.Job); err != nil {
		return err
	}
	for _, key := range projects.References(r.Job) {
		if slices.ContainsFunc(r.Parts, func(o meta.Object) bool { return o.Key() == key }) {
			continue
		}
		if _, err := s.Get(ctx, key); err != nil {
			return ctl.ObjectError(key, err)
		}
	}
	_, err := s.Commit(ctx, append(ctl.Collect(r.Parts, store.CreateOp), store.CreateOp(r.Job))...)
	return resource.WithApplyHint(err)
}
