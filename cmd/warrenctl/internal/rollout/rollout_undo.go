package rollout

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/imagechoice"
	"warren.io/warren/runtime/store"
)

func rolloutUndo(p *ctl.Program, c *cli.Context) error {
	s, keys, err := rolloutSelection(p, c)
	if err != nil {
		return err
	}
	if len(keys) != 1 {
		return ctl.Usagef("undo updates of one service at a time")
	}
	undo := NewUndo(p, c, s)
	w := newRolloutWaiter(p, keys, undo.lookUp)
	err = resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
		svc, was := o.(*v1.Service), o.Clone().(*v1.Service)
		r, err := undo.Restore(svc)
		if err != nil {
			return "", err
		}
		w.ExpectChange(was, svc)
		return fmt.Sprintf("returns to revision %d", r.Spec.Number), nil
	})
	if err != nil {
		return err
	}
	if !c.Bool("wait") {
		return nil
	}
	return w.Proving(c.Bool("proven")).Run(c.Context, WatchServices(s), ctl.TimeoutOf(c))
}

// revisionsForUndo lists the revisions of a service, unless the user is a technician. With their values hidden they can
// look alike, and the server would take the undo for a restart.
func revisionsForUndo(ctx context.Context, s *client.Store, service string) ([]*v1.Revision, error) {
	me, err := s.Membership.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	if v1.Role(me.Role) == v1.RoleTechnician {
		return nil, fmt.Errorf("%w: to roll back service/%s requires the role %s, but %s has the role %s",
			store.ErrForbidden, service, v1.RoleOperator, me.Name, me.Role)
	}
	return listRevisions(ctx, s, service)
}

// CanUndo reports whether undo finds a revision to return to without --to. all are the revisions of the service, the newest first.
func CanUndo(s *v1.Service, all []*v1.Revision) bool {
	_, err := manifest.UndoTarget(s, all, 0)
	return err == nil
}

// undoError adds the exit code and the next step to the error of an undo.
func undoError(s *v1.Service, err error) error {
	const history = "warrenctl rollout history service/%s"
	switch {
	case errors.Is(err, manifest.ErrNothingToUndo):
		err = fmt.Errorf("%w; to take back a change outside the task template, such as in networks, apply the earlier file", err)
		return &ctl.ExitError{Err: err, Code: ctl.CodeNegative}
	case errors.Is(err, manifest.ErrNoGoodRevision):
		return ctl.WithHint(fmt.Errorf("%w; select one with --to", err), history, s.Metadata.Name)
	case errors.Is(err, manifest.ErrNoRevision):
		return ctl.WithHint(err, history, s.Metadata.Name)
	case errors.Is(err, imagechoice.ErrGone):
		return ctl.WithHint(err, "build or import that version again, and apply it")
	case errors.Is(err, manifest.ErrSourceNotKept):
		return ctl.WithHint(err, "apply its earlier content")
	}
	return err
}
