package manifest

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/nodesettings"
)

// planState is the cluster before or after a plan, as a health.RequirementState. It reads each kind when it is first needed.
type planState struct {
	list    func(*meta.Kind) []meta.Object
	byKind  map[string][]meta.Object
	byKey   map[meta.Key]meta.Object
	byOwner map[meta.Key][]*v1.Task // by workload, and by node
}

// states returns the cluster before and after the plan.
func (c *checker) states(o Options) (before, after *planState) {
	return &planState{list: c.before}, &planState{list: func(kind *meta.Kind) (all []meta.Object) {
		for _, x := range c.planned() {
			if x.Key().Kind == kind.Name {
				all = append(all, x)
			}
		}
		for _, x := range c.before(kind) {
			isPruned := o.PrunesLater && x.Meta().Labels[SetLabel] == o.Set && isPrunable(x)
			if !c.plans(x.Key()) && x.Meta().Deleted.IsZero() && !isPruned {
				all = append(all, x)
			}
		}
		for i, x := range all {
			if n, ok := x.(*v1.Node); ok {
				all[i] = c.withSettingsAfter(n)
			}
		}
		return all
	}}
}

// isPrunable reports whether pruning deletes a member of a set that has left its files.
func isPrunable(o meta.Object) bool {
	kind := o.Key().Kind
	return o.Meta().Owner.Kind == "" && kind != v1.ClusterKind.Name && kind != v1.NodeKind.Name
}

// withSettingsAfter returns a node, which has its labels after the plan, with the settings that it will have then.
func (c *checker) withSettingsAfter(n *v1.Node) *v1.Node {
	if !c.plans(clusterKey) && !c.plans(n.Key()) {
		return n
	}
	after := c.clusterAfter()
	if after == nil {
		return n
	}
	rules, was := after.NodeSettings, n
	if from, ok := c.byKey[clusterKey].From.(*v1.Cluster); ok {
		rules = from.Spec.NodeSettings
	}
	if from, ok := c.byKey[n.Key()].From.(*v1.Node); ok {
		was = from
	}
	return health.WithSettings(n, nodesettings.Declared(rules, was), nodesettings.Declared(after.NodeSettings, n))
}

func (s *planState) all(of ...*meta.Kind) (all []meta.Object) {
	for _, kind := range of {
		s.read(kind)
		all = append(all, s.byKind[kind.Name]...)
	}
	return all
}

func (s *planState) read(kind *meta.Kind) {
	if _, isRead := s.byKind[kind.Name]; isRead {
		return
	}
	meta.SetEntry(&s.byKind, kind.Name, s.list(kind))
	for _, o := range s.byKind[kind.Name] {
		meta.SetEntry(&s.byKey, o.Key(), o)
		if t, ok := o.(*v1.Task); ok {
			for _, owner := range []meta.Key{v1.WorkloadOf(t), {Kind: v1.NodeKind.Name, Name: t.Spec.Node}} {
				meta.SetEntry(&s.byOwner, owner, append(s.byOwner[owner], t))
			}
		}
	}
}

func (s *planState) tasksOf(owner meta.Key) []*v1.Task {
	s.read(v1.TaskKind)
	return s.byOwner[owner]
}

// Object implements health.RequirementState. It leaves out Secrets, whose keys missingKeys checks.
func (s *planState) Object(key meta.Key) meta.Object {
	if kind, ok := v1.Kinds.ByName(key.Kind); ok && kind != v1.SecretKind {
		s.read(kind)
	}
	return s.byKey[key]
}

// Nodes implements health.RequirementState.
func (s *planState) Nodes() (nodes []*v1.Node) {
	for _, o := range s.all(v1.NodeKind) {
		nodes = append(nodes, o.(*v1.Node))
	}
	return nodes
}

// TasksOn implements health.RequirementState.
func (s *planState) TasksOn(node string) []*v1.Task {
	return s.tasksOf(meta.Key{Kind: v1.NodeKind.Name, Name: node})
}
