package membership

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
)

// A cluster that was recovered elsewhere may still have managers that do not know of it: there are enough of them to go on as before, and they do
// not find the recovered manager if it has another address. So it searches for them where they were last, and they search for it where the
// operator said that it is.

const (
	// searchInterval is how often missing managers are searched for, searchTimeout how long one may take to answer.
	searchInterval = 5 * time.Second
	searchTimeout  = 3 * time.Second
)

// SearchManagers searches for managers that should be members and are not. It tells those that have an older store than this one to come here, and
// goes to one that has a newer one.
func (s *Service) SearchManagers(ctx context.Context) {
	if !s.HasPeers() {
		return
	}
	err := s.Update(func(id *Identity) {
		for _, address := range s.MoreManagers {
			if !slices.Contains(id.Sought, address) {
				id.Sought = append(slices.Clone(id.Sought), address)
			}
		}
	})
	if err != nil {
		s.Log.Error(err, "cannot save the addresses of --managers")
	}
	for first := true; first || delay.Sleep(ctx, searchInterval); first = false {
		for _, address := range s.missingManagers() {
			if err := s.compareStores(ctx, address); err != nil && ctx.Err() == nil {
				s.Log.V(1).Info("cannot find a missing manager", "address", address, "cause", err.Error())
			}
		}
	}
}

const (
	// locateInterval is the wait between two searches for members that may have moved, while there is no leader.
	locateInterval = time.Second
	// slowLocateInterval is the wait once nothing has changed for slowLocateAfter. Each search costs TLS handshakes.
	slowLocateInterval = 30 * time.Second
	slowLocateAfter    = time.Minute
)

// locateBackoff slows the search for members down while there is nothing new to go by.
type locateBackoff struct {
	hints             etcd.Hints
	leaderless        bool
	changed, searched time.Time
}

// allow reports whether to search now.
func (b *locateBackoff) allow(now time.Time, hints etcd.Hints, leaderless bool) bool {
	if leaderless != b.leaderless || !reflect.DeepEqual(hints, b.hints) {
		b.hints, b.leaderless, b.changed = hints, leaderless, now
	}
	if now.Sub(b.changed) >= slowLocateAfter && now.Sub(b.searched) < slowLocateInterval {
		return false
	}
	b.searched = now
	return true
}

// LocateMembers finds members at their new addresses, without a majority, until ctx ends. sightings returns the
// addresses from which nodes are heard by other means.
func (s *Service) LocateMembers(ctx context.Context, sightings func() map[string]netip.Addr) {
	m := s.Etcd.Load()
	var backoff locateBackoff
	for wait := locateInterval; s.HasPeers() && delay.Sleep(ctx, wait); {
		id := s.Identity()
		hints := etcd.Hints{Sightings: sightings(), Addresses: slices.Concat(s.MoreManagers, id.Sought, id.Managers)}
		leaderless := m.Leadership.LeaderlessFor() > 0
		wait = searchInterval
		if leaderless {
			wait = locateInterval
		}
		if !backoff.allow(time.Now(), hints, leaderless) {
			continue
		}
		// Members that find each other must not go on beside one that was recovered without them.
		for _, address := range m.Members.Locate(ctx, hints) {
			if err := s.compareStores(ctx, address); err != nil && ctx.Err() == nil {
				s.Log.Error(err, "a manager has another store; cannot tell which is newer, retrying", "address", address)
			}
		}
	}
}

// missingManagers returns the addresses at which managers may be that are not members.
func (s *Service) missingManagers() []string {
	out := slices.Clone(s.Identity().Sought)
	if !s.Heartbeats.IsLeader() {
		return out
	}
	for name, address := range s.Conns.Nodes.Managers() {
		if name != s.Name && !s.IsManager(name) {
			out = append(out, address)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// compareStores compares the store of the manager at an address with the one here.
func (s *Service) compareStores(ctx context.Context, address string) error {
	// The others know another key of a recovered manager, but the administrator's key is the same.
	config, err := pki.ClientConfig(s.KeysDir())
	isAdmin := err == nil
	if !isAdmin { // managers that start locked have only their own key, so each has to give way by itself
		own, err := pki.OpenNode(s.KeysDir())
		if err != nil {
			return err
		}
		config = own.TLS()
	}
	config.ServerName = v1.ManagerName // whatever its address is now
	other, err := client.Dial(address, client.Options{TLS: config})
	if err != nil {
		return err
	}
	defer other.Close()
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	_, theirs, err := other.Membership.ManagersAndStore(ctx, false)
	if err != nil {
		return err
	}
	switch own := storeID(s.Etcd.Load()); {
	case own.Older(theirs):
		return s.moveTo(address)
	case theirs.Older(own) && !isAdmin:
		return fmt.Errorf("the manager at %s has an older store, and has not given way yet", address)
	case theirs.Older(own):
		s.Log.Info("a manager has an older store than this one; telling it to rejoin this one", "address", address)
		if err := other.Membership.Yield(ctx, s.Advertise, own); err != nil {
			return err
		}
	}
	return s.Update(func(id *Identity) { id.Sought = without(id.Sought, address) })
}

// storeID identifies the store of this manager, also against those that the cluster had before it was recovered.
func storeID(m *etcd.Server) server.StoreID {
	return server.StoreID{ID: m.ClusterID(), Revision: m.Health().Revision}
}

// Yield implements server.Membership.
func (s *Service) Yield(to string, newer server.StoreID) error {
	m, err := s.etcd()
	if err != nil {
		return err
	}
	if own := storeID(m); !own.Older(newer) {
		return fmt.Errorf("%w: the store of %s is not older: it is at revision %d", store.ErrConflict, s.Name, own.Revision)
	}
	return s.moveTo(to)
}

// moveTo leaves the store here for that of another manager, where the cluster was recovered.
func (s *Service) moveTo(address string) error {
	err := s.Update(func(id *Identity) {
		id.Managers = append([]string{address}, without(id.Managers, address)...)
		id.Sought = without(id.Sought, address)
	})
	if err != nil {
		return fmt.Errorf("save the address of the recovered cluster: %w", err)
	}
	s.Etcd.Load().StopWith(etcd.ErrRecovered)
	return nil
}

func without(all []string, one string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(x string) bool { return x == one })
}
