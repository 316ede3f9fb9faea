package membership

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// A cluster that was recovered elsewhere may still have managers that do not know of it: there are enough of them to go on as before, and they do
// not find the recovered manager if it has another address. So it searches for them where they were last, and they search for it where the
// operator said that it is. Whether a manager gives way is decided in follow.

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
				s.Log.Error(err, "a manager has another store; keeping this one for now", "address", address)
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

// dialManager connects to a manager that may have another store.
func (s *Service) dialManager(address string) (_ *client.Store, isAdmin bool, _ error) {
	// The others know another key of a recovered manager, but the administrator's key is the same.
	config, err := pki.AdminConfig(s.KeysDir())
	if isAdmin = err == nil; !isAdmin { // a locked manager has only its own key, so each has to give way by itself
		own, err := pki.OpenNode(s.KeysDir())
		if err != nil {
			return nil, false, err
		}
		config = own.TLS()
	}
	config.ServerName = v1.ManagerName                                                // whatever its address is now
	other, err := client.Dial(address, client.Options{TLS: config, AnyRelease: true}) // an old store has to give way, too
	return other, isAdmin, err
}

// compareStores compares the store of the manager at an address with the one here.
func (s *Service) compareStores(ctx context.Context, address string) error {
	if s.IsRehearsal() {
		return nil
	}
	other, isAdmin, err := s.dialManager(address)
	if err != nil {
		return err
	}
	defer other.Close()
	asking, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	_, theirs, err := other.Membership.ManagersAndStore(asking, false)
	if err != nil {
		return err
	}
	switch own := storeID(s.Etcd.Load()); {
	case own.Older(theirs):
		return s.follow(asking, address, other)
	case theirs.Older(own) && !isAdmin:
		return fmt.Errorf("the manager at %s has an older store, and has not given way yet", address)
	case theirs.Older(own):
		return s.summon(ctx, address, other)
	}
	return s.forget(address)
}

// forget ends the search at an address.
func (s *Service) forget(address string) error {
	return s.Update(func(id *Identity) {
		id.Sought, id.Origin.Managers = without(id.Sought, address), without(id.Origin.Managers, address)
	})
}

// summon tells a manager with an older store to come here, unless it works and no user has asked for that.
func (s *Service) summon(ctx context.Context, address string, other *client.Store) error {
	ctx, cancel := context.WithTimeout(ctx, 2*searchTimeout)
	defer cancel()
	if s.isUnasked() {
		reading, cancel := context.WithTimeout(ctx, searchTimeout)
		defer cancel()
		if _, err := other.Membership.Managers(reading, true); err == nil {
			original, err := other.Membership.Claim(ctx)
			if err != nil {
				return err
			}
			return s.meetOriginal(address, original)
		}
	}
	if !s.HasPeers() || s.Claim().Standing == pki.StoreContested {
		return nil
	}
	if err := other.Membership.Yield(ctx, s.Advertise, storeID(s.Etcd.Load())); err != nil {
		return err
	}
	s.Log.Info("a manager has given up its older store for this one", "address", address)
	return s.forget(address)
}

// storeID identifies the store of this manager, also against those that the cluster had before it was recovered.
func storeID(m *etcd.Server) rpc.StoreID {
	return rpc.StoreID{ID: m.ClusterID(), Revision: m.Health().Revision}
}

// Yield implements server.Membership.
func (s *Service) Yield(to string, newer rpc.StoreID) error {
	m, err := s.etcd()
	if err != nil {
		return err
	}
	if own := storeID(m); !own.Older(newer) {
		return fmt.Errorf("%w: the store of %s is not older: it is at revision %d", store.ErrConflict, s.Name, own.Revision)
	}
	other, _, err := s.dialManager(to)
	if err != nil {
		return err
	}
	defer other.Close()
	ctx, cancel := context.WithTimeout(context.Background(), searchTimeout)
	defer cancel()
	return s.follow(ctx, to, other)
}

// follow gives up the store here for the newer one of another manager, if that has the right to it.
func (s *Service) follow(ctx context.Context, address string, other *client.Store) error {
	claim, err := other.Membership.Claim(ctx)
	if err != nil {
		return err
	}
	if err := s.checkFollow(claim); err != nil {
		return fmt.Errorf("%w: %s does not follow %s: %w", store.ErrForbidden, s.Name, address, err)
	}
	if claim.Node == s.Name && claim.Epoch > s.Identity().Epoch {
		s.standDown(context.WithoutCancel(ctx), claim.Epoch, 0)
		return nil
	}
	return s.moveTo(address, claim)
}

// moveTo leaves the store here for that of another manager, where the cluster was recovered.
func (s *Service) moveTo(address string, claim pki.StoreClaim) error {
	err := s.Update(func(id *Identity) {
		id.Managers = append([]string{address}, without(id.Managers, address)...)
		id.Sought = without(id.Sought, address)
		id.Origin = Origin{Standing: claim.Standing, Epoch: claim.Epoch} // the managers that it leaves will call it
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
