package site

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// kinds are those that pages show. Every role may read them, and none holds a secret's value.
var kinds = []*meta.Kind{v1.NodeKind, v1.ServiceKind, v1.TaskKind, v1.RevisionKind, v1.VIPKind, v1.EventKind, v1.VolumeKind, v1.VolumeOperationKind,
	v1.GitSourceKind, v1.BundleKind, v1.SetKind, v1.TrialKind, v1.JobKind, v1.CronJobKind, v1.IngressKind, v1.CertificateKind,
	v1.FloatingAddressKind, v1.NotificationKind}

const (
	// probeInterval is the time between probes, and probeTimeout how long one may take.
	probeInterval = 5 * time.Second
	probeTimeout  = 10 * time.Second
	// maxRetry is the longest pause between attempts to connect.
	maxRetry = 5 * time.Second
)

// session is one connection to a site.
type session struct {
	ctx     context.Context
	store   *client.Store
	queries chan meta.Key // for why
}

// errBehind ends a watch that has missed changes.
var errBehind = errors.New("the watch has fallen behind")

// follow keeps the state current until ctx ends.
func (s *Site) follow(ctx context.Context) {
	for pause := resource.RetryInterval; ; pause = min(2*pause, maxRetry) {
		began := time.Now()
		// A new program reads the contexts again, and so finds a new login and renews the certificate.
		var report strings.Builder
		p := &ctl.Program{Out: io.Discard, Err: io.Discard, Now: time.Now, Getenv: s.program.Getenv}
		p.GuardOutput()
		conn, err := p.Dial(s.Flags)
		if err == nil {
			err = s.watch(ctx, conn)
		}
		p.AwaitRenewal()
		p.Err = &report
		p.Finish(ctx, err)
		s.update(ctx, func() {
			s.session, s.state.Stale = nil, strings.TrimSpace(strings.TrimPrefix(report.String(), "warrenctl: "))
			s.state.Reachable = errors.Is(err, errBehind) || errors.Is(err, store.ErrCompacted)
		})
		if time.Since(began) > 2*maxRetry {
			pause = resource.RetryInterval
		}
		if ctl.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// watch lists and watches the cluster, and returns why it cannot go on.
func (s *Site) watch(ctx context.Context, conn *client.Store) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	first, err := probe(ctx, conn)
	if err != nil {
		return err
	}
	view := conn.Only(ctl.Collect(kinds, resource.NameOfKind)...)
	objects, revision, err := view.List(ctx)
	if err != nil {
		return err
	}
	snapshot, x := control.NewSnapshot(v1.Kinds, objects, revision), &session{ctx, conn, make(chan meta.Key, MaxQueries)}
	s.update(ctx, func() {
		s.session, s.state.Snapshot = x, snapshot
		first.store(&s.state)
		clear(s.answers)
		clear(s.meters)
	})
	running.Go(func() { s.ask(x) })
	running.Go(func() { cancel(s.keepProbing(x)) })
	for b := range view.Watch(ctx, revision) {
		if b.Err != nil {
			return b.Err
		}
		snapshot = snapshot.With(b)
		s.update(ctx, func() { s.state.Snapshot = snapshot })
	}
	return context.Cause(ctx)
}

// probeResult is the answer of a node to a probe.
type probeResult struct {
	user  client.Identity
	info  client.Info
	stale string
}

func (r probeResult) store(s *State) {
	if s.User, s.Info, s.Stale, s.Reachable = r.user, r.info, r.stale, true; r.stale == "" {
		s.Seen = time.Now().Round(0) // without the monotonic clock, which stops while a laptop sleeps
	}
}

// probe finds out what no watch tells: the watch of a node that hangs or has lost its majority is as quiet as that of an idle cluster.
func probe(ctx context.Context, conn *client.Store) (r probeResult, err error) {
	timed, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var errs [3]error
	var calls sync.WaitGroup
	calls.Go(func() { r.user, errs[0] = conn.Membership.Whoami(timed) })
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

// keepProbing returns when a probe fails, because only a new connection has the user's latest login. It also returns if the watch does not
// move although the cluster does, as when one manager serves the watch and is cut off, and another answers the probes.
func (s *Site) keepProbing(x *session) error {
	var watched, announced store.Revision // at the previous probe
	for ctl.Sleep(x.ctx, probeInterval) == nil {
		r, err := probe(x.ctx, x.store)
		if err != nil {
			return err
		}
		stuck := false
		s.update(x.ctx, func() {
			now := s.state.Snapshot.Revision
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
