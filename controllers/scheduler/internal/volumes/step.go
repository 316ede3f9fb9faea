package volumes

import (
	"maps"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Filter returns why a task could not run on an existing node even if its volumes were there, or "". lasting is
// false for a cause that passes by itself, or with the end of maintenance.
type Filter func(t *v1.Task, node string) (why string, lasting bool)

// planner decides on the steps of one run.
type planner struct {
	tx      *control.Tx
	volumes Index
	nodes   []*v1.Node
	filter  Filter
	users   map[string]map[string][]*v1.Task // by node and volume, once they are needed
	chosen  map[string]string                // the standbys that this run has picked, by volume
}

// Place takes the next step for each volume, as far as they fit into one commit. Those of a set share a commit.
func (all Index) Place(tx *control.Tx, nodes []*v1.Node, filter Filter) {
	p := &planner{tx: tx, volumes: all, nodes: nodes, filter: filter,
		users: map[string]map[string][]*v1.Task{}, chosen: map[string]string{}}
	isPlanned, isFirst := map[*Volume]bool{}, true
	for _, name := range meta.SortedKeys(all) {
		var due []meta.Object
		steps := map[string]step{}
		for _, v := range p.setOf(all[name]) {
			if isPlanned[v] {
				continue
			}
			isPlanned[v] = true
			if next := p.nextStep(v); next.isDue {
				due, steps[v.Metadata.Name] = append(due, v.Volume), next
			}
		}
		fitsBetterLater := !isFirst && len(due) > 1 && tx.RoomFor(due) < len(due)
		for _, name := range meta.SortedKeys(steps) {
			if fitsBetterLater || tx.Room() == 0 {
				tx.Requeue()
				return
			}
			next := steps[name]
			next.write(tx, all[name])
			isFirst = false
		}
	}
	all.bindForCronJobs(tx)
}

// step is the next status of a volume, with the event that tells people why.
type step struct {
	node    string
	move    v1.VolumeMove
	standby v1.VolumeStandbyStatus

	isDue           bool   // otherwise nothing is written
	reason, message string // empty for a step without an event
	isWarning       bool
}

// nextStep decides first where the data goes, and then what follows for the standby.
func (p *planner) nextStep(v *Volume) step {
	next := step{node: v.Status.Node, move: v.Status.Move, standby: v.Status.Standby}
	next.move.Leftovers = maps.Clone(next.move.Leftovers)
	if !p.usesStandby(v) {
		p.planMove(v, p.wantedNode(v), &next)
		return next
	}
	phase, why := p.failoverPhase(v)
	failsOver := phase != "" || v.Status.Move.Forced()
	if failsOver {
		p.planFailover(v, phase, why, &next)
	} else {
		p.planMove(v, p.destination(v), &next)
	}
	p.planStandby(v, &next)
	if was := &v.Status; failsOver && next.node != was.Node {
		next.standby.Failover = v1.VolumeFailover{
			Turn: was.Move.Turn, From: was.Node, Time: p.tx.Now(), CopyTime: was.Standby.Copy.Time}
	}
	return next
}

func (s *step) announce(reason, message string) { s.isDue, s.reason, s.message = true, reason, message }

func (s *step) warn(reason, message string) {
	s.announce(reason, message)
	s.isWarning = true
}

func (s *step) write(tx *control.Tx, v *Volume) {
	if s.isWarning {
		tx.Warn(v.Volume, s.reason, "%s", s.message)
	} else if s.reason != "" {
		tx.Event(v.Volume, s.reason, "%s", s.message)
	}
	control.Modify(tx, v.Volume, func(v *v1.Volume) {
		v.Status.Node, v.Status.Move, v.Status.Standby = s.node, s.move, s.standby
	})
	v.awaitsCommit = true
}

// nodeNamed returns nil for a node that is gone or being removed.
func (p *planner) nodeNamed(name string) *v1.Node {
	if n, ok := control.Get[v1.Node](p.tx, name); ok && n.Metadata.Deleted.IsZero() {
		return n
	}
	return nil
}

func (p *planner) isReady(node string) bool {
	n := p.nodeNamed(node)
	return n != nil && n.Status.State == v1.NodeReady
}

func (p *planner) isLost(node string) bool {
	n := p.nodeNamed(node)
	return n == nil || n.Status.State == v1.NodeDown
}
