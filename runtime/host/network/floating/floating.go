// Package floating holds floating addresses on this machine. It runs an election for each on the link to its network.
package floating

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

// Config is what Addresses work with.
type Config struct {
	Instance string // tells the addresses of this node from those of others on the machine
	Log      logr.Logger
	// OnChange is called when the state of an address has changed. It must not block.
	OnChange func()
}

// Addresses implements host.FloatingAddresses. Without addresses it has no socket, timer or goroutine.
type Addresses struct {
	Config
	label   string
	renewed chan struct{} // an address was taken or renewed

	mu         sync.Mutex
	want       []host.FloatingAddress
	paused     error // why it takes part in no election
	closed     bool
	machine    machine
	candidates map[netip.Addr]*candidate
	stopWatch  context.CancelFunc
	retrying   *time.Timer
}

// Open continues with the addresses that an earlier process has left, until SetFloating says otherwise.
func Open(c Config) *Addresses {
	a := &Addresses{Config: c, label: netif.FloatingLabel + c.Instance, candidates: map[netip.Addr]*candidate{}}
	a.renewed = make(chan struct{}, 1)
	m, err := readMachine(a.label)
	if err != nil {
		c.Log.Error(err, "cannot look for floating addresses of this machine")
	}
	var left []host.FloatingAddress
	for _, x := range m.floating {
		left = append(left, host.FloatingAddress{Address: addressOf(x)})
	}
	a.SetFloating(left)
	return a
}

// SetFloating implements host.FloatingAddresses.
func (a *Addresses) SetFloating(want []host.FloatingAddress) []host.FloatingState {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Equal(a.want, want) {
		a.want = slices.Clone(want)
		a.sync()
	}
	states := make([]host.FloatingState, len(want))
	for i, w := range want {
		if c := a.candidates[w.Address]; c != nil {
			states[i] = c.state()
		} else {
			states[i].Err = a.paused
		}
	}
	return states
}

// Held returns the addresses for which the machine is a candidate, and whether it holds them.
func (a *Addresses) Held() map[netip.Addr]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	held := map[netip.Addr]bool{}
	for address, c := range a.candidates {
		held[address] = c.state().Holding
	}
	return held
}

var errStopping = errors.New("the node is stopping")

// Leave hands all addresses over, and takes none until rejoin is called.
func (a *Addresses) Leave() (rejoin func()) {
	set := func(paused error) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.paused = paused
		a.sync()
		a.OnChange()
	}
	set(errStopping)
	return func() { set(nil) }
}

// Close ends the elections. The kernel keeps the addresses for election.Lifetime, so that a restart interrupts nothing.
// After that they are left to the keeper.
func (a *Addresses) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range a.candidates {
		if c.conn == nil {
			continue
		}
		c.election.Resume(time.Now(), c.isAssigned)
		if c.election.Holding() {
			c.Hold()
		}
		c.stop()
	}
	clear(a.candidates)
	a.closed, a.paused = true, errStopping
	a.watch(false)
}

// sync makes the candidates follow what is wanted, and the links of the machine.
func (a *Addresses) sync() {
	if a.closed {
		return
	}
	want := a.want
	if a.paused != nil {
		want = nil
	}
	for address, c := range a.candidates {
		if !slices.ContainsFunc(want, func(w host.FloatingAddress) bool { return w.Address == address }) {
			c.resign()
			c.settle()
			delete(a.candidates, address)
		}
	}
	if a.watch(len(want) > 0); len(want) == 0 {
		return
	}
	for _, w := range want {
		c := a.candidates[w.Address]
		if c == nil {
			c = &candidate{Addresses: a, address: w.Address}
			a.candidates[w.Address] = c
		}
		if c.lastResort = w.LastResort; c.conn != nil {
			c.election.SetLastResort(time.Now(), w.LastResort)
			c.settle()
		}
	}
	a.followLinks()
}

func (a *Addresses) followLinks() {
	m, err := readMachine(a.label)
	if err != nil { // elections that run go on
		for _, c := range a.candidates {
			if c.conn == nil {
				c.err = err
			}
		}
		a.retry()
		return
	}
	a.machine = m
	for _, c := range a.candidates {
		c.follow()
	}
	for _, x := range m.floating { // left by an earlier process on a link that can no longer have it
		if c := a.candidates[addressOf(x)]; c == nil || c.conn == nil || c.conn.link.index != x.LinkIndex {
			if err := unassign(x.LinkIndex, addressOf(x), a.label); err != nil {
				a.Log.Error(err, "cannot remove a floating address; it stays until it expires")
			}
		}
	}
}

func (a *Addresses) resync() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sync()
}

func (a *Addresses) retry() {
	if a.retrying != nil {
		a.retrying.Stop()
	}
	a.retrying = time.AfterFunc(retryInterval, a.resync)
}

// watch starts or ends the watch on the links of the machine.
func (a *Addresses) watch(on bool) {
	switch {
	case on && a.stopWatch == nil:
		ctx, cancel := context.WithCancel(context.Background())
		a.stopWatch = cancel
		go func() {
			if err := netif.WatchUplinks(ctx, a.resync); err != nil {
				a.Log.Error(err, "cannot see when the links of this machine change; restart warren after such a change")
			}
		}()
	case !on && a.stopWatch != nil:
		a.stopWatch()
		a.stopWatch = nil
	}
}
