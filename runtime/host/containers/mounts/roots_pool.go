package mounts

import (
	"crypto/rand"
	"io/fs"
	"strings"
	"sync"

	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/images"
)

// PooledRootPrefix begins the names of the snapshots in a Pool. They are named after no task, since their holders change.
const PooledRootPrefix = images.TaskPrefix + "root."

// RootPool passes root file systems from attempts that have ended to new ones of the same image. Making and removing
// a snapshot takes seven commits to containerd's databases, and reusing one takes none.
//
// A snapshot has one holder, and goes when that container does. The records of earlier holders may still name it.
type RootPool struct {
	Client *client.Client

	mu     sync.Mutex
	held   map[string]pooledRoot // by container
	offers int
}

// pooledRoot is a snapshot in a Pool.
type pooledRoot struct {
	key string
	// chain names the layers below it, and fresh is its top directory when it was new. Without them it is not reused.
	chain string
	fresh fs.FileInfo
	// offer is the number of the offer that has made it a spare, or 0 while it is in use. A spare has no files.
	offer int
}

func newPooledRoot() pooledRoot { return pooledRoot{key: PooledRootPrefix + rand.Text()} }

// hold records that a container uses a root.
func (p *RootPool) hold(container string, r pooledRoot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	meta.SetEntry(&p.held, container, r)
}

// claim returns the root that a container holds, and keeps others from taking it.
func (p *RootPool) claim(container string) (pooledRoot, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r, ok := p.held[container]
	if r.offer = 0; ok {
		p.held[container] = r
	}
	return r, ok
}

// offer lets others take the root of a container, whose files are gone.
func (p *RootPool) offer(container string, r pooledRoot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offers++
	r.offer = p.offers
	p.held[container] = r
}

// IsSpare reports whether others may take the root of a container.
func (p *RootPool) IsSpare(container string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held[container].offer > 0
}

func (p *RootPool) forget(container string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.held, container)
}

// take gives a spare to a container that holds no root. It chooses the oldest, whose holder is the next to go.
func (p *RootPool) take(container, chain string) (found pooledRoot, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var from string
	for holder, r := range p.held {
		if r.offer > 0 && r.chain == chain && (!ok || r.offer < found.offer) {
			from, found, ok = holder, r, true
		}
	}
	if found.offer = 0; ok {
		delete(p.held, from)
		p.held[container] = found
	}
	return found, ok
}

// dropSpares forgets all spares, and returns their keys.
func (p *RootPool) dropSpares() (keys []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for holder, r := range p.held {
		if r.offer > 0 {
			keys = append(keys, r.key)
			delete(p.held, holder)
		}
	}
	return keys
}

// Adopt finds the holders after a restart. Of the containers that name a snapshot, at most one has a process. None of
// these snapshots is reused: after a power cut, nobody knows what is in them.
func (p *RootPool) Adopt(all []containers.Container, procs []*tasktypes.Process) {
	holders := map[string]string{}
	rank := func(i int) int {
		switch {
		case procs[i] != nil:
			return 2
		case all[i].Labels[lifecycle.LabelResult] == "": // it may have processes that containerd has lost
			return 1
		}
		return 0
	}
	ranks := map[string]int{}
	for i, c := range all {
		if strings.HasPrefix(c.SnapshotKey, PooledRootPrefix) && rank(i) >= ranks[c.SnapshotKey] {
			holders[c.SnapshotKey], ranks[c.SnapshotKey] = c.ID, rank(i)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = map[string]pooledRoot{}
	for key, container := range holders {
		p.held[container] = pooledRoot{key: key}
	}
}
