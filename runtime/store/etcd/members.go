package etcd

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// ErrQuorumLoss means that the remaining managers could not commit any more.
var ErrQuorumLoss = errors.New("too few managers would be left")

// Members are the managers that share the store.
type Members struct {
	*instance
	peers *peers
	watch *leaderWatch // nil without an address
}

// List returns all members, ordered by ID, as this one knows them, and asks each whether it is there.
func (ms *Members) List(ctx context.Context) ([]Member, error) {
	if err := ms.checkResponsive(); err != nil {
		return nil, fmt.Errorf("list managers: %w", err)
	}
	return ms.peers.probe(ctx, ms.peers.known()), nil
}

// Known returns the members without asking them.
func (ms *Members) Known() []Member {
	if ms.checkRunning() != nil {
		return nil
	}
	return ms.peers.known()
}

// Last is like Known, but also answers after this member has ended.
func (ms *Members) Last() []Member { return ms.peers.known() }

// CheckRemove fails if Remove would.
func (ms *Members) CheckRemove(ctx context.Context, name string) error {
	members, err := ms.List(ctx)
	if err == nil {
		_, err = findRemovable(members, name)
	}
	if err != nil {
		return fmt.Errorf("remove manager %q: %w", name, err)
	}
	return nil
}

// CheckRemoveAll fails if Remove would for one of several members, in this order.
func (ms *Members) CheckRemoveAll(ctx context.Context, names []string) error {
	members, err := ms.List(ctx)
	if err != nil {
		return err
	}
	return checkRemovable(members, names)
}

func checkRemovable(members []Member, names []string) error {
	for _, name := range names {
		if _, err := findRemovable(members, name); err != nil && !errors.Is(err, store.ErrNotFound) {
			return fmt.Errorf("remove manager %q: %w", name, err)
		}
		members = slices.DeleteFunc(members, func(m Member) bool { return m.Name == name })
	}
	return nil
}

// Add adds a member that is reached at HOST:PORT. A learner has no vote until it has received everything and asks for one. If there
// is a learner of this name, a new one replaces it. If there is a voting member, it fails with ErrMemberExists.
func (ms *Members) Add(ctx context.Context, name, address string) (JoinInfo, error) {
	if err := ms.add(ctx, name, address); err != nil {
		return JoinInfo{}, fmt.Errorf("add manager %q: %w", name, err)
	}
	m := ms.byName(name)
	if m == nil {
		return JoinInfo{}, fmt.Errorf("add manager %q: %w: it was removed immediately", name, ErrJoinExpired)
	}
	j := JoinInfo{ID: uint64(m.ID)}
	for _, x := range ms.peers.known() {
		if x.ID != j.ID {
			j.Peers = append(j.Peers, strings.TrimPrefix(x.URL, "https://"))
		}
	}
	ms.log.Info("Added a manager", "name", name, "address", address)
	return j, nil
}

func (ms *Members) add(ctx context.Context, name, address string) error {
	if err := ms.checkRunning(); err != nil {
		return err
	}
	if !ms.config.Peer.enabled() {
		return errors.New("this manager has no address for others; run it with --listen and --advertise")
	}
	if err := ms.awaitClusterVersion(ctx); err != nil {
		return err
	}
	ms.publishAddress(ctx) // the new member will use the address that the cluster knows
	urls, err := types.NewURLs([]string{"https://" + address})
	if err != nil {
		return err
	}
	if old := ms.byName(name); old != nil {
		if !old.IsLearner {
			return ErrMemberExists
		}
		if err := ms.Remove(ctx, name); err != nil { // nobody knows what its directory has
			return err
		}
	}
	m := membership.Member{ID: types.ID(rand.Uint64()), Attributes: membership.Attributes{Name: name},
		RaftAttributes: membership.RaftAttributes{PeerURLs: urls.StringSlice(), IsLearner: true}}
	return ms.change(ctx, func(ctx context.Context) ([]*membership.Member, error) { return ms.server.AddMember(ctx, m) })
}

// awaitClusterVersion waits for the version that a new cluster records just after its first election. A member that joins before that takes
// the cluster for incompatible. etcd has nothing to watch for it.
func (ms *Members) awaitClusterVersion(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	for ms.server.ClusterVersion() == nil {
		if !delay.Sleep(ctx, 5*time.Millisecond) {
			return fmt.Errorf("%w: the cluster has not recorded its version yet", store.ErrUnavailable)
		}
	}
	return nil
}

// Remove removes a member, reachable or not. It fails with ErrQuorumLoss if less than a majority would be reachable, and with
// store.ErrNotFound if there is no member of this name, perhaps because it was already removed. The member itself ends with ErrRemoved when
// it learns of it.
func (ms *Members) Remove(ctx context.Context, name string) error {
	members, err := ms.List(ctx)
	if err == nil {
		err = ms.remove(ctx, members, name)
	}
	if err != nil {
		return fmt.Errorf("remove manager %q: %w", name, err)
	}
	ms.log.Info("Removed a manager", "name", name)
	return nil
}

// findRemovable returns a member, or an error if the others could not go on without it.
func findRemovable(members []Member, name string) (target Member, err error) {
	at := slices.IndexFunc(members, func(m Member) bool { return m.Name == name })
	if at < 0 {
		return Member{}, store.ErrNotFound
	}
	target = members[at]
	voters, reachable := countVoters(slices.Delete(slices.Clone(members), at, at+1))
	switch {
	case voters == 0:
		return target, fmt.Errorf("%w: it is the only one", ErrQuorumLoss)
	case !target.Learner && reachable < majority(voters):
		return target, fmt.Errorf("%w: %d of the %d others are reachable, %d are needed", ErrQuorumLoss, reachable, voters, majority(voters))
	}
	return target, nil
}

func (ms *Members) remove(ctx context.Context, members []Member, name string) error {
	target, err := findRemovable(members, name)
	if err != nil {
		return err
	}
	if target.Leader && target.ID == uint64(ms.server.MemberID()) {
		if err := ms.peers.handOver(ctx, members); err != nil {
			return err
		}
	}
	return ms.change(ctx, func(ctx context.Context) ([]*membership.Member, error) { return ms.server.RemoveMember(ctx, target.ID) })
}

// change changes the membership. A leader silently drops a change that comes before it has applied an earlier one, or everything
// that it found in its log when it was elected. So this tries again, and may find the change already made.
func (ms *Members) change(ctx context.Context, do func(context.Context) ([]*membership.Member, error)) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	for {
		attended, release, err := ms.watch.awaitLeader(ctx)
		if err != nil {
			return err
		}
		attempt, end := context.WithTimeout(attended, attemptTimeout)
		_, err = do(attempt)
		cause, late := context.Cause(attended), attempt.Err() != nil
		end()
		release()
		switch {
		case err == nil || alreadyApplied(err):
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %v", store.ErrUnknown, err)
		case cause != nil && ms.server.Leader() == 0:
			return fmt.Errorf("%w: %v", store.ErrUnknown, cause)
		case !late:
			return err
		}
	}
}

// alreadyApplied reports whether an error means that the change was already made. New members have unique IDs.
func alreadyApplied(err error) bool {
	done := []error{membership.ErrIDExists, membership.ErrIDRemoved, membership.ErrIDNotFound, membership.ErrMemberNotLearner}
	return slices.ContainsFunc(done, func(target error) bool { return errors.Is(err, target) })
}

// becomeVoter asks for a vote until this member has one. The leader decides, since it knows how far this one is.
func (ms *Members) becomeVoter(ctx context.Context) {
	for ctx.Err() == nil && ms.err() == nil {
		me := ms.self()
		if me == nil || !me.IsLearner {
			return
		}
		if ms.config.Modes != nil {
			ms.config.Modes.AwaitVote(ctx, ms.store)
		}
		if ctx.Err() != nil {
			return
		}
		err := ms.change(ctx, func(ctx context.Context) ([]*membership.Member, error) {
			return ms.server.PromoteMember(ctx, uint64(me.ID))
		})
		if err == nil {
			ms.log.Info("This manager is now a voter")
			return
		}
		ms.log.V(1).Info("Not a voter yet", "reason", err.Error())
		ms.sleep(ctx, retryInterval)
	}
}

// publishAddress tells the others the address of this member if it has changed.
func (ms *Members) publishAddress(ctx context.Context) {
	for ctx.Err() == nil && ms.err() == nil {
		err := ms.UpdateAddress(ctx, ms.config.Name, ms.config.Peer.Advertise)
		if err == nil || ms.self() == nil {
			return
		}
		ms.log.Error(err, "Cannot send the address of this manager to the others")
		ms.sleep(ctx, time.Second)
	}
}

// KnowsAddress reports whether the cluster has the current address of this member.
func (ms *Members) KnowsAddress() bool {
	me := ms.self()
	return me == nil || slices.Equal(me.PeerURLs, []string{ms.urlToRecord(me.ID, ms.config.Peer.Advertise)})
}

// UpdateAddress tells all members the new HOST:PORT of one of them. A member that cannot reach the leader, because that has moved, too,
// asks one that can.
func (ms *Members) UpdateAddress(ctx context.Context, name, address string) error {
	m := ms.byName(name)
	if m == nil {
		return fmt.Errorf("update the address of manager %q: %w", name, store.ErrNotFound)
	}
	urls, err := types.NewURLs([]string{ms.urlToRecord(m.ID, address)})
	if err != nil {
		return fmt.Errorf("update the address of manager %q: %w", name, err)
	}
	if slices.Equal(m.PeerURLs, urls.StringSlice()) {
		return nil
	}
	changed := *m
	changed.PeerURLs = urls.StringSlice()
	err = ms.change(ctx, func(ctx context.Context) ([]*membership.Member, error) { return ms.server.UpdateMember(ctx, changed) })
	if err != nil {
		return fmt.Errorf("update the address of manager %q: %w", name, err)
	}
	ms.log.Info("Updated the address of a manager", "name", name, "address", address)
	return nil
}

// byName returns a member as etcd knows it, or nil.
func (ms *Members) byName(name string) *membership.Member {
	for _, m := range ms.server.Cluster().Members() {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// self returns this member as the cluster knows it, or nil once it was removed.
func (ms *Members) self() *membership.Member {
	return ms.server.Cluster().Member(types.ID(ms.server.MemberID()))
}
