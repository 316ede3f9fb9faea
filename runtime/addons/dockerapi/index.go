package dockerapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// index finds tasks by the names and IDs of their containers, for all callers. Each use reads what has changed since the
// last one, so it is never behind an event or a list, and does no work while nobody asks.
type index struct {
	store store.Store

	mu  sync.Mutex
	all *catalog
	at  store.Revision
}

// maxCatchUp is how many commits are read one by one. A list is faster for more.
const maxCatchUp = 2000

// candidates returns the keys of all tasks that a reference may mean, and of what their containers are made of.
func (x *index) candidates(ctx context.Context, ref string) (map[meta.Key]bool, error) {
	_, head, err := store.ListRaw(ctx, x.store, v1.ClusterKind.Name)
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all == nil || head-x.at > maxCatchUp || !x.catchUp(ctx, head) {
		all := newCatalog(nil)
		if err := all.load(ctx, x.store); err != nil {
			return nil, err
		}
		x.all, x.at = all, all.loaded
	}
	keys := map[meta.Key]bool{}
	add := func(t *task) {
		keys[meta.Key{Kind: v1.TaskKind.Name, Name: t.name}] = true
		if t.node != "" {
			keys[meta.Key{Kind: v1.NodeKind.Name, Name: t.node}] = true
		}
	}
	id, _, _ := strings.Cut(ref, "_") // a task that does not hold the name of its slot has its ID before that
	isMeant := func(t *task) bool { return t.name == ref || id != "" && strings.HasPrefix(t.id, id) }
	slots := x.all.slots
	if t := x.all.byID[id[:min(len(id), shortID)]]; t != nil { // programs ask by ID, and for each container
		slots = map[slot][]*task{t.slot: slots[t.slot]}
	}
	for s, tasks := range slots {
		if !slices.ContainsFunc(tasks, isMeant) && !x.all.workloadOf(s).isNameOf(ref, s) {
			continue
		}
		keys[s.workload] = true
		for _, t := range tasks {
			add(t)
			if owner := x.all.tasks[t.networkTask]; owner != nil {
				add(owner)
				keys[owner.slot.workload] = true
			}
		}
		if serving := x.all.workloadOf(s).serving; serving != "" {
			if t := x.all.anyReady(version{s.workload, serving}); t != nil { // it holds back the other version
				add(t)
			}
		}
	}
	return keys, nil
}

// catchUp reports whether it has applied all commits up to head.
func (x *index) catchUp(ctx context.Context, head store.Revision) bool {
	if x.at >= head {
		return true
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for b := range x.store.Watch(ctx, x.at) {
		if b.Err != nil {
			break
		}
		for _, c := range b.Changes {
			x.all.set(c.Key, c.Object)
		}
		if x.at = b.Revision; x.at >= head {
			return true
		}
	}
	return false
}

// find returns the container that the caller means by its name, the name of its task, or the beginning of its ID.
func (a *API) find(ctx context.Context, ref string) (replica, error) {
	if err := a.limits.lookups.Acquire(ctx, 1); err != nil {
		return replica{}, err
	}
	defer a.limits.lookups.Release(1)
	view, err := a.cluster.View(ctx, kinds...)
	if err != nil {
		return replica{}, err
	}
	keys, err := a.index.candidates(ctx, ref)
	if err != nil {
		return replica{}, err
	}
	seen := newCatalog(map[string]*v1.Task{})
	for key := range keys {
		o, err := store.Find(ctx, view, key)
		if err != nil {
			return replica{}, err
		}
		seen.set(key, o)
	}
	return pick(seen.replicas(), ref)
}

// pick returns the container that a reference means. Of several with one name it takes that of the oldest service,
// so that a project cannot take over the name of another.
func pick(all []replica, ref string) (replica, error) {
	var byName, byID []replica
	for _, r := range all {
		if r.containerName == ref {
			byName = append(byName, r)
		} else if r.name == ref || strings.HasPrefix(r.id, ref) {
			byID = append(byID, r)
		}
	}
	switch {
	case len(byName) > 0:
		return slices.MinFunc(byName, func(a, b replica) int { return cmp.Compare(a.workloadUID, b.workloadUID) }), nil
	case len(byID) == 0:
		return replica{}, notFound("No such container: " + ref)
	case len(byID) == 1:
		return byID[0], nil
	}
	return replica{}, rpc.Invalid("the IDs of %d containers begin with %s", len(byID), ref)
}
