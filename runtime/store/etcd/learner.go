package etcd

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/raft/v3/raftpb"

	"warren.io/warren/runtime/internal/delay"
)

// defaultDivergedAfter is how long a learner may accept nothing from a new leader.
const defaultDivergedAfter = time.Minute

// ErrDiverged ends a learner that has entries which the only voter has lost. To raft that is impossible, so the
// learner would never follow again.
var ErrDiverged = fmt.Errorf("%w: the leader has lost changes that this manager has", ErrRecovered)

// hasOtherVoters reports whether a member depends on others. Learners make no difference to it.
func hasOtherVoters(s *etcdserver.EtcdServer) bool {
	members := s.Cluster().Members()
	return len(members) > 1 && slices.ContainsFunc(members, func(m *membership.Member) bool {
		return m.ID != s.MemberID() && !m.IsLearner
	})
}

// superviseLearner does for a learner what elections do for a voter. It returns when this member votes or ends.
func (srv *Server) superviseLearner() {
	applied, progressed := srv.server.AppliedIndex(), time.Now()
	for delay.Sleep(srv.ended, slowPollInterval) {
		if self := srv.Members.self(); self != nil && !self.IsLearner {
			select {
			case <-srv.readyCh:
				return
			default: // a member that joins takes itself for a voter until it has the log
				progressed = time.Now()
				continue
			}
		}
		srv.forgetSilentLeader()
		if now := srv.server.AppliedIndex(); now != applied || !srv.mayLackTerm() {
			applied, progressed = now, time.Now()
		}
		if time.Since(progressed) > cmp.Or(srv.config.divergedAfter, defaultDivergedAfter) {
			if srv.isAheadOfLeader() {
				srv.stop(ErrDiverged)
			}
			progressed = time.Now()
		}
	}
}

// forgetSilentLeader keeps a learner from naming a dead leader forever. The next heartbeat corrects a mistake.
func (srv *Server) forgetSilentLeader() {
	leader := srv.server.Cluster().Member(srv.server.Leader())
	if leader == nil || srv.peers.isConnected(leader) || srv.Leadership.CheckLeader(srv.ended) == nil {
		return
	}
	id := uint64(srv.server.MemberID())
	_ = srv.server.Process(srv.ended, &raftpb.Message{Type: raftpb.MsgForgetLeader.Enum(), From: &id, To: &id})
}

// startHeader has the term of the only voter, and the index with which it has started.
const startHeader = "Warren-Start"

// isAheadOfLeader asks whether the leader has started with fewer entries than this member has from earlier terms.
// A member that merely waits for a snapshot has not.
func (srv *Server) isAheadOfLeader() bool {
	leader := srv.server.Cluster().Member(srv.server.Leader())
	if leader == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(srv.ended, locateTimeout)
	defer cancel()
	resp, err := srv.peers.call(ctx, http.MethodGet, srv.peers.urlOf(leader)+"/raft/probing")
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	var term, index uint64
	_, err = fmt.Sscan(resp.Header.Get(startHeader), &term, &index)
	return err == nil && srv.server.Term() < term && srv.server.AppliedIndex() > index
}

// mayLackTerm reports whether this member has entries, but is not known to have any from the present leader.
func (srv *Server) mayLackTerm() bool {
	if srv.server.Leader() == 0 || srv.server.AppliedIndex() == 0 || srv.disk.checkStalled() != nil {
		return false
	}
	status, ok := srv.raftStatus()
	return !ok || status.ID != uint64(srv.server.MemberID()) || status.GetTerm() > srv.server.Term()
}

// CheckSuperseded asks the other members whether one has continued without this one, and fails with ErrRecovered if
// so. answered reports whether all have denied it.
func (ms *Members) CheckSuperseded(ctx context.Context) (answered bool, err error) {
	others := ms.peers.others()
	var urls []string
	for _, m := range others {
		urls = append(urls, m.URL)
	}
	answers := ms.peers.identifyAll(ctx, urls)
	answered = true
	for _, m := range others {
		if answers[m.URL].name != m.Name {
			answered = false
		} else if answers[m.URL].supersedes {
			return false, ErrRecovered
		}
	}
	return answered, nil
}

// LastContact returns about when this member last knew a leader. It is zero if it has not since its start.
func (l *Leadership) LastContact() time.Time {
	if l.watch == nil || !l.followed.Load() {
		return time.Time{}
	}
	return time.Now().Add(-l.LeaderlessFor())
}
