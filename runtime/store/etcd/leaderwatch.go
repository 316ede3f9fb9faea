package etcd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

const (
	// pollInterval is how often a member that can have others looks for a leader: etcd notifies about a new leader, not about a lost one.
	pollInterval = peerTick * time.Millisecond
	// slowPollInterval is the same while there are no others.
	slowPollInterval = time.Second
	// electionTimeout is how long commits wait for a new leader while a majority is reachable.
	electionTimeout = 2 * peerElectionTicks * peerTick * time.Millisecond
	// settleDelay is how long after the first entry of a new leader earlier requests may still be answered: the log has everything that was
	// not lost before that entry. settleTimeout is how long to wait for that entry.
	settleDelay   = 50 * time.Millisecond
	settleTimeout = 2 * time.Second
	// probeInterval is how often the others are probed while there is no leader.
	probeInterval = 500 * time.Millisecond
)

// errLeaderChanged ends the wait for an answer.
var errLeaderChanged = errors.New("the leader changed before the answer came")

// leaderWatch knows whether a majority can be expected to answer. Without it, a commit that was sent to a dead leader, or to none, would
// wait until etcd gives up: more than five seconds.
type leaderWatch struct {
	*instance
	peers   *peers
	current func() types.ID // returns the leader as etcd knows it now, or 0

	mu         sync.Mutex
	term       context.Context // of all requests under this leader; ends with a cause
	endTerm    context.CancelCauseFunc
	leader     types.ID
	leaderSeen time.Time // when there was last a leader
	lastProbe  time.Time // of the other members
	refusal    error     // why no answer can be expected
	changed    chans.Signal
	verdicts   chans.Signal // when a refusal begins or ends
}

func newLeaderWatch(p *peers) *leaderWatch {
	w := &leaderWatch{instance: p.instance, peers: p, leaderSeen: time.Now()}
	w.current = func() types.ID { return w.server.Leader() }
	w.term, w.endTerm = context.WithCancelCause(context.Background())
	return w
}

// nextTerm begins a new term. The old one ends soon after when is closed, or at once if it is nil. The mutex is held.
func (w *leaderWatch) nextTerm(cause error, when <-chan struct{}) {
	end := w.endTerm
	if when == nil {
		end(cause)
	} else {
		go func() {
			select {
			case <-when:
			case <-time.After(settleTimeout):
			}
			time.AfterFunc(settleDelay, func() { end(cause) })
		}()
	}
	w.term, w.endTerm = context.WithCancelCause(context.Background())
	w.changed.Broadcast()
}

func (w *leaderWatch) state() (term context.Context, changed <-chan struct{}, refusal error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.term, w.changed.Next(), w.refusal
}

// leaderlessFor returns how long there has been no leader.
func (w *leaderWatch) leaderlessFor() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leader != 0 {
		return 0
	}
	return time.Since(w.leaderSeen)
}

// run watches for changes of the leader until the member ends.
func (w *leaderWatch) run() {
	ticks := time.NewTicker(pollInterval)
	defer ticks.Stop()
	slow := false
	first := w.server.FirstCommitInTermNotify()
	for {
		changed := w.server.LeaderChangedNotify()
		w.poll(first)
		first = w.server.FirstCommitInTermNotify()
		if alone := len(w.server.Cluster().Members()) < 2; alone != slow {
			slow = alone
			ticks.Reset(map[bool]time.Duration{true: slowPollInterval, false: pollInterval}[slow])
		}
		select {
		case <-ticks.C:
		case <-changed:
		case <-w.ended.Done():
			return
		}
	}
}

// poll looks at the leader. first is closed when the first entry of a new term is committed.
func (w *leaderWatch) poll(first <-chan struct{}) {
	now, leader := time.Now(), w.current()
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case leader != 0:
		if w.leaderSeen = now; w.refusal != nil {
			w.setRefusal(nil)
			w.log.Info("There is a leader again")
		}
		if leader != w.leader {
			w.leader = leader
			w.nextTerm(errLeaderChanged, first)
		}
		w.changed.Broadcast() // a request may have found no leader between two polls that both find the same one
		return
	case w.leader != 0:
		w.leader, w.lastProbe = 0, time.Time{}
	}
	if now.Sub(w.lastProbe) >= probeInterval {
		w.lastProbe = now
		go w.checkQuorum()
	}
}

// checkQuorum probes the others, and decides whether to wait for a leader.
func (w *leaderWatch) checkQuorum() {
	voters, reachable := countVoters(w.peers.probe(context.Background(), w.peers.known()))
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leader != 0 || w.current() != 0 {
		return
	}
	var why error
	switch late := time.Since(w.leaderSeen) > electionTimeout; {
	case voters == 1 && reachable == 0:
		why = fmt.Errorf("%w: no quorum: the only voting manager is unreachable; if it is lost: warrenctl cluster takeover",
			store.ErrUnavailable)
	case reachable < majority(voters):
		why = fmt.Errorf("%w: no quorum: %d of %d managers reachable", store.ErrUnavailable, reachable, voters)
	case late:
		why = fmt.Errorf("%w: no leader yet: %d of %d managers reachable", store.ErrUnavailable, reachable, voters)
	}
	if why == nil && w.refusal == nil || why != nil && w.refusal != nil && why.Error() == w.refusal.Error() {
		return
	}
	w.setRefusal(why)
	if why != nil {
		w.log.Info("The store cannot accept commits", "reason", why.Error())
		w.nextTerm(why, nil)
	}
}

// setRefusal records why no answer can be expected, or nil. The mutex is held.
func (w *leaderWatch) setRefusal(why error) {
	if (why == nil) != (w.refusal == nil) {
		w.verdicts.Broadcast()
	}
	w.refusal = why
}

// verdict returns the refusal, and a channel that is closed when one begins or ends.
func (w *leaderWatch) verdict() (changed <-chan struct{}, refusal error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.verdicts.Next(), w.refusal
}

// awaitCutOff returns the refusal once it has lasted for a time since the call, or else the error of ctx.
func (w *leaderWatch) awaitCutOff(ctx context.Context, lasting time.Duration) error {
	for {
		changed, refusal := w.verdict()
		var lasted <-chan time.Time
		if refusal != nil {
			lasted = time.After(lasting)
		}
		select {
		case <-lasted:
			return refusal
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// awaitLeader waits while a leader is being elected, and fails if none can be. The context that it returns ends when the leader has
// changed, so that nobody waits for an answer that will not come.
func (w *leaderWatch) awaitLeader(ctx context.Context) (context.Context, func(), error) {
	if w == nil { // there are no others
		return ctx, func() {}, nil
	}
	for {
		term, changed, refusal := w.state()
		switch {
		case w.current() != 0:
			inner, cancel := context.WithCancelCause(ctx)
			stop := context.AfterFunc(term, func() { cancel(context.Cause(term)) })
			return inner, func() { stop(); cancel(nil) }, nil
		case refusal != nil:
			return nil, nil, refusal
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		case <-w.ended.Done():
			return nil, nil, w.checkRunning()
		}
	}
}
