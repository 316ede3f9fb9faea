package imagepeers

import (
	"slices"
	"sync"
	"time"
)

// Pulls are the images that a manager has told nodes to fetch, as for image import --all. No task tells of those. The zero value is ready to use.
type Pulls struct {
	mu  sync.Mutex
	all []*pull // the oldest first
}

type pull struct{ node, image string }

// reportDelay is how long a node may take to list an image in its status.
const reportDelay = 15 * time.Second

// Add notes a pull until done is called, and a while longer if it has succeeded.
func (p *Pulls) Add(node, image string) (done func(fetched bool)) {
	added := &pull{node, image}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all = append(p.all, added)
	remove := func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.all = slices.DeleteFunc(p.all, func(x *pull) bool { return x == added })
	}
	return func(fetched bool) {
		if fetched {
			time.AfterFunc(reportDelay, remove)
		} else {
			remove()
		}
	}
}

// before returns the nodes that were told to fetch an image before a node was. There are none if that node was not.
func (p *Pulls) before(node, image string) (nodes []string) {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range p.all {
		switch {
		case x.image != image:
		case x.node == node:
			return nodes
		default:
			nodes = append(nodes, x.node)
		}
	}
	return nil
}
