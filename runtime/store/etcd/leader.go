package etcd

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcdstore"
	"warren.io/warren/runtime/store/migrations"
)

const leaderKey = etcdstore.LeaderKey

// leaderRecord is the value of leaderKey. Member is for people who look at it.
type leaderRecord struct {
	etcdstore.Stamp
	Member string `json:"member"`
	Nonce  string `json:"nonce"`
}

// claimRetry is the wait after a claim has failed.
const claimRetry = 200 * time.Millisecond

// unfitTimeout is how long a leader keeps the lead if its disk accepts no commits. If all disks are full, the lead goes round at this pace.
const unfitTimeout = 5 * time.Second

// Leadership is the lead of one of the managers, whose controllers run.
type Leadership struct {
	*instance
	dir          *dataDir
	peers        *peers
	watch        *leaderWatch // nil without an address
	leading      atomic.Bool
	followed     atomic.Bool
	skipHandover atomic.Bool
	offers       map[string]offer // of a witness, by the name of the member
}

// HasFollowed reports whether Lead has seen another member lead.
func (l *Leadership) HasFollowed() bool { return l.followed.Load() }

// resignIfUnfit transfers the lead if this member cannot commit: its controllers could do nothing, and those of another member can.
func (l *Leadership) resignIfUnfit() {
	if l.checkFit() != nil {
		l.Resign()
	}
}

// checkFit fails if this member cannot commit as a leader must. Only a single member may use the reserve.
func (l *Leadership) checkFit() error {
	if voters, _ := countVoters(l.peers.known()); voters > 1 {
		return l.dir.checkFree(l.config.MinFree)
	}
	return l.dir.checkCommit(nil)
}

// errRaced means that somebody else has written the key. A new leader may not have caught up with its predecessor yet.
var errRaced = errors.New("the leader's key has changed")

// errDeposed is the cause with which the context of a former leader ends.
var errDeposed = fmt.Errorf("deposed: %w", store.ErrFenced)

// Lead calls fn each time this member becomes the leader, until ctx ends or fn returns by itself. Taking the lead costs one commit; keeping
// it costs none. Once another member leads, every commit through fn's store fails with store.ErrFenced; as soon as this member knows, fn's
// context ends, and fn must return. Only one Lead may run at a time, since a second one would fence the first.
func (l *Leadership) Lead(ctx context.Context, fn func(context.Context, store.Store) error) error {
	if !l.leading.CompareAndSwap(false, true) {
		return errors.New("lead: this member is already the leader")
	}
	defer l.leading.Store(false)
	told := ""
	for {
		if err := l.awaitElection(ctx); err != nil {
			return fmt.Errorf("lead: %w", err)
		}
		if l.disk.checkStalled() != nil {
			if l.disk.ticking.Load() { // only the database waits, so the others see no reason for an election
				l.Resign()
			}
			l.sleep(ctx, progressInterval)
			continue
		}
		if l.yieldIfWitness(ctx) { // before its controllers start, since each term gives silent nodes more time
			continue
		}
		rev, err := l.claim(ctx)
		if err != nil {
			if err.Error() != told && !errors.Is(err, errRaced) { // a full disk stays full for a while
				l.log.Error(err, "Cannot become the leader")
			}
			told = err.Error()
			switch {
			case l.checkFit() != nil:
				l.sleep(ctx, unfitTimeout)
				l.resignIfUnfit()
			case !errors.Is(err, errRaced):
				l.sleep(ctx, claimRetry)
			}
			continue
		}
		l.log.Info("Leading", "revision", rev)
		again, err := l.run(ctx, rev, fn)
		if !again {
			return err
		}
		l.log.Info("No longer leading", "revision", rev)
	}
}

// awaitElection waits until raft has elected this member.
func (l *Leadership) awaitElection(ctx context.Context) error {
	for {
		changed := l.server.LeaderChangedNotify()
		if err := errors.Join(ctx.Err(), l.err()); err != nil {
			return err
		}
		if leader := l.server.Leader(); leader == l.server.MemberID() {
			return nil
		} else if leader != 0 {
			l.followed.Store(true)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-l.ended.Done():
		}
	}
}

// claim migrates the store, and writes the leader's key, which records that and fences earlier leaders. It replaces only the
// key that this member has seen, so that one that was away and does not know yet cannot take the lead from its successor.
func (l *Leadership) claim(ctx context.Context) (store.Revision, error) {
	if err := errors.Join(l.checkRunning(), l.checkFit()); err != nil {
		return 0, err
	}
	value, err := json.Marshal(leaderRecord{etcdstore.Stamp{Version: migrations.Version}, l.config.Name, rand.Text()})
	if err != nil {
		return 0, err
	}
	ctx, release, err := l.watch.awaitLeader(ctx)
	if err != nil {
		return 0, err
	}
	defer release()
	seen, err := l.client.Get(ctx, leaderKey, clientv3.WithSerializable())
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", leaderKey, err)
	}
	rev, version := int64(0), ""
	for _, kv := range seen.Kvs {
		rev, version = kv.ModRevision, etcdstore.VersionIn(kv.Value)
	}
	if err := migrations.Check(version); err != nil {
		l.stop(fmt.Errorf("the store: %w", err)) // so that raft elects another member
		return 0, err
	}
	if err := l.store.Migrate(ctx, version); err != nil {
		return 0, err
	}
	resp, err := l.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(leaderKey), "=", rev)).
		Then(clientv3.OpPut(leaderKey, string(value))).Commit()
	switch {
	case err != nil:
		return 0, fmt.Errorf("write %s: %w", leaderKey, err)
	case !resp.Succeeded:
		return 0, errRaced
	}
	return resp.Header.Revision, nil
}

// run calls fn behind the fence. again reports whether it has ended because another member leads.
func (l *Leadership) run(ctx context.Context, rev store.Revision, fn func(context.Context, store.Store) error) (again bool, err error) {
	inner, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		cancel(l.awaitDeposed(inner, rev))
	}()
	err = fn(inner, l.store.Fenced(leaderKey, rev))
	lost := context.Cause(inner)
	cancel(nil)
	<-watched
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case l.err() != nil:
		return false, l.err()
	}
	return errors.Is(lost, errDeposed) || errors.Is(err, store.ErrFenced), err
}

// awaitDeposed waits until another member leads, and returns the cause. As long as raft names this member and the key is unchanged, the
// lead is kept, however often raft votes.
func (l *Leadership) awaitDeposed(ctx context.Context, rev store.Revision) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	key := l.client.Watch(ctx, leaderKey, clientv3.WithRev(rev+1))
	for {
		changed := l.server.LeaderChangedNotify()
		if !l.leads() && l.server.Leader() != 0 {
			return errDeposed
		}
		// A stalled member would not learn of a successor. And if there is none, nodes need a new grace period, since
		// their heartbeats were refused.
		var stalled <-chan struct{}
		if !l.peers.isOnlyVoter() {
			stalled = l.disk.untilStalled().Done()
		}
		select {
		case <-stalled:
			return errDeposed
		case <-changed:
		case <-key: // somebody has written it, or the watch is broken and would not tell
			return errDeposed
		case <-time.After(unfitTimeout):
			l.resignIfUnfit()
			l.yieldIfWitness(ctx)
		case <-l.ended.Done():
			return l.err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// CheckLeader fails if no majority can be expected to answer for a while: there is no leader, or it does not answer.
func (l *Leadership) CheckLeader(ctx context.Context) error {
	if l.leads() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	for _, m := range l.peers.others() {
		if m.Leader && l.peers.probeMember(ctx, m).Reachable {
			return nil
		}
	}
	return errors.New("no leader answers")
}

// AwaitCutOff waits until this member has refused commits for a time because it has no leader, and returns the reason,
// which is a store.ErrUnavailable. The time counts from the call at the earliest. If ctx ends first, it returns that error.
func (l *Leadership) AwaitCutOff(ctx context.Context, lasting time.Duration) error {
	if l.watch == nil { // there are no others
		<-ctx.Done()
		return ctx.Err()
	}
	return l.watch.awaitCutOff(ctx, lasting)
}

// LeaderlessFor returns how long there has been no leader, or a stalled disk has kept this member from following one.
// What Server.Local returns may be that old. It is called with each heartbeat of a node.
func (l *Leadership) LeaderlessFor() (age time.Duration) {
	if l.watch != nil {
		age = l.watch.leaderlessFor()
	}
	if waited, _ := l.disk.state(); l.disk.checkStalled() != nil {
		return max(age, waited)
	}
	return age
}

// Resign transfers the lead before this member ends, if another one can take it. That saves the others an election.
func (l *Leadership) Resign() {
	if l.skipHandover.Load() || l.watch == nil || !l.leads() || errors.Is(l.err(), ErrBroken) {
		return
	}
	others := l.peers.probe(context.Background(), l.peers.others())
	if _, reachable := countVoters(others); reachable == 0 {
		return
	}
	if err := l.peers.handOver(context.Background(), others); err != nil {
		l.log.Info("Cannot transfer leadership", "cause", err.Error())
	}
}

// SkipHandover says that the other members cannot hear this one on their present connections, as when its address has changed. It will end
// without transferring the lead, and the others elect a leader sooner.
func (l *Leadership) SkipHandover() { l.skipHandover.Store(true) }
