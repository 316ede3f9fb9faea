package volumes

import (
	"cmp"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// usesStandby reports whether a volume with data asks for a standby, or has had one.
func (p *planner) usesStandby(v *Volume) bool {
	st := &v.Status.Standby
	hadOne := st.Turn != 0 || st.Obstacle != "" || st.Writer.Turn != 0
	return v.Status.Made && (v.Spec.Standby.Every != 0 || hadOne)
}

// planStandby completes a step with the status of the standby, and changes the leftovers of the move to match.
func (p *planner) planStandby(v *Volume, next *step) {
	was, is := &v.Status.Standby, &next.standby
	at, m := next.node, &next.move
	switched := at != v.Status.Node
	switch {
	case switched && at == was.Node: // the two nodes swap their roles
		is.Node = v.Status.Node
		if v.Spec.Node == v.Status.Node { // or spec.node would move it straight back
			is.Left = v.Spec.Node
		}
	case !switched && !m.Forced():
		p.assignStandby(v, is, m)
		p.setTerms(v, is)
	}
	if is.Left != v.Spec.Node || is.Left == at { // the spec has changed, or the volume is back
		is.Left = ""
	}
	if is.Former == at || is.Former == is.Node || p.nodeNamed(is.Former) == nil {
		is.Former = ""
	}
	delete(m.Leftovers, is.Node)              // the standby reuses such a copy
	if replacesLostData(v.Volume, switched) { // the standby then keeps its copy, which is newer than any backup
		newTurn(m)
		is.Failover = v1.VolumeFailover{Turn: max(m.Turn, v.Status.Step.Turn, was.Turn+1)}
		m.Turn = is.Failover.Turn + 1
		switched = true
	}
	forgotten := was.Writer.Turn > was.Turn // the store was restored from a backup
	hasNewTerms := is.Node != was.Node || is.MaxLoss != was.MaxLoss
	if hasNewTerms || switched || forgotten {
		is.Turn = max(int64(p.tx.Revision()), was.Turn+1, was.Writer.Turn+1, m.Turn)
	}
	switch {
	case is.Node == "" || p.isReady(is.Node):
		is.SilentSince = time.Time{}
	case is.SilentSince.IsZero() || is.Node != was.Node:
		is.SilentSince = p.tx.Now().Add(-p.suspectAfter()).Truncate(time.Second)
	}
	switch {
	case next.isDue: // the event of the move goes first
	case is.Node != was.Node && is.Node != "":
		next.announce("Standby", "node "+is.Node+" is its standby")
	default:
		next.isDue = !sameDecisions(was, is)
	}
}

// replacesLostData reports whether an operation is about to give a volume with a standby other data in place of
// lost data.
func replacesLostData(v *v1.Volume, onOtherNode bool) bool {
	st, operation := &v.Status.Standby, v.Status.Step
	isNew := operation.Action != v1.ActionHold && operation.Turn > st.Failover.Turn
	return isNew && st.Node != "" && (onOtherNode || v1.DataMissing(v))
}

// assignStandby sets the node of the standby, or the obstacle to having one.
func (p *planner) assignStandby(v *Volume, is *v1.VolumeStandbyStatus, m *v1.VolumeMove) {
	deleted := !v.Metadata.Deleted.IsZero()
	isUnwanted := v.Spec.Standby.Every == 0 || deleted
	isDataSafe := m.To == "" && p.works(v)
	node, obstacle := "", ""
	if !isUnwanted {
		node, obstacle = p.pickStandby(v)
	}
	switch {
	case p.needsFormer(v): // the former standby is the one to fail over to
		is.Node, is.Former = is.Former, is.Node
	case node == is.Node:
	case p.nodeNamed(is.Node) == nil, deleted && v1.DataMissing(v.Volume): // a copy stays as stray data
		is.Node = node
	case !isDataSafe: // the copy may be all that is left
	case is.PredatesRestore() && !p.isReady(is.Node):
		// It has not heard whether to keep its copy, which stays as stray data.
		is.Node = node
	default:
		p.changeStandby(is, node, m)
	}
	// Without a successor the copy stays: a node that seems to work may have just failed, or have lost files unnoticed.
	isReplaced := is.Node == v.Status.Standby.Node && (is.OnTime() || p.hasLaterCopy(v))
	if (isReplaced || deleted) && isDataSafe {
		dropCopy(m, is.Former)
		is.Former = ""
	}
	p.chosen[v.Metadata.Name] = is.Node
	is.Obstacle = obstacle
}

// setTerms sets what the standby needs to take over, and whether it may do so by itself.
func (p *planner) setTerms(v *Volume, is *v1.VolumeStandbyStatus) {
	is.MaxLoss = 0
	if is.Node == "" {
		is.Images = nil
		return
	}
	if images := imagesOf(p.usersOf(v)); len(images) > 0 { // otherwise its tasks are just being replaced
		is.Images = images
	}
	is.Obstacle = cmp.Or(is.Obstacle, p.switchObstacle(v, is.Node))
	lacksCopy := func(x *Volume) bool {
		_, hasCopy := x.Status.Standby.CopyTime(p.tx.Now())
		return !hasCopy
	}
	if !slices.ContainsFunc(p.setOf(v), lacksCopy) { // a missing copy shows on its own volume, and is often just late
		is.Obstacle = cmp.Or(is.Obstacle, p.tornCopies(v))
	}
	if v.Spec.Standby.Failover != v1.FailoverAutomatic {
		return
	}
	why := p.noAutomaticFailover(v.Status.Node, is.Node)
	if why == "" {
		is.MaxLoss = v.Spec.Standby.MaxLoss
	}
	is.Obstacle = cmp.Or(is.Obstacle, why, p.manualCompanion(v))
}

// changeStandby makes another node the standby, or none. A whole copy stays where it is until that node has one.
func (p *planner) changeStandby(is *v1.VolumeStandbyStatus, node string, m *v1.VolumeMove) {
	obsolete := is.Node
	_, hasCopy := is.CopyTime(p.tx.Now())
	hadCopy := is.Copy.Within != 0 || !is.Copy.Time.IsZero() // by a report that may be for earlier terms
	mayBeOnlyCopy := hadCopy && is.Node != "" && is.Former == ""
	if hasCopy || mayBeOnlyCopy {
		obsolete, is.Former = is.Former, is.Node
	}
	dropCopy(m, obsolete)
	is.Node = node
}

// dropCopy has a node remove its copy, unless the name is empty.
func dropCopy(m *v1.VolumeMove, node string) {
	if node != "" {
		newTurn(m)
		addLeftover(m, node)
	}
}

// needsFormer reports whether the node of a volume has failed while only the former standby has a whole copy.
func (p *planner) needsFormer(v *Volume) bool {
	st := &v.Status.Standby
	isAtRest := v.Status.Move.To == "" && v.Status.Step.Turn == 0 && v.Metadata.Deleted.IsZero()
	isWanted := v.Spec.Standby.Every != 0 // or else the copy is left to the user
	if !isWanted || !isAtRest {
		return false
	}
	if !p.isReady(st.Former) || p.failure(v) == "" {
		return false
	}
	_, hasCopy := st.CopyTime(p.tx.Now())
	isAboutToReport := st.Copy.Turn != st.Turn && p.isReady(st.Node)
	return !hasCopy && !isAboutToReport && p.formerCopy(v) != nil
}

// hasLaterCopy reports whether a standby that is late has made a whole copy all the same. One from before the
// former standby began its own is only left from an earlier time.
func (p *planner) hasLaterCopy(v *Volume) bool {
	st, former := &v.Status.Standby, p.formerCopy(v)
	at, hasCopy := st.CopyTime(p.tx.Now())
	isUsable := hasCopy && p.isReady(st.Node) && !st.PredatesRestore()
	return isUsable && former != nil && at.After(former.Since)
}

// formerCopy returns the whole copy that the former standby reports, or nil.
func (p *planner) formerCopy(v *Volume) *v1.KeptData {
	n := p.nodeNamed(v.Status.Standby.Former)
	if n == nil {
		return nil
	}
	for _, k := range n.Status.Kept {
		if k.ID == v1.DataID(v.Metadata.Name, v.Metadata.UID) && k.Form == v1.KeptStray {
			return &k
		}
	}
	return nil
}

func (p *planner) suspectAfter() time.Duration {
	if c, ok := control.Get[v1.Cluster](p.tx, v1.ClusterName); ok && c.Spec.SuspectAfter != 0 {
		return time.Duration(c.Spec.SuspectAfter)
	}
	return v1.DefaultSuspectAfter
}

// imagesOf returns the images of the tasks that have started, sorted. That of a task that has not may not exist.
func imagesOf(tasks []*v1.Task) (all []string) {
	for _, t := range tasks {
		if t.Status.StartedAt.IsZero() {
			continue
		}
		for _, image := range t.Spec.AllImages() {
			digest := t.Status.ContainerImages.Digest(image)
			if image == t.Spec.Image {
				digest = cmp.Or(t.Spec.ImageDigest, t.Status.ImageDigest)
			}
			if digest != "" && !strings.Contains(image, "@") {
				image += "@" + digest
			}
			all = append(all, image)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
