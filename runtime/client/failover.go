package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
)

// DialAny returns a store behind the managers of a cluster. Calls go to the first that answers, in the order of targets, and fail over when it is
// gone or says that it is unavailable. Writes fail over only if it is certain that nothing was done.
func DialAny(targets []string, o Options) (*Store, error) {
	if len(targets) == 1 {
		return Dial(targets[0], o)
	}
	s := &failover{}
	for _, t := range targets {
		m, err := Dial(t, o)
		if err != nil {
			_ = s.Close()
			return nil, err
		}
		s.members = append(s.members, m.Conn)
	}
	if len(s.members) == 0 {
		return nil, errors.New("no server was given")
	}
	c := &Conn{target: strings.Join(targets, ","), kinds: s.members[0].kinds, stale: o.Stale, alternatives: len(targets) - 1}
	return c.over(s), nil
}

// tryNextAfter is the wait for one manager before the next is tried in parallel. Managers on the same continent answer sooner.
const tryNextAfter = 300 * time.Millisecond

// failover carries calls over connections to several managers.
type failover struct {
	members []*Conn

	mu        sync.Mutex
	preferred int // index of the one to try first
}

// Close closes all connections.
func (s *failover) Close() error {
	var err error
	for _, m := range s.members {
		err = errors.Join(err, m.Close())
	}
	return err
}

// order returns the members that were not tried, the preferred one first.
func (s *failover) order(tried []int) (out []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := range s.members {
		if i := (s.preferred + n) % len(s.members); !slices.Contains(tried, i) {
			out = append(out, i)
		}
	}
	return out
}

// avoid prefers the next member from now on.
func (s *failover) avoid(i int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.preferred == i {
		s.preferred = (i + 1) % len(s.members)
	}
}

// pick returns a connected member that was not tried.
func (s *failover) pick(ctx context.Context, tried []int) (int, error) {
	order := s.order(tried)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		i  int
		ok bool
	}
	results := make(chan result, len(order))
	begun, failed := 0, 0
	begin := func() {
		if begun < len(order) {
			i := order[begun]
			begun++
			go func() { results <- result{i, connected(ctx, s.members[i].transport.(*grpc.ClientConn))} }()
		}
	}
	next := time.NewTicker(tryNextAfter)
	defer next.Stop()
	for begin(); failed < len(order); {
		select {
		case r := <-results:
			if r.ok {
				s.prefer(r.i)
				return r.i, nil
			}
			failed++
			begin()
		case <-next.C:
			begin()
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return 0, s.allUnreachable(ctx, order)
}

func (s *failover) prefer(i int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.preferred = i
}

// connected waits until a connection is ready, or has failed.
func connected(ctx context.Context, c *grpc.ClientConn) bool {
	c.Connect()
	for {
		switch state := c.GetState(); state {
		case connectivity.Ready:
			return true
		case connectivity.TransientFailure, connectivity.Shutdown:
			return false
		default:
			if state == connectivity.Idle {
				c.Connect()
			}
			if !c.WaitForStateChange(ctx, state) {
				return false
			}
		}
	}
}

// allUnreachable returns why each member cannot be reached.
func (s *failover) allUnreachable(ctx context.Context, order []int) error {
	var lines []string
	var causes []error
	for _, i := range order {
		m := s.members[i]
		_, err := m.Membership.api.Whoami(ctx, &rpc.WhoamiRequest{}) // fails at once, with the reason
		if err == nil {
			err = status.Error(codes.Unavailable, "it was unreachable a moment ago")
		}
		said := m.explain(ctx, err)
		lines, causes = append(lines, said.Error()), append(causes, said)
	}
	return &unreachable{text: strings.Join(lines, "\n"), cause: errors.Join(causes...)}
}

// canRetry reports whether a failed call may be repeated at another manager.
func canRetry(method string, err error, sent bool) bool {
	if errors.Is(err, ErrTooOld) {
		return true
	}
	if theirs, answered := rpc.FromStatus(err); answered {
		return errors.Is(theirs, store.ErrUnavailable) && !errors.Is(theirs, store.ErrUnknown)
	}
	return status.Code(err) == codes.Unavailable && (!sent || rpc.OnlyReads(method))
}

// Invoke implements grpc.ClientConnInterface.
func (s *failover) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	var tried []int
	var last error
	for len(tried) < len(s.members) {
		i, err := s.pick(ctx, tried)
		if err != nil {
			if last != nil {
				return last // says more than that the others are gone
			}
			return err
		}
		var to peer.Peer
		last = s.members[i].transport.Invoke(ctx, method, args, reply, append(slices.Clone(opts), grpc.Peer(&to))...)
		if last == nil || ctx.Err() != nil || !canRetry(method, last, to.Addr != nil) {
			return last
		}
		tried = append(tried, i)
		s.avoid(i)
	}
	return last
}

// NewStream implements grpc.ClientConnInterface.
func (s *failover) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	r := &retryStream{failover: s, ctx: ctx, desc: desc, method: method, opts: opts, retryable: rpc.OnlyReads(method)}
	return r, r.open()
}

// retryStream is a stream that starts again at another manager if nothing was received on it.
type retryStream struct {
	grpc.ClientStream
	failover *failover
	ctx      context.Context
	desc     *grpc.StreamDesc
	method   string
	opts     []grpc.CallOption

	retryable bool // a read, on which nothing was received yet
	at        int
	tried     []int
	sent      []any
}

func (r *retryStream) open() error {
	for {
		i, err := r.failover.pick(r.ctx, r.tried)
		if err != nil {
			return err
		}
		r.at, r.tried = i, append(r.tried, i)
		if r.ClientStream, err = r.failover.members[i].transport.NewStream(r.ctx, r.desc, r.method, r.opts...); err == nil {
			return nil
		}
		r.failover.avoid(i)
		if r.ctx.Err() != nil || !canRetry(r.method, err, false) || len(r.tried) == len(r.failover.members) {
			return err
		}
	}
}

// SendMsg implements grpc.ClientStream.
func (r *retryStream) SendMsg(m any) error {
	if r.retryable {
		r.sent = append(r.sent, m)
	}
	return r.ClientStream.SendMsg(m)
}

// RecvMsg implements grpc.ClientStream.
func (r *retryStream) RecvMsg(m any) error {
	for {
		err := r.ClientStream.RecvMsg(m)
		if err == nil {
			r.retryable, r.sent = false, nil
			return nil
		}
		if r.ctx.Err() != nil || !canRetry(r.method, err, true) && status.Code(err) != codes.Unavailable {
			return err
		}
		r.failover.avoid(r.at)
		if !r.retryable || !canRetry(r.method, err, true) || len(r.tried) == len(r.failover.members) || r.resend() != nil {
			return err
		}
	}
}

// resend repeats the requests at another manager.
func (r *retryStream) resend() error {
	if err := r.open(); err != nil {
		return err
	}
	for _, m := range r.sent {
		if err := r.ClientStream.SendMsg(m); err != nil {
			return fmt.Errorf("repeat the request: %w", err)
		}
	}
	return r.ClientStream.CloseSend()
}
