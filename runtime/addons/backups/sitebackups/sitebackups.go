// Package sitebackups is a node's part in BackupTargets: it makes the backups of its series, and stores those of other
// nodes.
package sitebackups

import (
	"context"
	"encoding/json"
	"io"
	"sync"

	"github.com/go-logr/logr"
	"golang.org/x/time/rate"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// Machine has the data that is backed up.
type Machine interface {
	CaptureVolume(ctx context.Context, id string, o blocks.Options) (blocks.Result, error)
	CaptureVolumes(ctx context.Context, ids []string, options []blocks.Options) ([]blocks.Result, error)
	ListImages(ctx context.Context) ([]host.Image, error)
	ExportImages(ctx context.Context, w io.Writer, names, without []string) error
}

// Node implements backupseries.Host. It is made before the node has started, so it asks for what comes later.
type Node struct {
	Version, DataDir string
	HostPaths        []string // below which directories may be targets
	// AllowedPaths, if set, takes the place of HostPaths.
	AllowedPaths *host.AllowedPaths
	Log          logr.Logger

	Name, Cluster func() string
	Machine       func() (Machine, error)
	// Decrypt opens what the leader has sealed for this node.
	Decrypt func(host.Source) (map[string][]byte, error)
	// Dial connects to another node, or to a manager that passes calls on.
	Dial func(node string) (rpc.BackupObjectsClient, error)
	// OnBackup is told of each attempt, and of the bytes that it has stored.
	OnBackup func(target string, sent int64, err error)

	// Store returns the cluster with the values of its Secrets, and State a backup of it. Both need a manager.
	Store func() (store.Store, error)
	State func(context.Context) (*backup.Backup, error)
	// BeforeState, if set, is called between reading the state and sending it to a target. An error prevents that.
	BeforeState func(ctx context.Context, target string) error
	// IsManager reports whether a node keeps the store.
	IsManager func(node string) bool
	// Recovered, if set, is closed once the node has tried to import the images of a recovered site, or has none.
	Recovered chan struct{}
	// Succession, if set, keeps a machine that was replaced from writing.
	Succession Succession

	unlocked    sync.Map // by the name of the BackupTarget
	readers     sync.Map // by URL and series
	directories sync.Map // the targets on this machine, by path

	mu      sync.Mutex
	links   map[string]*link
	writers map[string]*writer // by directory
}

// link is the way to a target. The rounds that run at the same time share it, and so its limit on bandwidth.
type link struct {
	location target.Location
	direct   target.Target // nil for another node
	remote   remote
	slots    semaphore
	users    int
}

// parallelBackups bounds the memory for one target, but lets small volumes pass a large one.
const parallelBackups = 2

func (n *Node) newLink(g grant, bandwidth meta.Bytes) (l *link, err error) {
	l = &link{slots: make(semaphore, parallelBackups)}
	if l.location, err = target.Parse(g.URL); err != nil {
		return nil, err
	}
	switch {
	case l.location.Kind != target.Node:
		l.direct, err = target.Open(l.location, target.Options{Credentials: g.Credentials, BytesPerSecond: int64(bandwidth)})
	case l.location.Host == n.Name():
		l.direct, err = n.openDirectory(l.location, bandwidth)
	default:
		l.remote = remote{dial: n.Dial, node: l.location.Host, url: g.URL}
		if bandwidth > 0 {
			l.remote.limit = rate.NewLimiter(rate.Limit(bandwidth), chunkSize)
		}
	}
	return l, err
}

func (l *link) targetFor(g grant) target.Target {
	if l.direct != nil {
		return l.direct
	}
	r := l.remote
	r.target, r.volume, r.proof = g.Target, g.Key.Series().Name, g.proof()
	return r
}

// useLink returns the link to a target, which is closed when its last user is done.
func (n *Node) useLink(g grant, bandwidth meta.Bytes) (l *link, done func(), err error) {
	text, err := json.Marshal([]any{g.URL, g.Credentials, bandwidth})
	if err != nil {
		return nil, nil, err
	}
	fresh, err := n.newLink(g, bandwidth) // without the lock, since a directory may hang; it holds nothing yet
	if err != nil {
		return nil, nil, err
	}
	key := string(text)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.links == nil {
		n.links = map[string]*link{}
	}
	if n.links[key] == nil {
		n.links[key] = fresh
	}
	l = n.links[key]
	l.users++
	return l, func() {
		if n.leaveLink(key) && l.direct != nil {
			_ = l.direct.Close() // what was stored is durable
		}
	}, nil
}

func (n *Node) leaveLink(key string) (wasLast bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[key]
	l.users--
	if l.users == 0 {
		delete(n.links, key)
	}
	return l.users == 0
}

type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	if !chans.Send(ctx, s, struct{}{}) {
		return ctx.Err()
	}
	return nil
}

func (s semaphore) release() { <-s }
