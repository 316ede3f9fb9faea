package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// fleetTimeout bounds anything that a whole fleet does.
const fleetTimeout = 15 * time.Minute

// progress follows the services and nodes of a fleet. It does not watch tasks, which would add much to the managers' work.
type progress struct {
	from *node

	mu       sync.Mutex
	services map[string]*v1.Service
	agents   map[string]bool
	down     map[string]bool // nodes that were killed
	suspects map[string]bool // others that were not Ready
	err      error
}

func followProgress(ctx context.Context, from *node) *progress {
	p := &progress{from: from, services: map[string]*v1.Service{}, agents: map[string]bool{}, down: map[string]bool{}, suspects: map[string]bool{}}
	view := from.Only("Service", "Node")
	all, rev, err := view.List(ctx)
	check(err)
	for _, o := range all {
		p.take(o.Key(), o, nil)
	}
	go func() {
		for b := range view.Watch(ctx, rev) {
			for _, c := range b.Changes {
				p.take(c.Key, c.Object, nil)
			}
			if b.Err != nil {
				p.take(meta.Key{}, nil, b.Err)
			}
		}
	}()
	return p
}

func (p *progress) take(key meta.Key, o meta.Object, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch o := o.(type) {
	case *v1.Service:
		p.services[key.Name] = o
	case *v1.Node:
		if !isReady(o) && !p.down[key.Name] {
			p.suspects[key.Name] = true
		}
		if o.Status.Role == v1.RoleWorker {
			p.agents[key.Name] = true
		}
	case nil:
		delete(p.services, key.Name)
		p.err = err
	}
}

// await waits until at least count services of a version have all their tasks, and only those.
func (p *progress) await(ctx context.Context, count, version int) {
	ctx, cancel := context.WithTimeout(ctx, fleetTimeout)
	defer cancel()
	for done := p.done(version); done < count; done = p.done(version) {
		if sleep(ctx, 50*time.Millisecond); ctx.Err() != nil {
			check(fmt.Errorf("%d of %d services are ready: %w", done, count, ctx.Err()))
		}
	}
}

func (p *progress) done(version int) (count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	check(p.err)
	for _, s := range p.services {
		st := s.Status
		if s.Spec.Env[0].Value == fmt.Sprint(version) && st.ObservedGeneration == s.Metadata.Generation &&
			st.Ready == st.Desired && st.Updated == st.Desired && st.Tasks == st.Desired {
			count++
		}
	}
	return count
}

// awaitReplaced waits until each service has all its back ends on nodes that run.
func (p *progress) awaitReplaced(ctx context.Context) {
	check(await(ctx, 250*time.Millisecond, func() error {
		all, _, err := p.from.Only("VIP").List(ctx)
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, o := range all {
			backends := o.(*v1.VIP).Spec.Backends
			if len(backends) < *p.services[o.Key().Name].Spec.Replicas || slices.ContainsFunc(backends, func(b v1.Backend) bool { return p.down[b.Node] }) {
				return fmt.Errorf("%s lacks back ends", o.Key())
			}
		}
		return err
	}))
}

// expectDown is called before nodes are killed.
func (p *progress) expectDown(nodes []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range nodes {
		p.down[name] = true
	}
}

func (p *progress) runningAgents() (count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name := range p.agents {
		if !p.down[name] {
			count++
		}
	}
	return count
}

// suspected returns how many nodes were not Ready at some time although they ran.
func (p *progress) suspected() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.suspects)
}
