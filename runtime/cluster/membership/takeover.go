package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// TakeOver makes this manager the only voter if confirmed is its name. If that is "", it only says what would happen.
func (s *Service) TakeOver(ctx context.Context, confirmed string) (*rpc.TakeOverResponse, error) {
	if s.IsWorker() {
		return nil, s.Redirect()
	}
	m, err := s.etcd()
	if err != nil {
		return nil, err
	}
	if confirmed != "" && confirmed != s.Name { // a client that knows several managers tries the next
		return nil, store.Unavailablef("this is manager %s, not %s", s.Name, confirmed)
	}
	s.takeover.Lock()
	defer s.takeover.Unlock()
	id := s.Identity()
	if id.TakingOver {
		return nil, fmt.Errorf("%w: manager %s is already taking over", store.ErrForbidden, s.Name)
	}
	lost, err := s.lostManagers(ctx, m)
	if err != nil {
		return nil, err
	}
	all, rev, err := m.Local().List(ctx)
	if err == nil {
		err = checkCluster(s.etcdDir(), all, rev, id)
	}
	if err != nil {
		return nil, fmt.Errorf("manager %s has no state to continue with: %w", s.Name, err)
	}
	now := time.Now().UTC()
	plan := takeoverPlan{self: s.Name, lost: lost, contact: m.Leadership.LastContact(), now: now,
		epoch: NewEpoch(max(rev, id.Epoch), now, now)}
	if err := plan.build(all); err != nil {
		return nil, err
	}
	if s.Secrets.Locked() {
		plan.note("warning: %s is locked; tasks that need secrets wait for warrenctl cluster unlock", s.Name)
	}
	if confirmed != "" {
		if err := s.commitTakeover(context.WithoutCancel(ctx), m, &plan); err != nil {
			return nil, err
		}
	}
	return &rpc.TakeOverResponse{Node: s.Name, Lost: lost, Consequences: plan.notes, Operations: plan.operations}, nil
}

// lostManagers returns the members that do not answer. It fails if the cluster works, or is about to.
func (s *Service) lostManagers(ctx context.Context, m *etcd.Server) (lost []string, err error) {
	// A manager on a slow link may miss a probe and yet answer a read.
	reading, cancel := context.WithTimeout(ctx, lostTimeout)
	defer cancel()
	_, readErr := m.Store().Get(reading, clusterKey)
	members, err := m.Members.List(ctx)
	if err != nil {
		return nil, err
	}
	voters, reachable := 0, 0
	for _, x := range members {
		if !x.Reachable {
			lost = append(lost, x.Name)
		}
		if x.Learner {
			continue
		}
		voters++
		if x.Reachable {
			reachable++
		}
	}
	works := readErr == nil || 2*reachable > voters
	if !works && len(members) > 2 { // another manager may reach more than this one
		works = Recovery{DataDir: s.DataDir}.checkOthersLost(ctx) != nil
	}
	if works {
		return nil, fmt.Errorf("%w: the cluster has a working leader, so there is nothing to take over\n"+
			"try: warrenctl cluster status; to move the work off a machine: warrenctl node drain NAME", store.ErrForbidden)
	}
	slices.Sort(lost)
	return lost, ctx.Err()
}

// commitTakeover builds the new store beside the old one. Saving the identity decides the takeover: before that a
// kill changes nothing, and after it the next process finishes the work.
func (s *Service) commitTakeover(ctx context.Context, m *etcd.Server, plan *takeoverPlan) error {
	r := Recovery{DataDir: s.DataDir}
	err := r.restore(ctx, Identity{Name: s.Name, Epoch: plan.epoch, TakeoverEpoch: plan.epoch}, plan.objects)
	if err == nil {
		_, err = s.lostManagers(ctx, m) // they may be back by now
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(r.newStoreDir()))
	}
	err = s.Update(func(id *Identity) {
		id.TakingOver, id.Epoch, id.Leases = true, plan.epoch, longestLease(plan.objects)
		id.TakeoverEpoch, id.Origin = plan.epoch, id.Origin.continued(plan.epoch)
	})
	if err != nil {
		return errors.Join(err, s.Identity().Save(s.DataDir)) // one of its two files may have been written
	}
	s.Log.Info("this manager takes over", "without", plan.lost, "epoch", plan.epoch, "by", store.Author(ctx))
	s.Autolock.OnChange(why.UserChange{At: plan.now, Author: store.Author(ctx), Verb: "took over", Key: clusterKey})
	s.Restart(ErrRestart)
	return nil
}

// finishTakeover puts the store in place that an earlier process has built. It can be repeated after a kill.
func (m *Member) finishTakeover() error {
	id, r := m.Identity(), Recovery{DataDir: m.DataDir}
	if !id.TakingOver {
		return nil
	}
	_, err := os.Stat(r.newStoreDir())
	if err == nil {
		_, err = r.replaceStore(id.Epoch)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("finish the takeover: %w", err)
	}
	return m.Update(func(id *Identity) { id.TakingOver, id.Managers, id.Standbys = false, nil, nil })
}

// partnerTimeout is how long a machine that has booted waits for a manager that may have taken over. Its own network
// may not be up yet, but the other machine may also be gone for good.
const partnerTimeout = 10 * time.Second

// YieldToTakeover steps down if another manager has taken over while this one was away. It comes before any task
// starts, since the store here would still give them the volumes.
func (m *Member) YieldToTakeover(ctx context.Context, booted bool) error {
	s, others := m.Etcd.Load(), m.OtherMembers()
	voters := slices.DeleteFunc(m.KnownMembers(), func(x etcd.Member) bool { return x.Learner })
	votes := slices.ContainsFunc(voters, func(x etcd.Member) bool { return x.Name == m.Name })
	if len(others) == 0 || !votes {
		return nil
	}
	select {
	case <-m.modes.listed.Done():
	case <-s.Done():
	case <-ctx.Done():
	case <-time.After(partnerTimeout):
	}
	isWitness := func(x etcd.Member) bool { return m.modes.of(x.Name).mode == v1.ManagerWitness }
	if len(slices.DeleteFunc(voters, isWitness)) > 2 {
		return nil
	}
	for began := time.Now(); ctx.Err() == nil; delay.Sleep(ctx, retryInterval/4) {
		answered, err := s.Members.CheckSuperseded(ctx)
		if err != nil {
			s.StopWith(err)
		}
		if s.Err() != nil {
			return m.Ended(ctx, s.Err())
		}
		if answered || !booted || time.Since(began) > partnerTimeout {
			break
		}
	}
	return ctx.Err()
}
