// Package logship sends the logs of a node from their files, which are its only queue. It saves how far it has come,
// keeps a daily budget, and counts the lines that it drops.
package logship

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/logstore"
)

// Config is what a Node works with.
type Config struct {
	Logs     *logstore.Store
	Dir      string // has a file for each shipper
	AuditDir string
	Decrypt  func(host.Source) (map[string][]byte, error)
	OnChange func() // of a report
	Log      logr.Logger
}

// Node runs the shippers of a node. Ship and Reports wait for neither the disk nor the network.
type Node struct {
	config Config
	work   sync.WaitGroup

	// Tests replace these.
	second      time.Duration
	uptime      func() uptime
	newExporter func(exportConfig) (exporter, error)

	mu       sync.Mutex
	shippers map[string]*shipper // nil before the first call of Ship; replaced, never changed
	closed   bool
}

// New returns a Node that does nothing until it gets shippers.
func New(c Config) *Node {
	n := &Node{config: c, second: time.Second, uptime: readUptime, newExporter: newExporter}
	c.Logs.BeforePrune(n.countNow)
	return n
}

// Ship runs these shippers, and forgets all others.
func (n *Node) Ship(all []*v1.LogShipper) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return
	}
	former := maps.Clone(n.shippers)
	n.shippers = map[string]*shipper{}
	for _, o := range all {
		s := former[o.Metadata.Name]
		if s == nil || !sameSpec(s.object, o) {
			s = n.start(o, s)
		}
		n.shippers[o.Metadata.Name] = s
		delete(former, o.Metadata.Name)
	}
	if former == nil || len(former) > 0 {
		n.work.Go(func() { n.forget(former) })
	}
}

func sameSpec(a, b *v1.LogShipper) bool {
	return a.Metadata.Generation == b.Metadata.Generation && reflect.DeepEqual(a.Spec, b.Spec)
}

// start runs a shipper that continues where its predecessor, if any, stops.
func (n *Node) start(o *v1.LogShipper, predecessor *shipper) *shipper {
	ctx, stop := context.WithCancel(context.Background())
	s := &shipper{
		Config: n.config, node: n, object: o,
		stop: stop, done: make(chan struct{}), countRequests: make(chan chan struct{}),
	}
	s.Log = s.Log.WithValues("target", o.Spec.Target)
	n.work.Go(func() {
		defer close(s.done)
		if predecessor == nil {
			s.load()
		} else {
			predecessor.stop()
			<-predecessor.done
			s.state = predecessor.state
		}
		s.run(ctx)
	})
	return s
}

func (n *Node) current() map[string]*shipper {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.shippers
}

// forget stops shippers, and removes the files that belong to no present one.
func (n *Node) forget(former map[string]*shipper) {
	for _, s := range former {
		s.stop()
		<-s.done
	}
	files, _ := os.ReadDir(n.config.Dir) // it exists only if logs were ever shipped
	for _, f := range files {
		if n.current()[shipperOfFile(f.Name())] == nil {
			_ = os.Remove(filepath.Join(n.config.Dir, f.Name())) // the next start tries again
		}
	}
}

// countNow returns when all shippers have counted the present lines.
func (n *Node) countNow() {
	for _, s := range n.current() {
		counted := make(chan struct{})
		select {
		case s.countRequests <- counted:
			<-counted
		case <-s.done:
		}
	}
}

// Reports returns the shippers that have begun, with their present status.
func (n *Node) Reports() (all []*v1.LogShipper) {
	for _, s := range n.current() {
		if status := s.report.Load(); status != nil {
			o := *s.object
			o.Status = *status
			all = append(all, &o)
		}
	}
	return all
}

// Close stops the shippers, which save their positions.
func (n *Node) Close() {
	n.mu.Lock()
	n.closed = true
	for _, s := range n.shippers {
		s.stop()
	}
	n.mu.Unlock()
	n.work.Wait()
}
