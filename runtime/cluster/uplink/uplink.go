// Package uplink connects a worker to the managers of its cluster: calls and heartbeats go to one of them, and each of them can call the worker.
package uplink

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/delta"
)

// Uplink is the connection to whichever manager answers.
type Uplink struct {
	Conn *client.Store
	// OnRenewed is called when the certificate was renewed.
	OnRenewed func()
	// Sightings returns the IP addresses from which managers were heard by other means. They are tried when no known address works. They need
	// not be right: a manager is known by its certificate.
	Sightings func(context.Context) []netip.Addr
	// Seen returns the highest revision that this node has seen. If it is nil, every manager counts as current.
	Seen func() store.Revision

	identity *pki.Node
	machine  string // the ID of this one
	save     func(managers []string) error
	dialer   dial.Dialer
	log      logr.Logger
	renewNow chan struct{} // another authority signs now

	strangers chan netip.Addr // see NoteStranger

	mu         sync.Mutex
	managers   []string
	saved      []string
	next       int           // index of the manager to try first
	conn       net.Conn      // the last one, to that manager
	connected  time.Time     // when it was opened
	proved     bool          // it has carried an answer
	isCurrent  bool          // it has carried a list that was not outdated
	proposed   []string      // the managers that it has named before that
	worked     time.Time     // when a manager whose list this node has taken has last answered
	outdated   string        // the address of the last manager that was left for its list
	way, avoid dial.Way      // that of conn, and of an earlier one that carried no answer
	failures   int           // managers that were tried since the last answer
	turn       int           // counts the choices of preferSightings
	interval   time.Duration // of the heartbeats
	changed    chans.Signal  // when managers or interval changes
	renewed    chans.Signal  // when the certificate was renewed
}

// Open returns an uplink with the keys in dir. It connects when it is used. save keeps the addresses of the managers when they change.
func Open(managers []string, dir, machine string, save func([]string) error, log logr.Logger) (*Uplink, error) {
	id, err := pki.OpenNode(dir)
	if err != nil { // the tasks of the node start all the same
		log.Error(err, "the keys of this node are damaged, so it runs without managers; restore them and restart warren, or run warrenctl node rm on a manager, then warren reset and warren join here")
		if id, err = pki.NewUntrustedNode("unknown"); err != nil {
			return nil, err
		}
	}
	if len(managers) == 0 {
		return nil, errors.New("this node knows of no manager: node.json is damaged; run warren reset and join again")
	}
	u := &Uplink{identity: id, machine: machine, managers: managers, saved: managers, save: save, log: log, OnRenewed: func() {},
		Sightings: func(context.Context) []netip.Addr { return nil }, dialer: dial.FromEnvironment().WithoutKeepAlive(), interval: v1.DefaultHeartbeat,
		renewNow: make(chan struct{}, 1), strangers: make(chan netip.Addr, maxStrangers)}
	u.Conn, err = client.Dial(managers[0], client.Options{TLS: id.TLS(), Machine: machine, PingAfter: pingAfter, Dial: u.dial, DialVolume: u.dialVolume})
	return u, err
}

// pingAfter is long, so that pings add nothing to rare heartbeats, which tell whether the connection works.
const pingAfter = 5 * time.Minute

// Close closes the connection.
func (u *Uplink) Close() error { return u.Conn.Close() }

// Signer names the authority that has signed the certificate.
func (u *Uplink) Signer() string { return u.identity.Signer() }

// dialTimeout bounds the wait for one manager, so that there is time for the others. One that is switched off does not answer. A proxy takes
// more round trips.
const dialTimeout, proxyTimeout = 2 * time.Second, 4 * time.Second

// dial connects to the first manager that answers, starting with the last one that did. A connection that carried no answer, as to a process that
// is stopped, does not count.
func (u *Uplink) dial(ctx context.Context) (net.Conn, error) {
	u.mu.Lock()
	if u.conn != nil && !u.proved {
		u.advance()
	}
	if u.proved { // whatever made this node avoid a way may be gone
		u.avoid = 0
	}
	lost := u.failures >= len(u.saved)
	u.mu.Unlock()
	var all error
	for range u.Managers() {
		if lost {
			seen := u.Sightings(ctx)
			u.preferSightings(seen)
			u.addSightings(seen)
		}
		c, err := u.dialOne(ctx)
		if err == nil {
			return c, nil
		}
		if all = errors.Join(all, err); ctx.Err() != nil { // the next call goes on with the others
			break
		}
	}
	return nil, all
}

// addSightings adds the addresses at which managers may be now, with the ports that they had. Only one that answers is saved.
func (u *Uplink) addSightings(seen []netip.Addr) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, ip := range seen {
		for _, known := range u.saved {
			_, port, _ := net.SplitHostPort(known)
			if address := net.JoinHostPort(ip.String(), port); !slices.Contains(u.managers, address) {
				u.managers, u.next = append(slices.Clip(u.managers), address), len(u.managers)
				u.changed.Broadcast()
				u.log.Info("no manager answers; trying an address where a manager was last seen", "address", address)
			}
		}
	}
}

// preferSightings gives every other try to an address from which a manager is heard. One that has no majority yet may
// have it in a moment, and a round of all outdated addresses can take longer than this node may be silent.
func (u *Uplink) preferSightings(seen []netip.Addr) {
	u.mu.Lock()
	defer u.mu.Unlock()
	var heard, others []int
	for i, address := range u.managers {
		if at, err := netip.ParseAddrPort(address); err == nil && slices.Contains(seen, at.Addr()) {
			heard = append(heard, i)
		} else {
			others = append(others, i)
		}
	}
	if len(heard) == 0 || len(others) == 0 {
		return
	}
	group := heard
	if u.turn%2 == 1 {
		group = others
	}
	u.next = group[u.turn/2%len(group)]
	u.turn++
}

func (u *Uplink) dialOne(ctx context.Context) (net.Conn, error) {
	address, timeout := u.current(), dialTimeout
	if u.dialer.Applies(address) {
		timeout = proxyTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, way, err := u.dialer.DialAvoiding(ctx, address, u.avoided())
	u.mu.Lock()
	defer u.mu.Unlock()
	if err != nil {
		u.advance()
		return nil, err
	}
	u.conn, u.connected, u.proved, u.way = c, time.Now(), false, way
	u.isCurrent, u.proposed = false, nil
	return c, nil
}

// dialVolume connects to the manager that calls go to.
func (u *Uplink) dialVolume(ctx context.Context) (net.Conn, error) {
	return u.dialBeside(ctx, u.current())
}

// dialBeside opens a further connection, by the way that works for calls.
func (u *Uplink) dialBeside(ctx context.Context, address string) (net.Conn, error) {
	c, _, err := u.dialer.DialAvoiding(ctx, address, u.avoided())
	return c, err
}

func (u *Uplink) avoided() dial.Way {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.avoid
}

// current returns the address of the manager that calls go to.
func (u *Uplink) current() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.managers[u.next%len(u.managers)]
}

// advance makes the next manager the one to try first. The caller holds the lock.
func (u *Uplink) advance() {
	if u.conn != nil && !u.proved && u.failures > 0 { // a single failure is no reason to leave the direct way
		u.avoid = u.way
	}
	u.next, u.conn = (u.next+1)%len(u.managers), nil
	u.failures++
}

// Managers returns the addresses of the managers, as far as this node knows them.
func (u *Uplink) Managers() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.managers
}

// drop closes a connection on which nothing comes back, so that another manager is tried: the kernel would wait for minutes. If only is not nil,
// it is the connection that failed: there may be a newer one already.
func (u *Uplink) drop(only net.Conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.conn != nil && (only == nil || only == u.conn) {
		_ = u.conn.Close()
		u.advance()
	}
}

// uselessAfter is how long a manager may be of no use before another one is tried. Electing a leader takes less.
const uselessAfter = 5 * time.Second

// ReportUseless turns to another manager if this one answers, but is of no use, like one that has lost the others.
func (u *Uplink) ReportUseless() {
	u.mu.Lock()
	conn := u.conn
	leave := len(u.managers) > 1 && conn != nil && time.Since(u.connected) > uselessAfter
	u.mu.Unlock()
	if leave {
		u.drop(conn)
	}
}

// answered notes that a manager has answered, and the addresses of all managers if it has sent them. It returns the
// connection, or nil if this node has left that manager.
func (u *Uplink) answered(managers []string, interval time.Duration) net.Conn {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.interval != interval {
		u.interval = interval
		u.changed.Broadcast()
	}
	if u.conn == nil { // the answer was on its way, and must not count for the next manager
		return nil
	}
	u.proved, u.failures = true, 0
	if u.isCurrent {
		u.worked = time.Now()
	}
	switch {
	case len(managers) == 0:
	case u.isUnproven():
		u.proposed = managers
	default:
		u.setManagers(managers)
	}
	return u.conn
}

// isUnproven reports whether the manager may still turn out to be one that this node must not follow.
func (u *Uplink) isUnproven() bool { return u.Seen != nil && !u.isCurrent }

// isOnlySighted reports whether the manager may be one that was replaced. This node must not forget the successor for it.
func (u *Uplink) isOnlySighted() bool {
	return u.isUnproven() && !slices.Contains(u.saved, u.managers[u.next%len(u.managers)])
}

// wasOutdated reports whether the manager was left before, and has not shown a current list since.
func (u *Uplink) wasOutdated() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.isUnproven() && u.managers[u.next%len(u.managers)] == u.outdated
}

// listed takes a manager, or leaves one that was only sighted, by the revision of its list.
func (u *Uplink) listed(rev store.Revision) {
	isOutdated := u.Seen != nil && rev < u.Seen()
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.conn == nil || !u.isUnproven():
	case isOutdated && u.isOnlySighted():
		u.outdated = u.managers[u.next%len(u.managers)]
		_ = u.conn.Close()
		u.advance()
	default:
		if u.isCurrent, u.worked = true, time.Now(); u.proposed != nil {
			u.setManagers(u.proposed)
		}
	}
}

func (u *Uplink) setManagers(managers []string) {
	here := u.managers[u.next%len(u.managers)]
	if !slices.Contains(managers, here) {
		managers = append(slices.Clone(managers), here) // an address that certainly works
	}
	if !slices.Equal(managers, u.managers) {
		u.changed.Broadcast()
	}
	u.managers, u.next = managers, slices.Index(managers, here)
	if slices.Equal(managers, u.saved) {
		return
	}
	if err := u.save(managers); err != nil {
		u.log.Error(err, "cannot save the new addresses of the managers", "managers", managers)
		return
	}
	u.saved = managers
	u.log.Info("managers have new addresses", "managers", managers)
}

// Store returns the store of the managers, by whichever of them is of use.
func (u *Uplink) Store() store.Store { return remoteStore{u.Conn.WithDeltas(), u} }

type remoteStore struct {
	store.Store
	uplink *Uplink
}

// List implements store.Store.
func (m remoteStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	return m.Relist(ctx, nil)
}

// Relist implements delta.Relister.
func (m remoteStore) Relist(ctx context.Context, held []meta.Object) ([]meta.Object, store.Revision, error) {
	all, rev, err := delta.Relist(ctx, m.Store, held)
	if err == nil {
		if err := m.uplink.checkRecovered(ctx, rev); err != nil {
			return nil, 0, err
		}
		m.uplink.listed(rev)
	}
	if errors.Is(err, store.ErrUnavailable) && ctx.Err() == nil {
		m.uplink.ReportUseless()
	}
	m.uplink.checkRefusal(err)
	return all, rev, err
}

// Commit implements store.Store.
func (m remoteStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	rev, err := m.Store.Commit(ctx, ops...)
	m.uplink.checkRefusal(err)
	return rev, err
}

// retryInterval is the wait before a worker tries again to reach a manager. One that was removed waits longer: it may be forgotten somewhere for
// years.
const retryInterval, removedInterval = time.Second, time.Minute

// SendHeartbeats sends heartbeats until ctx ends, and reports whether they are answered.
func (u *Uplink) SendHeartbeats(ctx context.Context, intervals <-chan time.Duration, revisions <-chan int64, report func(error)) {
	beats := &client.Heartbeats{Interval: v1.DefaultHeartbeat, Intervals: intervals, Revisions: revisions}
	for ctx.Err() == nil {
		var conn net.Conn
		renewed := u.renewed.Next()
		err := u.Conn.Membership.Heartbeat(ctx, beats, func(managers []string) {
			current := u.answered(managers, beats.Interval)
			if current == nil {
				return
			}
			conn = current
			if !u.wasOutdated() {
				report(nil)
			}
		})
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, client.ErrNoAnswer) || len(u.Managers()) > 1 {
			u.drop(conn)
		}
		u.checkRefusal(err)
		report(err)
		if !errors.Is(err, store.ErrForbidden) {
			delay.Sleep(ctx, retryInterval)
			continue
		}
		select {
		case <-time.After(removedInterval):
		case <-renewed: // only the certificate had expired
		case <-ctx.Done():
		}
	}
}
