package site

import (
	"context"
	"errors"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// probeResult is the answer of a node to a probe.
type probeResult struct {
	user  rpc.Identity
	info  rpc.Info
	stale string
	// technicianOf is State.TechnicianOf.
	technicianOf []string
}

func (r probeResult) store(s *State) {
	s.TechnicianOf = r.technicianOf
	if s.User, s.Info, s.Stale, s.Reachable = r.user, r.info, r.stale, true; r.stale == "" {
		s.Seen = time.Now().Round(0) // without the monotonic clock, which stops while a laptop sleeps
	}
}

// probe finds out what no watch tells: the watch of a node that hangs is as quiet as that of an idle cluster, and so is
// that of a worker that is cut off.
func probe(ctx context.Context, conn *client.Store) (r probeResult, err error) {
	timed, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var errs [3]error
	var calls sync.WaitGroup
	calls.Go(func() {
		r.user, errs[0] = conn.Membership.Whoami(timed)
		r.technicianOf = technicianOf(timed, conn, r.user)
	})
	calls.Go(func() { r.info, errs[1] = conn.Info(timed) })
	_, errs[2] = conn.Get(store.WithStaleHandler(timed, func(is store.Stale) { r.stale = is.Reason.Error() }), resource.ClusterKey)
	calls.Wait()
	for _, err := range errs {
		switch {
		case err == nil, errors.Is(err, store.ErrNotFound), errors.Is(err, client.ErrNotServed):
		case ctl.TimedOut(ctx, timed, err):
			return r, ctl.NoAnswerFrom(conn.Target())
		default:
			return r, err
		}
	}
	return r, nil
}

// technicianOf reads the projects of a technician from their User, since Whoami lacks them.
func technicianOf(ctx context.Context, from store.Store, who rpc.Identity) []string {
	if v1.Role(who.Role) != v1.RoleTechnician {
		return nil
	}
	o, _ := from.Get(ctx, meta.Key{Kind: v1.UserKind.Name, Name: who.Name}) // without it, the preview of a restart refuses
	if user, ok := o.(*v1.User); ok {
		return v1.SplitProjects(user.Spec.Project)
	}
	return nil
}

// keepProbing returns when a probe fails, because only a new connection has the user's latest login. It also returns if the watch does not
// move although the cluster does, as when one manager serves the watch and is cut off, and another answers the probes.
func (s *Site) keepProbing(x *session, managers ctl.Endpoint) error {
	var watched, announced store.Revision // at the previous probe
	for ctl.Sleep(x.ctx, probeInterval) == nil {
		r, err := probe(x.ctx, x.store)
		if err != nil {
			return err
		}
		hasOthers := len(managers.Servers) > 1 || managers.Site != nil // a relay prefers managers with a quorum
		if r.stale != "" && hasOthers {
			s.update(x.ctx, func() { r.store(&s.state) })
			if err := checkCutOff(x.ctx, managers); err != nil {
				return err
			}
		}
		stuck := false
		s.update(x.ctx, func() {
			now := s.state.Snapshot.Revision
			if now < announced && r.stale == "" {
				r.stale = "changes arrive more slowly than the cluster makes them"
			}
			if stuck = now == watched && now < announced; !stuck {
				r.store(&s.state)
			}
			watched, announced = now, r.info.Revision
		})
		if stuck {
			return errBehind
		}
	}
	return nil
}

// checkCutOff returns a cutOffError if one of the managers belongs to a majority. A manager that does not still answers from its own
// copy, so the client does not fail over by itself.
func checkCutOff(ctx context.Context, managers ctl.Endpoint) error {
	ctx, found := context.WithCancelCause(ctx)
	defer found(nil)
	var probes sync.WaitGroup
	for _, address := range managers.Servers {
		probes.Go(func() {
			conn, err := client.Dial(address, managers.Options)
			if err != nil {
				return
			}
			defer conn.Close()
			if r, err := probe(ctx, conn); err == nil && r.stale == "" {
				found(cutOffError{address})
			}
		})
	}
	probes.Wait()
	return context.Cause(ctx)
}
