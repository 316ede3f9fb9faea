package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
)

// Member is one of the managers that share the store.
type Member struct {
	Name      string
	ID        uint64
	URL       string // for the other members
	Learner   bool   // it receives everything but does not vote yet
	Leader    bool
	Reachable bool   // it has just answered
	Fault     string // why it is not reachable, if it has said so
}

// peers are the members as this one calls them.
type peers struct {
	*instance
	http *http.Client // nil without an address; there are no others then

	mu      sync.Mutex
	detours map[types.ID]detour
}

// known lists the members without asking them.
func (p *peers) known() []Member {
	lead := p.server.Leader()
	var out []Member
	for _, m := range p.server.Cluster().Members() {
		x := Member{Name: m.Name, ID: uint64(m.ID), Learner: m.IsLearner, Leader: m.ID == lead}
		x.URL = p.urlOf(m)
		out = append(out, x)
	}
	return out
}

// isOnlyVoter reports whether no other member could lead.
func (p *peers) isOnlyVoter() bool {
	return !slices.ContainsFunc(p.others(), func(m Member) bool { return !m.Learner })
}

// others lists the members that this one can call.
func (p *peers) others() []Member {
	if p.http == nil {
		return nil
	}
	return slices.DeleteFunc(p.known(), func(m Member) bool { return m.ID == uint64(p.server.MemberID()) })
}

// call makes one call to another member, which answers with StatusGone if the cluster was recovered without this one.
func (p *peers) call(ctx context.Context, method, url string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return nil, err
	}
	if p.server != nil {
		req.Header.Set(clusterHeader, p.clusterID())
	}
	return p.http.Do(req)
}

// probe finds out which members answer.
func (p *peers) probe(ctx context.Context, members []Member) []Member {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var all sync.WaitGroup
	for i := range members {
		m := &members[i]
		if m.ID == uint64(p.server.MemberID()) {
			m.Reachable = true
		} else if p.http != nil {
			all.Go(func() { *m = p.probeMember(ctx, *m) })
		}
	}
	all.Wait()
	return members
}

// probeMember finds out whether a member is at its address. Another one may be there by now.
func (p *peers) probeMember(ctx context.Context, m Member) Member {
	m.Reachable = false
	resp, err := p.call(ctx, http.MethodGet, m.URL+"/raft/probing")
	if err != nil {
		return m
	}
	resp.Body.Close()
	if resp.TLS != nil && resp.TLS.PeerCertificates[0].Subject.CommonName == m.Name {
		m.Reachable, m.Fault = resp.StatusCode == http.StatusOK, resp.Header.Get(faultHeader)
	}
	if !m.Reachable {
		return m
	}
	if err := p.config.Peer.admit(ctx, m.URL); err != nil {
		m.Reachable, m.Fault = false, err.Error()
	}
	return m
}

// removalCause asks the other members why etcd has ended as one that is no longer a member, since etcd says only that. It does not wait
// long: the tasks of this node soon count as lost.
func (p *peers) removalCause() error {
	if len(p.others()) > 0 && p.isOnlyVoter() { // nobody could have removed it
		return ErrRecovered
	}
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	var all sync.WaitGroup
	var recovered atomic.Bool
	for _, m := range p.others() {
		all.Go(func() {
			resp, err := p.call(ctx, http.MethodGet, m.URL+"/raft/probing")
			if err != nil {
				return
			}
			resp.Body.Close()
			if resp.StatusCode == http.StatusGone {
				recovered.Store(true)
				cancel()
			}
		})
	}
	all.Wait()
	if recovered.Load() {
		return ErrRecovered
	}
	return ErrRemoved
}

// fetchMembers returns the members on which all that answer agree. Some may not know the new member yet, and etcd asks any of them.
func (p *peers) fetchMembers(ctx context.Context, peers []string) ([]*membership.Member, error) {
	for tries := 0; ; tries++ {
		members, agreed, err := p.fetchFromAll(ctx, peers)
		if err != nil || agreed || tries == maxAgreeAttempts {
			return members, err
		}
		p.sleep(ctx, retryInterval)
	}
}

func (p *peers) fetchFromAll(ctx context.Context, peers []string) (members []*membership.Member, agreed bool, err error) {
	var all []string
	failed := errors.New("no other manager is known")
	for _, peer := range peers {
		some, err := p.fetchFrom(ctx, peer)
		if err != nil {
			failed = err
			continue
		}
		all = append(all, fmt.Sprint(memberSet(some)))
		if len(some) > len(members) {
			members = some
		}
	}
	if len(all) == 0 {
		return nil, false, fmt.Errorf("query the other managers: %w", failed)
	}
	return members, len(slices.Compact(all)) == 1, nil
}

// memberSet returns what must be the same in the lists of all members.
func memberSet(members []*membership.Member) (out []string) {
	for _, m := range members {
		out = append(out, m.ID.String()+" "+strings.Join(m.PeerURLs, " "))
	}
	slices.Sort(out)
	return out
}

func (p *peers) fetchFrom(ctx context.Context, peer string) (members []*membership.Member, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	resp, err := p.call(ctx, http.MethodGet, "https://"+peer+"/members")
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", peer, resp.Status)
	}
	return members, json.NewDecoder(http.MaxBytesReader(nil, resp.Body, 1<<20)).Decode(&members)
}

// proxyWarnings warns if the environment has etcd call other managers through a proxy.
func (p *peers) proxyWarnings() (out []string) {
	for _, m := range p.others() {
		req, err := http.NewRequest(http.MethodGet, m.URL, nil)
		if err != nil {
			continue
		}
		if proxy, err := http.ProxyFromEnvironment(req); err == nil && proxy != nil {
			out = append(out, fmt.Sprintf("manager %s is reached through the proxy %s; add %s to NO_PROXY", m.Name, proxy.Redacted(), req.URL.Hostname()))
		}
	}
	return out
}

// handOverTimeout is how long another member may take to become the leader.
const handOverTimeout = 2 * time.Second

// handOver transfers the lead to another voter.
func (p *peers) handOver(ctx context.Context, to []Member) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	self := uint64(p.server.MemberID())
	for _, m := range p.preferredFirst(to) {
		if m.ID != self && !m.Learner && m.Reachable {
			return p.server.MoveLeader(ctx, self, m.ID)
		}
	}
	return fmt.Errorf("%w: no other manager can become the leader", ErrQuorumLoss)
}

// countVoters counts the members that vote, and those of them that are reachable.
func countVoters(members []Member) (voters, reachable int) {
	for _, m := range members {
		if m.Learner {
			continue
		}
		voters++
		if m.Reachable {
			reachable++
		}
	}
	return voters, reachable
}

func majority(voters int) int { return voters/2 + 1 }
