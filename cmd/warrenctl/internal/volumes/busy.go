package volumes

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy"
)

// noteBusyTasks says in advance which tasks can make work on a volume wait, since that may take long.
func noteBusyTasks(p *ctl.Program, ctx context.Context, s *client.Store, volume string) {
	all, _, err := s.Only(v1.TaskKind.Name).List(ctx)
	if err != nil {
		return // it is only a note
	}
	for _, o := range resource.OfKind(v1.TaskKind, all) {
		t := o.(*v1.Task)
		if _, uses := t.Spec.Volumes()[volume]; !uses || t.Status.PID == 0 {
			continue
		}
		if policy.MustFinish(t) {
			p.Note("this waits until task/%s has ended; to stop it now: warrenctl delete task/%[1]s", t.Metadata.Name)
		} else if lock := t.Spec.UpdateLock; lock != nil {
			p.Note("this waits while task/%s holds its update lock, for %s at most", t.Metadata.Name, time.Duration(*lock.Timeout))
		}
	}
}
