package reconciler

import (
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/fence"
)

// hashOf returns the hash for the tasks of a service. v1.TemplateHash includes internal, so each template has a twin.
// Of the two, the one that the service has had last stays, and a change of internal replaces no task.
func (s *references) hashOf(svc *v1.Service, all *history) string {
	own, running := s.exactHash(svc, all), svc.Status.Image.Template
	if own == running {
		return own
	}
	twin := s.twinHash(svc, all)
	i := slices.IndexFunc(all.all, func(r *v1.Revision) bool { return r.Spec.Hash == own || r.Spec.Hash == twin })
	isTwinLater := twin == running || i >= 0 && all.all[i].Spec.Hash == twin
	if isTwinLater {
		return twin
	}
	return own
}

// restoredHash is hashOf for a service that has the template of a revision, and its own internal.
func (s *references) restoredHash(svc *v1.Service, all *history, r *v1.Revision) string {
	if own := s.exactHash(svc, all); own == r.Spec.Hash || s.twinHash(svc, all) != r.Spec.Hash {
		return own
	}
	return r.Spec.Hash
}

func (s *references) twinHash(svc *v1.Service, all *history) string {
	return s.exactHash(fence.WithInternal(svc, !svc.Spec.Internal), all)
}

// whyFenceBars returns why the fence of a service rules out a rollback to a revision, or "".
func (h *history) whyFenceBars(tx *control.Tx, svc *v1.Service, to *v1.Revision) string {
	if now := h.of(h.wanted); now != nil && areTwins(now, to, svc) {
		return fmt.Sprintf("revision %d differs only by internal, which no rollback changes", to.Spec.Number)
	}
	f := fence.Around(svc, func(key meta.Key) meta.Object { return serviceOrCluster(tx, key) })
	if field := f.Loophole(&svc.Spec.TaskTemplate, &to.Spec.Template); field != "" {
		return fmt.Sprintf("its fence would not hold with the %s of revision %d", field, to.Spec.Number)
	}
	return ""
}

func serviceOrCluster(tx *control.Tx, key meta.Key) meta.Object {
	if key.Kind == v1.ClusterKind.Name {
		if cluster, ok := control.Get[v1.Cluster](tx, key.Name); ok {
			return cluster
		}
	} else if svc, ok := control.Get[v1.Service](tx, key.Name); ok {
		return svc
	}
	return nil
}

func areTwins(a, b *v1.Revision, svc *v1.Service) bool {
	isSameRest := restored(a, svc) == restored(b, svc) && slices.Equal(a.Spec.Sources, b.Spec.Sources)
	return isSameRest && a.Spec.Template.Internal != b.Spec.Template.Internal
}

// fenceNote completes the message of a failed update that the fence keeps from being rolled back.
func (u *update) fenceNote() string {
	if i := slices.IndexFunc(u.history.all, u.history.isWayBack); i >= 0 {
		if why := u.history.whyFenceBars(u.tx, u.svc, u.history.all[i]); why != "" {
			return "; it cannot be rolled back: " + why
		}
	}
	return ""
}
