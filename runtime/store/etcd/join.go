package etcd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/config"
)

const (
	// maxLearners is how many members may be joining at a time, with those that have given up.
	maxLearners = 5
	// changeTimeout limits a membership change, attemptTimeout each attempt at it. retryInterval is the wait between other attempts.
	changeTimeout  = 15 * time.Second
	attemptTimeout = time.Second
	retryInterval  = 200 * time.Millisecond
	// maxAgreeAttempts is how often the members are asked until they agree.
	maxAgreeAttempts = 25
	// joiningPrefix begins the mark of a first start that is a join.
	joiningPrefix = "joining "
)

// Errors of joining. Use errors.Is.
var (
	// ErrMemberExists means that a voting member has this name. If it has lost its data, Remove it first.
	ErrMemberExists = errors.New("a manager of this name is already a member")
	// ErrJoinExpired means that a JoinInfo was used for a start that did not finish, or that its member was removed. Members.Add makes a
	// new one.
	ErrJoinExpired = errors.New("this node's membership as a manager is no longer valid; join again")
	// ErrRemoved means that the others have removed this member. Its directory is of no more use.
	ErrRemoved = errors.New("this manager was removed from the cluster")
	// ErrRecovered means that the cluster was recovered from a backup or from another manager's store, and that the store in this directory
	// is no longer valid.
	ErrRecovered = errors.New("the cluster was recovered without this manager")
)

// JoinInfo is what a new member needs to join. It can be used once.
type JoinInfo struct {
	ID    uint64   `json:"id"`
	Peers []string `json:"peers"` // of the members, HOST:PORT
}

// Exists reports whether a directory has a member that Start can run. One that has not finished its first start does not count.
func Exists(dir string) bool {
	_, member := os.Stat(filepath.Join(dir, "member"))
	_, mark := os.Stat(filepath.Join(dir, firstStart))
	return member == nil && errors.Is(mark, os.ErrNotExist)
}

// Join runs a member that Members.Add has added, in a directory that has none. It returns when the member runs: its Handler must be served
// then, since the others send it the data. When Ready is closed the member has joined, and Start is to be used from then on. If Join ends
// before that, begin again with Members.Add.
func Join(ctx context.Context, config Config, j JoinInfo) (*Server, error) {
	srv, err := newServer(config)
	if err == nil && !config.Peer.enabled() {
		err = errors.New("a manager needs an address to join others")
	}
	if err == nil {
		err = srv.dir.open(&j)
	}
	if err != nil {
		return nil, fmt.Errorf("join the managers: %w", err)
	}
	settings, err := srv.peers.joinConfig(ctx, j)
	if err == nil {
		err = srv.dir.markFirstStart(&j)
	}
	if err == nil {
		err = srv.run(ctx, settings)
	}
	if err != nil {
		srv.Close()
		return nil, fmt.Errorf("join the managers: %w", err)
	}
	return srv, nil
}

// joinConfig asks the members for their list, and finds the new member in it.
func (p *peers) joinConfig(ctx context.Context, j JoinInfo) (config.ServerConfig, error) {
	settings, err := p.serverConfig()
	if err != nil {
		return settings, err
	}
	members, err := p.fetchMembers(ctx, j.Peers)
	if err != nil {
		return settings, err
	}
	settings.NewCluster, settings.InitialPeerURLsMap = false, types.URLsMap{}
	for _, m := range members {
		urls, err := types.NewURLs(m.PeerURLs)
		if err != nil {
			return settings, err
		}
		name := m.ID.String()
		if uint64(m.ID) == j.ID {
			name = p.config.Name
			if m.Name != name || m.PeerURLs[0] != p.config.Peer.url() {
				return settings, fmt.Errorf("the new member is %q at %s, but this manager is %q at %s", m.Name, m.PeerURLs[0], name, p.config.Peer.url())
			}
		}
		settings.InitialPeerURLsMap[name] = urls
	}
	if settings.InitialPeerURLsMap[p.config.Name] == nil {
		return settings, ErrJoinExpired
	}
	return settings, nil
}
