package client

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/policy/projects"
)

// Membership admits nodes and users, and is what managers do for other nodes.
type Membership struct {
	conn *Conn
	api  rpc.MembershipClient
}

// WithNode returns a context for calls to another node than the one that receives them, which passes them on.
// It replaces a node that ctx names already.
func WithNode(ctx context.Context, node string) context.Context {
	md, _ := metadata.FromOutgoingContext(ctx)
	md = metadata.Join(md) // never nil
	md.Set(rpc.NodeHeader, node)
	return metadata.NewOutgoingContext(ctx, md)
}

// CreateToken creates a token with which machines join or people log in.
func (m Membership) CreateToken(ctx context.Context, w rpc.TokenParams) (rpc.IssuedToken, error) {
	r, err := m.api.CreateToken(ctx, rpc.FromTokenParams(w))
	if err != nil {
		return rpc.IssuedToken{}, err
	}
	return r.Issued(), nil
}

// Join makes this machine a node.
func (m Membership) Join(ctx context.Context, j rpc.JoinParams) (rpc.JoinResult, error) {
	r, err := m.api.Join(ctx, rpc.FromJoinParams(j))
	if err != nil {
		return rpc.JoinResult{}, err
	}
	return r.Result(), nil
}

// Login makes the caller a user.
func (m Membership) Login(ctx context.Context, l rpc.LoginParams) (rpc.LoginResult, error) {
	login := m.api.Login
	if l.Browser {
		login = rpc.NewSignOnClient(m.conn).BrowserLogin
	}
	r, err := login(ctx, rpc.FromLoginParams(l))
	if err != nil {
		return rpc.LoginResult{}, err
	}
	return r.Result(), nil
}

// Whoami returns what the cluster knows of the caller.
func (m Membership) Whoami(ctx context.Context) (rpc.Identity, error) {
	r, err := m.api.Whoami(ctx, &rpc.WhoamiRequest{})
	if err != nil {
		return rpc.Identity{}, err
	}
	return r.Identity(), nil
}

// Projects returns the projects to which the caller is limited as a viewer or an operator, or nil.
func (m Membership) Projects(ctx context.Context) ([]string, error) {
	var trailer metadata.MD
	if _, err := m.api.Whoami(ctx, &rpc.WhoamiRequest{}, grpc.Trailer(&trailer)); err != nil {
		return nil, err
	}
	return v1.SplitProjects(strings.Join(trailer.Get(projects.Trailer), ",")), nil
}

// Renew returns a new certificate for the key of the node or the user.
func (m Membership) Renew(ctx context.Context, csr []byte) (rpc.RenewResult, error) {
	r, err := m.api.Renew(ctx, &rpc.RenewRequest{Csr: csr})
	return rpc.RenewResult{Certificate: r.GetCertificate(), Role: r.GetRole(), Authority: r.GetAuthority()}, err
}

// AddMember makes this node a member of the store, or reports that it has moved.
func (m Membership) AddMember(ctx context.Context, w rpc.AddMemberParams) (rpc.AddMemberResult, error) {
	r, err := m.api.Place(ctx, &rpc.PlaceRequest{Address: w.Address, Replace: w.Replace, Moved: w.Moved})
	return rpc.AddMemberResult{ID: r.GetId(), Peers: r.GetPeers()}, err
}

// Yield tells a manager to give up its store for a newer one, which the manager at an address keeps.
func (m Membership) Yield(ctx context.Context, to string, newer rpc.StoreID) error {
	_, err := m.api.Yield(ctx, &rpc.YieldRequest{Address: to, Store: newer.ID, Revision: newer.Revision})
	return err
}

// RelayHeartbeats passes heartbeats on to the leader: by node, the revision of VIPs that it has applied. It fails if the manager does not lead.
func (m Membership) RelayHeartbeats(ctx context.Context, applied map[string]int64) error {
	_, err := m.api.Relay(ctx, rpc.ToRelay(applied))
	return err
}

// Managers returns the status of the managers, as the one that is asked knows it. If certain, a majority confirms who they are.
func (m Membership) Managers(ctx context.Context, certain bool) ([]rpc.MemberStatus, error) {
	all, _, err := m.ManagersAndStore(ctx, certain)
	return all, err
}

// ManagersAndStore returns the same, and the store that they keep.
func (m Membership) ManagersAndStore(ctx context.Context, certain bool) ([]rpc.MemberStatus, rpc.StoreID, error) {
	r, err := m.api.Managers(ctx, &rpc.ManagersRequest{Certain: certain})
	return r.Statuses(), rpc.StoreID{ID: r.GetStore(), Revision: r.GetRevision()}, err
}

// Unlock brings an unlock key to a manager, and returns the result of each manager.
func (m Membership) Unlock(ctx context.Context, key rpc.UnlockParams) ([]rpc.UnlockResult, error) {
	r, err := m.api.Unlock(ctx, &rpc.UnlockRequest{Key: key.Text, Passed: key.Passed, Next: key.Next, OnDisk: key.OnDisk})
	return r.Results(), err
}

// Lock returns whether managers start locked, after changing it as w says, unless that is nil.
func (m Membership) Lock(ctx context.Context, w *rpc.LockParams) (rpc.LockStatus, error) {
	r, err := m.api.Lock(ctx, rpc.ToLockRequest(w))
	return r.Status(), err
}

// Heartbeats are what a node sends with its heartbeats, and how often.
type Heartbeats struct {
	Interval  time.Duration        // between two heartbeats
	Intervals <-chan time.Duration // new values of Interval
	Applied   int64                // the revision of VIPs that the node has applied
	Revisions <-chan int64         // new values of Applied, which are sent at once if a task may wait for them
}

// Heartbeat sends heartbeats until one is not answered within two intervals. It calls answered for each answer, with the addresses of the managers
// when they have changed. It returns why it ended: ErrNoAnswer if the connection is open, but nothing comes back. Changes are kept in s for the next
// call.
func (m Membership) Heartbeat(ctx context.Context, s *Heartbeats, answered func(managers []string)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := m.api.Heartbeat(ctx)
	if err != nil {
		return m.conn.explain(ctx, err)
	}
	type answer struct {
		*rpc.HeartbeatResponse
		err error
	}
	answers := make(chan answer)
	go func() {
		for a := (answer{}); a.err == nil; {
			a.HeartbeatResponse, a.err = stream.Recv()
			if !chans.Send(ctx, answers, a) {
				return
			}
		}
	}()
	silence := time.NewTimer(2 * s.Interval)
	defer silence.Stop()
	next := time.NewTicker(s.Interval)
	defer next.Stop()
	var reported int64
	send := func() {
		reported = s.Applied
		_ = stream.Send(&rpc.HeartbeatRequest{Applied: s.Applied}) // the answer has the error, too
	}
	sendEarly := func() {
		if s.Applied != reported && !m.conn.unhurried.Load() {
			next.Reset(s.Interval)
			send()
		}
	}
	for send(); ; {
		select {
		case a := <-answers:
			if a.err != nil {
				return m.conn.explain(ctx, a.err)
			}
			silence.Reset(2 * s.Interval)
			answered(a.GetManagers())
		case s.Interval = <-s.Intervals:
			next.Reset(s.Interval)
			silence.Reset(2 * s.Interval)
		case s.Applied = <-s.Revisions:
			sendEarly()
		case <-m.conn.hurry:
			sendEarly()
		case <-next.C:
			send()
		case <-silence.C:
			return fmt.Errorf("warren at %s: %w", m.conn.target, ErrNoAnswer)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// ServeTunnel lets the manager call this node: it calls serve with a listener for one connection, and ends with it.
func (m Membership) ServeTunnel(ctx context.Context, serve func(net.Listener) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := m.api.Reach(ctx)
	if err != nil {
		return err
	}
	p := rpc.NewStreamConn(m.conn.target, stream.Recv, stream.Send, cancel)
	defer p.Close()
	return serve(rpc.ListenStreamConn(p))
}
