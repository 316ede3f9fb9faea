package dockerapi

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// kinds are those that containers are made of.
var kinds = []string{v1.TaskKind.Name, v1.ServiceKind.Name, v1.JobKind.Name, v1.NodeKind.Name}

// catalog has what it takes to name some tasks and to tell their state.
type catalog struct {
	tasks     map[string]*task
	byID      map[string]*task    // by the short one
	slots     map[slot][]*task    // the oldest first
	ready     map[version][]*task // even if their node is down
	workloads map[meta.Key]*workload
	nodes     map[string]node
	// objects has the tasks themselves. It is nil in a catalog that lasts, for which they are too large.
	objects map[string]*v1.Task
	loaded  store.Revision
}

// slot is a replica. It has several tasks during an update.
type slot struct {
	workload meta.Key
	number   int
	node     string // of a global service
}

// version is a template of a workload.
type version struct {
	workload meta.Key
	template string
}

type node struct {
	isDown bool
	subnet netip.Prefix
	cores  int
	memory int64
}

func newCatalog(objects map[string]*v1.Task) *catalog {
	return &catalog{tasks: map[string]*task{}, byID: map[string]*task{}, slots: map[slot][]*task{}, ready: map[version][]*task{},
		workloads: map[meta.Key]*workload{}, nodes: map[string]node{}, objects: objects}
}

// load adds all objects of a store. It leaves out what is damaged, as lists of the API do.
func (c *catalog) load(ctx context.Context, from store.Store) error {
	all, revision, err := store.ListRaw(ctx, from, kinds...)
	for _, raw := range all {
		if o, err := v1.Kinds.Decode(raw.JSON); err == nil {
			c.set(raw.Key, o)
		}
	}
	c.loaded = revision
	return err
}

// set replaces an object, or removes it if o is nil.
func (c *catalog) set(key meta.Key, o meta.Object) {
	switch key.Kind {
	case v1.TaskKind.Name:
		was := c.tasks[key.Name]
		c.removeTask(key.Name)
		if o == nil {
			return
		}
		c.addTask(o.(*v1.Task))
		if is := c.tasks[key.Name]; was != nil && was.id == is.id {
			is.former, is.runs = was.former, is.runsAfter(was)
		}
	case v1.ServiceKind.Name, v1.JobKind.Name:
		if o == nil {
			c.removeWorkload(key)
		} else {
			c.workloads[key] = newWorkload(o)
		}
	case v1.NodeKind.Name:
		delete(c.nodes, key.Name)
		if n, ok := o.(*v1.Node); ok {
			subnet, _ := netip.ParsePrefix(n.Status.Subnet) // a new node has none
			has := n.Status.Capacity
			c.nodes[key.Name] = node{n.Status.State == v1.NodeDown, subnet, int(has.CPU / 1000), int64(has.Memory)}
		}
	}
}

// removeWorkload leaves the tasks their names and labels, by which clients filter their last events.
func (c *catalog) removeWorkload(key meta.Key) {
	for _, t := range c.tasks {
		if t.slot.workload == key && t.former == nil {
			t.former = c.workloads[key]
		}
	}
	delete(c.workloads, key)
}

func (c *catalog) addTask(o *v1.Task) {
	t := newTask(o)
	c.tasks[t.name], c.slots[t.slot] = t, append(c.slots[t.slot], t)
	c.byID[t.id[:shortID]] = t
	slices.SortFunc(c.slots[t.slot], byAge)
	if v := (version{t.slot.workload, t.template}); t.isReady() {
		c.ready[v] = append(c.ready[v], t)
	}
	if c.objects != nil {
		c.objects[t.name] = o
	}
}

func (c *catalog) removeTask(name string) {
	t := c.tasks[name]
	if t == nil {
		return
	}
	delete(c.tasks, name)
	delete(c.byID, t.id[:shortID])
	removeFrom(c.slots, t.slot, t)
	removeFrom(c.ready, version{t.slot.workload, t.template}, t)
}

func removeFrom[K comparable](groups map[K][]*task, key K, t *task) {
	groups[key] = slices.DeleteFunc(groups[key], func(other *task) bool { return other == t })
	if len(groups[key]) == 0 {
		delete(groups, key)
	}
}

// anyReady returns a task of a version that can take requests, or nil.
func (c *catalog) anyReady(v version) *task {
	for _, t := range c.ready[v] {
		if !c.nodes[t.node].isDown {
			return t
		}
	}
	return nil
}

// byAge orders tasks, the oldest first. The UID is a revision of the store, and so depends on no clock.
func byAge(a, b *task) int {
	return cmp.Or(cmp.Compare(a.uid, b.uid), strings.Compare(a.name, b.name))
}

func (c *catalog) workloadOf(s slot) *workload {
	if w := c.workloads[s.workload]; w != nil {
		return w
	}
	return newWorkload(meta.New[v1.Service](s.workload.Name)) // it was deleted, and its tasks are about to stop
}

// replica returns a task as a container. The name of a slot stays with its oldest task until that leaves. The others
// have their ID before it, as Compose names a container that is about to replace another.
func (c *catalog) replica(t *task) replica {
	w, rivals := cmp.Or(t.former, c.workloadOf(t.slot)), c.slots[t.slot]
	holder := rivals[len(rivals)-1]
	if i := slices.IndexFunc(rivals, func(t *task) bool { return !t.isLeaving }); i >= 0 {
		holder = rivals[i]
	}
	r := replica{task: t, workload: w, on: c.nodes[t.node], object: c.objects[t.name], containerName: w.nameOf(t.slot)}
	hasReady := func(template string) bool { return c.anyReady(version{t.slot.workload, template}) != nil }
	r.isHeldBack = policy.IsHeldBack(t.template, w.serving, hasReady)
	if r.networkOwner = t.networkTask; c.tasks[t.networkTask] != nil {
		r.networkOwner = c.tasks[t.networkTask].id
	}
	if t != holder {
		r.containerName = t.id[:shortID] + "_" + r.containerName
	}
	return r
}

// replicas returns all containers, the newest first.
func (c *catalog) replicas() []replica {
	all := make([]replica, 0, len(c.tasks))
	for _, t := range c.tasks {
		all = append(all, c.replica(t))
	}
	slices.SortFunc(all, func(a, b replica) int { return byAge(b.task, a.task) })
	return all
}

// readAll returns all that the caller sees.
func (a *API) readAll(ctx context.Context) (*catalog, error) {
	view, err := a.cluster.View(ctx, kinds...)
	if err != nil {
		return nil, err
	}
	all := newCatalog(map[string]*v1.Task{})
	return all, all.load(ctx, view)
}
