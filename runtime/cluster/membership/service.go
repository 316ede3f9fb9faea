package membership

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// Service is what managers do for each other, for workers, and for people who log in.
type Service struct {
	*Member
	Secrets    *Secrets
	Admission  *Admission
	Autolock   *Autolock
	Heartbeats *Heartbeats
	Conns      *Connections
	// Store is the cluster without admission.
	Store *store.Deferred

	takeover sync.Mutex
}

// NewService returns the service of a node whose store is not open yet.
func NewService(m *Member, secrets *Secrets) *Service {
	s := &Service{Member: m, Secrets: secrets, Autolock: &Autolock{Secrets: secrets}, Conns: newConnections(m), Store: store.NewDeferred("warren is starting")}
	s.Admission = &Admission{Secrets: secrets, store: s.Store, audited: store.NewDeferred("warren is starting")}
	s.Heartbeats = newHeartbeats(s.Conns)
	s.Conns.Nodes.Store, s.Conns.Nodes.IsManager = s.Store, s.IsManager
	s.Conns.Nodes.AskRelease, m.admit = s.Conns.askRelease, s.Conns.admitMember
	return s
}

// API returns the parts that implement server.Membership together.
func (s *Service) API() server.Membership {
	return struct {
		*Service
		*Admission
		*Autolock
		*Heartbeats
		*Connections
	}{s, s.Admission, s.Autolock, s.Heartbeats, s.Conns}
}

// FollowNodes follows the keys of all nodes, and closes the connections of those that were removed.
func (s *Service) FollowNodes(ctx context.Context, api *server.Server) {
	s.Conns.Nodes.OnRemoved = func(node, key string) {
		closed := api.CloseConns(node, func(c *x509.Certificate) bool { return key != "" && pki.KeyFingerprint(c) == key })
		s.Log.Info("node removed or joined again; closed its connections", "node", node, "connections", closed)
	}
	s.Conns.Nodes.OnMachineChanged = func(node string) { api.CloseConns(node, func(*x509.Certificate) bool { return false }) }
	s.Conns.Nodes.Follow(ctx)
}

// SetStore lets calls through to the store. The recorder records changes.
func (s *Service) SetStore(cluster store.Store, recorder why.Recorder) {
	s.Store.Open(cluster)
	s.Admission.audited.Open(recorder.Wrap(cluster))
}

// leaderTimeout is how long a manager may be without a leader before others turn to another one. An election takes less.
const leaderTimeout = 5 * time.Second

// Addresses implements server.Membership.
func (s *Service) Addresses() ([]string, error) {
	if m := s.Etcd.Load(); m != nil {
		if err := m.CheckDisk(); err != nil {
			return nil, err
		}
		// The only manager goes on taking heartbeats while its disk stalls, so that it knows afterwards who is alive.
		if age := m.Leadership.LeaderlessFor(); age > leaderTimeout && m.CheckStalled() == nil {
			return nil, fmt.Errorf("%w: manager %s has not heard from a leader for %s", store.ErrUnavailable, s.Name, age.Round(time.Second))
		}
	}
	return s.managerAddresses(), nil
}

// AddMember implements server.Membership.
func (s *Service) AddMember(ctx context.Context, name string, p rpc.AddMemberParams) (rpc.AddMemberResult, error) {
	var none rpc.AddMemberResult
	m, err := s.etcd()
	if err != nil {
		return none, err
	}
	if s.IsRehearsal() { // not as a refusal, which the caller would take for its removal
		return none, fmt.Errorf("%w: %w", store.ErrUnavailable, ErrRehearsal)
	}
	o, err := m.Store().Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: name})
	switch {
	case errors.Is(err, store.ErrNotFound):
		return none, fmt.Errorf("%w: node %s was removed from the cluster", store.ErrForbidden, name)
	case err != nil:
		return none, err
	case o.(*v1.Node).Spec.Role == v1.RoleWorker:
		return none, fmt.Errorf("%w: node %s is being demoted to a worker", store.ErrForbidden, name)
	case p.Moved:
		return none, m.Members.UpdateAddress(ctx, name, p.Address)
	}
	if p.Replace {
		if err := replaceMember(ctx, m, name, p.Address); err != nil {
			return none, err
		}
	}
	if err := s.SaveAddress(); err != nil { // with other managers, this one cannot start without it
		return none, err
	}
	err = updateNode(ctx, m.Store(), name, func(n *v1.NodeStatus) { // before it does so itself: a backup of that moment has to lead to it
		n.Role, n.Address = v1.RoleManager, p.Address
	})
	if err != nil {
		return none, err
	}
	j, err := m.Members.Add(ctx, name, p.Address)
	s.SaveManagers() // a standby may take over before the next heartbeat
	return rpc.AddMemberResult{ID: j.ID, Peers: j.Peers}, err
}

// replaceMember removes a member that has lost its data, unless it runs on another machine.
func replaceMember(ctx context.Context, m *etcd.Server, name, address string) error {
	all, err := m.Members.List(ctx)
	if err != nil {
		return err
	}
	for _, x := range all {
		if x.Name == name && x.Reachable && addressOf(x) != address {
			return duplicateAt(name, addressOf(x))
		}
	}
	if err := m.Members.Remove(ctx, name); err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	return nil
}

// Managers implements server.Membership.
func (s *Service) Managers(ctx context.Context, certain bool) ([]rpc.MemberStatus, rpc.StoreID, error) {
	m, err := s.etcd()
	if err != nil {
		return nil, rpc.StoreID{}, err
	}
	if certain { // who has read from a majority knows what it knew before
		if _, err := m.Store().Get(ctx, clusterKey); err != nil {
			return nil, rpc.StoreID{}, err
		}
	}
	all, err := m.Members.List(ctx)
	if err != nil {
		return nil, rpc.StoreID{}, err
	}
	var out []rpc.MemberStatus
	for _, x := range all {
		status := rpc.MemberStatus{Name: x.Name, Leader: x.Leader, Voter: !x.Learner, Reachable: x.Reachable}
		status.Detail = x.Fault
		if s.HasPeers() {
			status.Address = addressOf(x)
		}
		if x.Name == s.Name {
			status.Detail = s.detail(m.Health())
		}
		out = append(out, status)
	}
	slices.SortFunc(out, func(a, b rpc.MemberStatus) int { return strings.Compare(a.Name, b.Name) })
	return out, storeID(m), nil
}

// detail says what is wrong with this manager.
func (s *Service) detail(h etcd.Health) string {
	switch {
	case s.Secrets.Locked():
		return strings.Join(append(h.Warnings, pki.ErrLocked.Error()), "; ")
	case h.Err != nil:
		return h.Err.Error()
	}
	return strings.Join(h.Warnings, "; ")
}
