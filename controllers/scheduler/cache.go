package scheduler

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/controllers/scheduler/internal/volumes"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// clusterInfo is the cache of what is on each node. It follows the changes from one snapshot to the next.
type clusterInfo struct {
	*clusterRules
	cursor      control.Cursor
	nodes       []*nodeInfo            // that exist, sorted by name
	byLoad      loadOrder              // the same nodes
	nodesByName map[string]*nodeInfo   // also those that are gone and still have tasks
	assigned    map[string]assignment  // by task
	assumed     []string               // tasks that the last round has bound or displaced, whose commit may have failed
	pending     map[string]*v1.Task    // by name
	specs       map[string]specVersion // by service
	failed      map[string]*v1.Task    // tasks of services that their nodes have given up, by name
	onLAN       map[string]*v1.Task    // tasks with LAN addresses, in any phase, by name
	images      map[string]int         // how many nodes report each
}

// clusterRules are what decides where a task fits, and is part of neither the task nor the node.
type clusterRules struct {
	ports       *ports
	placements  placements
	priorities  priorities
	awaitedJobs awaitedJobs
	byService   serviceIndex
	volumes     volumes.Index // not filled by update: the balancer reads no volumes
}

// assignment is the node for which a task is counted.
type assignment struct {
	task *v1.Task
	on   *nodeInfo
}

// specVersion identifies a spec.
type specVersion struct{ uid, generation int64 }

// changes are what has happened between two snapshots.
type changes struct {
	tasks  []string // the names of those that have changed
	fit    bool     // other tasks may fit differently now
	status bool     // a task on a node has changed, so it may be a better victim
	specs  bool     // of services, which say what others are needed
	// services has the services and jobs that have changed, or whose tasks or nodes have.
	services map[string]bool
}

// update applies the changes since the last call.
func (c *clusterInfo) update(tx *control.Tx, nodes []*v1.Node) changes {
	tasks, tasksKnown := control.ChangedSince[v1.Task](tx, c.cursor)
	services, servicesKnown := control.ChangedSince[v1.Service](tx, c.cursor)
	jobs, jobsKnown := control.ChangedSince[v1.Job](tx, c.cursor)
	if !tasksKnown || !servicesKnown || !jobsKnown { // the first run, or one after a lost watch
		*c = loadCluster(tx, nodes)
		return changes{fit: true, specs: true}
	}
	changed := changes{tasks: sortedSet(append(tasks, c.assumed...)), services: map[string]bool{}}
	for _, name := range services {
		svc, _ := control.Get[v1.Service](tx, name)
		was := c.specs[name]
		changed.fit = c.setService(name, svc) || changed.fit
		changed.specs = changed.specs || c.specs[name] != was
		changed.services[name] = true
	}
	for _, name := range jobs {
		j, _ := control.Get[v1.Job](tx, name)
		changed.fit = c.placements.setJob(name, j) || changed.fit
		changed.services[v1.JobService(name)] = true
	}
	for _, name := range changed.tasks {
		c.updateTask(tx, name, &changed)
	}
	for _, n := range c.setNodes(nodes) {
		changed.fit = true
		for service := range n.services {
			changed.services[service] = true
		}
	}
	for service := range changed.services {
		c.byService.invalidate(service)
	}
	c.cursor, c.assumed = tx.Cursor(), nil
	return changed
}

func (c *clusterInfo) updateTask(tx *control.Tx, name string, changed *changes) {
	was := c.assigned[name]
	if old := cmp.Or(was.task, c.pending[name]); old != nil {
		changed.services[old.Spec.Service] = true
	}
	c.removeTask(name)
	if t, ok := control.Get[v1.Task](tx, name); ok {
		c.addTask(t)
		changed.services[t.Spec.Service] = true
	}
	if is := c.assigned[name]; is != was {
		changed.status = true
		changed.fit = changed.fit || !takesSameRoom(was, is)
	}
}

// takesSameRoom reports whether a task has merely reported its progress.
func takesSameRoom(was, is assignment) bool {
	if was.on != is.on || is.task.Spec.HasDevices() { // its status says which devices it holds
		return false
	}
	a, b := was.task, is.task
	sameSpec := a.Metadata.UID == b.Metadata.UID && a.Metadata.Generation == b.Metadata.Generation
	sameEnd := a.Metadata.Deleted.Equal(b.Metadata.Deleted) && a.Status.DisplacedBy == b.Status.DisplacedBy
	return sameSpec && sameEnd && placement.NeedsStandIn(a, is.on.node) == placement.NeedsStandIn(b, is.on.node)
}

func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// loadCluster reads the whole snapshot.
func loadCluster(tx *control.Tx, nodes []*v1.Node) clusterInfo {
	rules := &clusterRules{ports: newPorts(), placements: placements{}, priorities: priorities{},
		awaitedJobs: awaitedJobs{}, byService: serviceIndex{}, volumes: volumes.Index{}}
	c := clusterInfo{clusterRules: rules, cursor: tx.Cursor(),
		pending: map[string]*v1.Task{}, onLAN: map[string]*v1.Task{}, specs: map[string]specVersion{}, images: map[string]int{},
		nodesByName: map[string]*nodeInfo{}, assigned: map[string]assignment{}, failed: map[string]*v1.Task{}}
	for _, svc := range control.List[v1.Service](tx) {
		c.setService(svc.Metadata.Name, svc)
	}
	for _, j := range control.List[v1.Job](tx) {
		c.placements.setJob(j.Metadata.Name, j)
	}
	for _, t := range control.List[v1.Task](tx) {
		c.addTask(t)
	}
	c.setNodes(nodes)
	return c
}

// setService updates the rules of a service, nil if it is gone, and reports whether they have changed.
func (c *clusterInfo) setService(name string, svc *v1.Service) bool {
	delete(c.specs, name)
	if svc != nil {
		c.specs[name] = specVersion{svc.Metadata.UID, svc.Metadata.Generation}
	}
	changed := c.ports.set(name, svc)
	changed = c.placements.set(name, svc) || changed
	changed = c.priorities.set(name, svc) || changed
	return c.awaitedJobs.set(name, svc) || changed
}

func (c *clusterInfo) addTask(t *v1.Task) {
	hasFailed := t.Status.Phase == v1.TaskFailed || t.Status.Phase == v1.TaskRejected
	if hasFailed && t.Spec.Job == "" {
		c.failed[t.Metadata.Name] = t
	}
	if isPending(t) {
		c.pending[t.Metadata.Name] = t
	}
	if len(t.Spec.LAN) > 0 {
		c.onLAN[t.Metadata.Name] = t
	}
	if policy.TakesRoom(t) {
		c.assign(t, c.ensureNode(t.Spec.Node))
	}
}

func (c *clusterInfo) removeTask(name string) {
	delete(c.failed, name)
	delete(c.pending, name)
	delete(c.onLAN, name)
	if old, ok := c.assigned[name]; ok {
		old.on.remove(old.task)
		delete(c.assigned, name)
	}
}

func (c *clusterInfo) assign(t *v1.Task, n *nodeInfo) {
	n.add(t)
	c.assigned[t.Metadata.Name] = assignment{t, n}
}

// assume counts a task on a node before that is committed. The next update reads what has become of it.
func (c *clusterInfo) assume(t *v1.Task, n *nodeInfo) {
	c.assign(t, n)
	c.byLoad.fix(n)
	c.assumed = append(c.assumed, t.Metadata.Name)
}

// assumeDisplaced is like assume, for a victim. It keeps its room, but no longer counts as a replica.
func (c *clusterInfo) assumeDisplaced(t *v1.Task) {
	c.byService.invalidate(t.Spec.Service)
	c.assumed = append(c.assumed, t.Metadata.Name)
}

func (c *clusterInfo) ensureNode(name string) *nodeInfo {
	if c.nodesByName[name] == nil {
		c.nodesByName[name] = &nodeInfo{clusterRules: c.clusterRules, name: name, services: map[string][]*v1.Task{}}
	}
	return c.nodesByName[name]
}

// setNodes returns the nodes that have come, gone or changed.
func (c *clusterInfo) setNodes(nodes []*v1.Node) (changed []*nodeInfo) {
	c.nodes = nil
	exists := make(map[string]bool, len(nodes))
	for _, node := range nodes {
		n := c.ensureNode(node.Metadata.Name)
		if n.node != node {
			c.setNode(n, node)
			changed = append(changed, n)
		}
		exists[n.name] = true
		c.nodes = append(c.nodes, n)
	}
	for name, n := range c.nodesByName {
		if !exists[name] && n.node != nil {
			c.setNode(n, nil)
			changed = append(changed, n)
		}
		if n.node == nil && n.tasks == 0 {
			delete(c.nodesByName, name)
		}
	}
	c.byLoad = slices.SortedFunc(slices.Values(c.nodes), compareLoad)
	return changed
}

// setNode takes another revision of a node, or nil if it is gone.
func (c *clusterInfo) setNode(n *nodeInfo, node *v1.Node) {
	if n.node != nil {
		c.countImages(n.node, -1)
	}
	n.node = node
	if node != nil {
		n.release, n.addresses = v1.EffectiveRelease(node), addressesIn(node.Status.Subnet)
		c.countImages(node, +1)
	}
}

func (c *clusterInfo) countImages(node *v1.Node, delta int) {
	for _, image := range node.Status.Images {
		c.images[image] += delta
		if c.images[image] == 0 {
			delete(c.images, image)
		}
	}
}
