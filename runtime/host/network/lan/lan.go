// Package lan gives tasks addresses of their own on the local networks of their node, through macvlan links.
//
// A link is muted until ARP has shown that its address is free, and again whenever its parent loses the carrier. All
// state is in the kernel, so a task keeps answering while warren restarts.
package lan

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
)

// linkGroup marks the links that this package creates, from their first instant.
const linkGroup = netif.TaskLinkGroup

// config is a parsed v1.LANInterface.
type config struct {
	number  int // from 1, since eth0 leads to the cluster
	address netip.Prefix
	parent  string
	gateway netip.Addr
	mac     net.HardwareAddr
}

func parse(want []v1.LANInterface) (all []config, err error) {
	for i, l := range want {
		c := config{number: i + 1, parent: l.Parent, mac: l.HardwareAddr()}
		c.address, _ = netip.ParsePrefix(l.Address)
		c.gateway, _ = netip.ParseAddr(l.Gateway) // it is optional
		if !c.address.Addr().Is4() || len(c.mac) != macLen {
			return nil, fmt.Errorf("lan[%d] has an invalid address or MAC", i)
		}
		all = append(all, c)
	}
	return all, nil
}

func (c config) name() string { return fmt.Sprint("eth", c.number) }

// alias is set last. It shows that a link is complete, and what it was made for.
func (c config) alias() string {
	return fmt.Sprintf("%s,%s,%s,%s,%s", c.name(), c.address, c.parent, c.gateway.AppendTo(nil), c.mac)
}

// Links maintains the links in network namespaces, which are named by their paths. The zero value has none. Only calls
// for different namespaces, and State, may be concurrent.
type Links struct {
	mu    sync.Mutex
	tasks map[string]*task
}

// task has a holder for each link of a namespace.
type task struct {
	want    []v1.LANInterface
	holders []*holder
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (l *Links) task(namespace string) *task {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tasks[namespace]
}

// Set replaces the links of a namespace, which cluster describes.
func (l *Links) Set(namespace string, cluster Cluster, want []v1.LANInterface, changed func()) error {
	if t := l.task(namespace); t != nil && slices.Equal(t.want, want) {
		for _, h := range t.holders { // the last process may have deleted its link
			chans.Notify(h.wake)
		}
		return cluster.route(namespace)
	}
	all, err := parse(want)
	if err != nil {
		return err
	}
	if err := cluster.checkOverlap(all); err != nil {
		return err
	}
	l.stop(namespace)
	if err := removeLinks(namespace, all); err != nil {
		return err
	}
	if err := cluster.route(namespace); err != nil {
		return err
	}
	if err := cluster.protect(namespace); err != nil {
		return err
	}
	l.start(namespace, want, all, changed)
	return nil
}

// Adopt continues to maintain the links of a namespace for which an earlier process has called Set.
func (l *Links) Adopt(namespace string, want []v1.LANInterface, changed func()) error {
	if l.task(namespace) != nil || !hasTable(namespace, table) {
		return nil
	}
	all, err := parse(want)
	if err == nil {
		l.start(namespace, want, all, changed)
	}
	return err
}

// Remove deletes the links of a namespace. They would answer for as long as anything keeps that alive.
func (l *Links) Remove(namespace string) error {
	l.stop(namespace)
	return removeLinks(namespace, nil)
}

// Close ends all work. The links stay as they are.
func (l *Links) Close() {
	l.mu.Lock()
	all := l.tasks
	l.tasks = nil
	l.mu.Unlock()
	for _, t := range all {
		t.stop()
	}
}

// State returns the state of the links of a namespace.
func (l *Links) State(namespace string) (sum host.LANState) {
	t := l.task(namespace)
	if t == nil {
		return sum
	}
	for _, h := range t.holders {
		state := *h.state.Load()
		if state.Pending && state.Problem != "" {
			return state
		}
		sum.Pending = sum.Pending || state.Pending
		sum.Problem = cmp.Or(sum.Problem, state.Problem)
	}
	return sum
}

func (l *Links) start(namespace string, want []v1.LANInterface, all []config, changed func()) {
	ctx, cancel := context.WithCancel(context.Background())
	t := &task{want: want, cancel: cancel}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range all {
		h := newHolder(namespace, c, changed)
		t.holders = append(t.holders, h)
		t.running.Go(func() { h.run(ctx) })
	}
	if l.tasks == nil {
		l.tasks = map[string]*task{}
	}
	l.tasks[namespace] = t
}

func (l *Links) stop(namespace string) {
	l.mu.Lock()
	t := l.tasks[namespace]
	delete(l.tasks, namespace)
	l.mu.Unlock()
	if t != nil {
		t.stop()
	}
}

func (t *task) stop() {
	t.cancel()
	t.running.Wait()
}
