package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
	"warren.io/warren/runtime/store/etcd"
)

// Member is this manager as a member of etcd. Without other managers it has no address, and nobody can join it.
type Member struct {
	Env
	// Config has the hooks of etcd. Open fills in the rest.
	Config etcd.Config
	// MoreManagers are the addresses of --managers.
	MoreManagers []string
	// Redirect says, at a worker, that people have to ask a manager.
	Redirect func() error
	// Refuse shows why this node cannot take part, and returns when the node stops.
	Refuse func(context.Context, error) error
	// StopTasks stops all tasks of this machine.
	StopTasks func(context.Context)
	// StopLeftTasks does the same before the host is open, and reports whether there were any.
	StopLeftTasks func(context.Context) (bool, error)
	// StopEverything also stops the addresses and the processes that serve them.
	StopEverything func(context.Context) error
	// OnReplaced is called once this machine has stood down for a successor. It may be nil.
	OnReplaced func(context.Context)
	// Etcd is nil until Open has started it.
	Etcd atomic.Pointer[etcd.Server]

	modes   modes
	admit   func(ctx context.Context, address string) error // see etcd.PeerConfig
	key     string                                          // the fingerprint of the key that other managers know
	trusted string                                          // the trust bundle that etcd has read at its start

	registered atomic.Bool // this process has found its Node
}

// readTimeout is how long a read waits for a majority before it asks whether there is a leader at all.
const readTimeout = 250 * time.Millisecond

// Open starts etcd: as it was left, as the first member of a cluster, or as one more. It returns the store as this node reads it, which answers
// from this member alone if there is no majority.
func (m *Member) Open(ctx context.Context) (store.Store, error) {
	if id := m.Identity(); id.IsReplaced() {
		return nil, m.stayDown(ctx)
	}
	if err := os.RemoveAll(m.etcdDir() + discarded); err != nil {
		return nil, err
	}
	if err := m.finishTakeover(); err != nil {
		return nil, err
	}
	if err := m.stopSupersededTasks(ctx); err != nil {
		return nil, err
	}
	c := m.Config
	m.modes.self = m.Name
	m.modes.listed, m.modes.onList = context.WithCancel(context.Background())
	c.Modes, c.Unasked = &m.modes, m.isUnasked()
	c.DataDir, c.Name, c.Kinds, c.Log, c.Skippable = m.etcdDir(), m.Name, v1.Kinds, m.Log.WithName("etcd"), []string{v1.EventKind.Name}
	if m.Identity().Listen != "" { // the flags may be others now
		if err := m.SaveAddress(); err != nil {
			return nil, err
		}
	}
	if m.HasPeers() {
		cert, key, err := pki.OpenPeerCert(m.KeysDir(), m.Name)
		if err != nil {
			return nil, err
		}
		m.key, m.trusted = key, pki.TrustBundleID(m.KeysDir())
		c.Peer = etcd.PeerConfig{Advertise: m.Advertise, Cert: cert.Cert, Key: cert.Key, CA: cert.CA, Admit: m.admit}
	}
	s, err := m.start(ctx, c)
	if err != nil {
		return nil, err
	}
	m.Etcd.Store(s)
	if !m.HasPeers() {
		return m.GuardRemovals(s.Store()), nil
	}
	stale := func(cause error) store.Stale {
		return store.Stale{Node: m.Name, Age: s.Leadership.LeaderlessFor(), Reason: cause}
	}
	return &store.Fallback{Store: m.GuardRemovals(s.Store()), Local: s.Local(), Stale: stale, CheckLeader: s.Leadership.CheckLeader, Patience: readTimeout}, nil
}

// start starts the member that is there, or adds one to the managers that this node knows. If its files are damaged and the others can go on
// without it, it fetches everything from them: nothing is lost.
func (m *Member) start(ctx context.Context, c etcd.Config) (*etcd.Server, error) {
	id := m.Identity()
	others := slices.Concat(id.Managers, id.Standbys)
	if etcd.Exists(c.DataDir) || id.Cluster == "" || len(others) == 0 {
		if err := m.checkDuplicate(ctx, id.Managers); err != nil {
			return nil, err
		}
		c.SoleMember = len(id.Managers)+len(m.MoreManagers) == 0
		s, err := etcd.Start(ctx, c)
		damaged := errors.Is(err, etcd.ErrCorrupt)
		switch {
		case err == nil:
			return s, nil
		case damaged && len(others) == 0:
			return nil, m.Refuse(ctx, fmt.Errorf("%w\ntry: warren stop, and %s", err, recoveryHint(ctx, c, id)))
		case damaged:
			m.Log.Error(err, "the store of this manager is damaged; fetching it from the others", "managers", others)
		case len(id.Managers) == 0 || !errors.Is(err, etcd.ErrJoinExpired):
			return nil, err
		}
	}
	added, err := m.addSelf(ctx, rpc.AddMemberParams{Replace: true}) // a member of this name has lost its data
	if errors.Is(err, store.ErrForbidden) {
		m.Log.Error(err, "this node is being demoted; continuing as a worker", "managers", id.Managers)
		return nil, m.becomeWorker()
	}
	if err != nil && len(id.Managers) == 0 {
		return nil, fmt.Errorf("this manager has no valid store, and waits for its standby to lead: %w\n"+
			"try: switch this machine off, then warrenctl cluster takeover; or warren stop and warren recover", err)
	}
	if err != nil {
		return nil, fmt.Errorf("join the managers %s: %w", strings.Join(id.Managers, ", "), err)
	}
	if len(id.Managers) <= 1 && etcd.Exists(c.DataDir) { // no majority vouches that the other store has everything
		if _, err := m.setStoreAside(); err != nil {
			return nil, err
		}
	}
	if err := discard(c.DataDir); err != nil {
		return nil, err
	}
	return etcd.Join(ctx, c, etcd.JoinInfo{ID: added.ID, Peers: added.Peers})
}

// discarded is the suffix of a store that is being removed.
const discarded = ".gone"

// discard removes a store as a whole. Half a store, without its log, would start as a cluster of its own.
func discard(dir string) error {
	if err := os.RemoveAll(dir + discarded); err != nil {
		return err
	}
	if err := os.Rename(dir, dir+discarded); err != nil {
		return osfile.IgnoreMissing(err)
	}
	return errors.Join(durable.SyncDir(filepath.Dir(dir)), os.RemoveAll(dir+discarded))
}

// addSelf asks one manager after the other to add this one, or to pass its address on.
func (m *Member) addSelf(ctx context.Context, p rpc.AddMemberParams) (rpc.AddMemberResult, error) {
	var none rpc.AddMemberResult
	if p.Address = m.Advertise; p.Address == "" {
		return none, ErrNoAddress
	}
	as, err := pki.OpenNode(m.KeysDir())
	if err != nil {
		return none, err
	}
	id := m.Identity()
	var all error
	for _, address := range slices.Concat(m.MoreManagers, id.Sought, id.Managers, id.Standbys) {
		added, err := call(ctx, address, as, func(ctx context.Context, s *client.Store) (rpc.AddMemberResult, error) {
			return s.Membership.AddMember(ctx, p)
		})
		if err == nil {
			return added, nil
		}
		isRefusal := errors.Is(err, store.ErrForbidden) || errors.Is(err, store.ErrNotFound)
		if p.Moved && isRefusal && m.isUnaskedAt(ctx, address, as) {
			err = fmt.Errorf("the manager at %s was restored from a backup", address) // so it does not decide who is a member
		}
		all = errors.Join(all, err)
	}
	return none, all
}

// isUnaskedAt reports whether the manager at an address has a store that this one may have to refuse.
func (m *Member) isUnaskedAt(ctx context.Context, address string, as *pki.Node) bool {
	claim, err := call(ctx, address, as, func(ctx context.Context, s *client.Store) (pki.StoreClaim, error) {
		return s.Membership.Claim(ctx)
	})
	return err == nil && claim.IsUnasked(m.Etcd.Load().Health().Revision)
}

// ErrNoAddress means that a worker without an address was to become a manager.
var ErrNoAddress = errors.New("this node has no address for the others\ntry: warren run --listen HOST:PORT")

const (
	// announceAfter is how long there is no leader before a manager announces its address, announceInterval how often it does so.
	announceAfter    = 3 * time.Second
	announceInterval = 2 * time.Second
)

// AnnounceAddress tells the other managers where this one is while there is no leader, or the leader does not take its new address: it may be that both
// have moved and the leader cannot find this one. A manager that has not moved passes the address on. That way this one also learns if the cluster was
// recovered without it.
func (m *Member) AnnounceAddress(ctx context.Context) {
	for s := m.Etcd.Load(); m.HasPeers() && delay.Sleep(ctx, announceInterval) && s.Err() == nil; {
		if s.Leadership.LeaderlessFor() < announceAfter && s.Members.KnowsAddress() {
			continue
		}
		_, err := m.addSelf(ctx, rpc.AddMemberParams{Moved: true})
		switch {
		case errors.Is(err, store.ErrForbidden): // a majority has decided that
			s.StopWith(etcd.ErrRemoved)
			return
		case errors.Is(err, store.ErrNotFound): // it is to be a manager, and is not a member
			s.StopWith(etcd.ErrRecovered)
			return
		case err != nil && ctx.Err() == nil:
			m.Log.V(1).Info("cannot send the address of this manager to the others", "cause", err.Error())
		}
	}
}

// KnownMembers returns the managers, without asking whether they are there; none before etcd has started.
func (m *Member) KnownMembers() []etcd.Member {
	if s := m.Etcd.Load(); s != nil {
		return s.Members.Known()
	}
	return nil
}

// OtherMembers returns the managers but for this one.
func (m *Member) OtherMembers() []etcd.Member {
	return slices.DeleteFunc(slices.Clone(m.KnownMembers()), func(x etcd.Member) bool { return x.Name == m.Name })
}

// etcd returns the store of this manager, or why there is none.
func (m *Member) etcd() (*etcd.Server, error) {
	if s := m.Etcd.Load(); s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("%w: the store is not open yet", store.ErrUnavailable)
}

func (m *Member) managerAddresses() (out []string) {
	for _, x := range m.KnownMembers() {
		stays := !x.Learner || m.isStandby(x)              // workers have to find a standby that takes over
		if stays && strings.HasPrefix(x.URL, "https://") { // nothing listens at the URL of a manager that cannot tell its address
			out = append(out, addressOf(x))
		}
	}
	slices.Sort(out)
	return out
}

// isStandby tells a member that stays a learner from one that is joining.
func (m *Member) isStandby(x etcd.Member) bool {
	return x.Learner && m.modes.of(x.Name).mode == v1.ManagerStandby
}

// IsManager reports whether a node is a manager.
func (m *Member) IsManager(node string) bool {
	return slices.ContainsFunc(m.KnownMembers(), func(x etcd.Member) bool { return x.Name == node })
}

// SaveManagers records the addresses of the other managers when they have changed.
func (m *Member) SaveManagers() {
	if !m.HasPeers() {
		return
	}
	members := m.KnownMembers()
	if len(members) == 0 || m.modes.listed.Err() == nil {
		return
	}
	var others, standbys []string
	for _, x := range members {
		switch {
		case x.Name == m.Name:
		case !x.Learner:
			others = append(others, addressOf(x))
		case m.isStandby(x):
			standbys = append(standbys, addressOf(x))
		}
	}
	slices.Sort(others)
	slices.Sort(standbys)
	saved := m.Identity()
	if len(others)+len(standbys) == 0 {
		others = saved.Managers
	}
	if slices.Equal(others, saved.Managers) && slices.Equal(standbys, saved.Standbys) {
		return
	}
	err := m.Update(func(id *Identity) {
		id.Managers, id.Standbys = others, standbys
		m.Locate(id)
	})
	if err != nil { // tried again with the next heartbeat
		m.Log.Error(err, "cannot save the addresses of the other managers")
	}
}

// RenewCertificate renews the certificate of this manager in time. The others see it with the next connection.
func (m *Member) RenewCertificate(ctx context.Context) {
	for m.HasPeers() && delay.Sleep(ctx, time.Hour) { // the clock may be set meanwhile
		if _, _, err := pki.OpenPeerCert(m.KeysDir(), m.Name); err != nil {
			m.Log.Error(err, "cannot renew the certificate of this manager")
		}
	}
}

// RegisterKey writes the key of this manager into its Node: the first manager has not joined, and one that has lost its key has made another.
func (m *Member) RegisterKey(ctx context.Context, s store.Store) {
	for failures := 1; m.key != "" && updateNode(ctx, s, m.Name, func(n *v1.NodeStatus) { n.Identity = m.key }) != nil; failures++ {
		// A new Node comes in a moment. If this manager were demoted before it had a key there, it would count as removed.
		if !delay.Sleep(ctx, delay.Backoff(failures, 5*time.Millisecond, retryInterval)) {
			break
		}
	}
	m.registered.Store(m.key != "")
}

// updateNode changes the status of a node, also while others change it.
func updateNode(ctx context.Context, s store.Store, name string, change func(*v1.NodeStatus)) error {
	return store.RetryOnConflict(store.RetryForever, func() error {
		o, err := s.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: name})
		if err != nil {
			return err
		}
		n := meta.CloneOf(o.(*v1.Node))
		if change(&n.Status); reflect.DeepEqual(n, o) {
			return nil
		}
		_, err = s.Commit(ctx, store.UpdateOp(n))
		return err
	})
}

// Remover removes managers for the leader's controller. It implements nodes.Members.
type Remover struct {
	Member *Member
	// Context ends when this node no longer leads.
	Context context.Context
	busy    atomic.Bool
}

// Names implements nodes.Members.
func (r *Remover) Names() (out []string) {
	for _, m := range r.Member.KnownMembers() {
		out = append(out, m.Name)
	}
	return out
}

// Voters returns the members that vote.
func (r *Remover) Voters() (out []string) {
	for _, m := range r.Member.KnownMembers() {
		if !m.Learner {
			out = append(out, m.Name)
		}
	}
	return out
}

// Remove implements nodes.Members.
func (r *Remover) Remove(name string) {
	if r.busy.Swap(true) {
		return
	}
	r.Member.Go(func() {
		defer r.busy.Store(false)
		if err := r.Member.Etcd.Load().Members.Remove(r.Context, name); err != nil && !errors.Is(err, store.ErrNotFound) && r.Context.Err() == nil {
			r.Member.Log.Error(err, "cannot remove a manager yet, trying again", "name", name)
		}
	})
}
