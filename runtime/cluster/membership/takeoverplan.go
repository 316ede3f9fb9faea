package membership

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// contactMargin is how long a manager may take to notice that its leader is gone.
const contactMargin = 10 * time.Second

// takeoverPlan is the state with which a manager continues alone. The promotions of volumes are part of it, so they
// depend on no client.
type takeoverPlan struct {
	self    string
	lost    []string  // managers
	contact time.Time // with a leader; zero if unknown
	now     time.Time
	epoch   store.Revision

	objects    []meta.Object
	notes      []string // for the user
	operations []string
}

func (p *takeoverPlan) build(all []meta.Object) error {
	lost := strings.Join(p.lost, ", ")
	asOf := lastRecorded(all, p.now)
	if p.contact.IsZero() {
		p.note("%s has followed no other manager since it started: changes to the cluster after %s may be lost", p.self, p.at(asOf))
	} else {
		asOf = p.contact.Add(-contactMargin)
		p.note("changes to the cluster after %s may be lost", p.at(asOf))
	}
	for _, o := range withOnlyVoter(all, p.self) {
		switch x := o.(type) {
		case *v1.Node:
			if x.Metadata.Name == p.self && v1.IsWitness(x) {
				return fmt.Errorf("%w: %s is a witness, and can run no tasks\n"+
					"try: this command at another manager, or warren recover --alone", store.ErrForbidden, p.self)
			}
			if slices.Contains(p.lost, x.Metadata.Name) {
				o = p.asDown(x)
			}
		case *v1.Volume:
			x = withoutStandbyClaims(x, asOf)
			p.planVolume(x)
			o = x
		case *v1.Job:
			if !x.Status.Finished() {
				p.note("job %s is held, since it may have run on: warrenctl why job/%[1]s", x.Metadata.Name)
			}
		case *v1.ImageCopy:
			if !p.survives(x, all) {
				p.note("warning: no remaining node is known to have the image %s", x.Spec.Name)
			}
		}
		p.objects = append(p.objects, o)
	}
	p.note("warning: tasks may still run and write on %s; switch off a machine that is only cut off", lost)
	event := v1.EventSpec{About: clusterKey, Type: v1.EventWarning, Reason: "TakenOver", Source: "takeover"}
	p.create(event.Repeat(nil, fmt.Sprintf("%s has taken over from %s", p.self, lost), p.now))
	return nil
}

// asDown saves the wait of a leader that hears no other node, and suspects its own network.
func (p *takeoverPlan) asDown(n *v1.Node) *v1.Node {
	n = meta.CloneOf(n)
	n.Status.State, n.Status.Stopped = v1.NodeDown, false
	down := meta.Condition{Type: v1.ConditionReady, Status: meta.False, Reason: "Down", Message: p.self + " has taken over"}
	n.Status.Conditions = n.Status.Conditions.With(down, p.now)
	return n
}

func (p *takeoverPlan) planVolume(v *v1.Volume) {
	if !slices.Contains(p.lost, v.Status.Node) || !v.Metadata.Deleted.IsZero() || v.Spec.Remote() {
		return
	}
	name, standby := v.Metadata.Name, &v.Status.Standby
	copied, hasCopy := standby.CopyTime(p.now)
	if !hasCopy || slices.Contains(p.lost, standby.Node) {
		p.note("warning: volume %s has no copy; its tasks wait until %s returns, "+
			"or you run warrenctl node rm %[2]s and then restore it", name, v.Status.Node)
		return
	}
	if v.Status.Step.Turn != 0 {
		p.note("warning: volume %s %s; to promote it, remove node %s first", name, v1.StepReason(v), v.Status.Node)
		return
	}
	p.note("volume %s continues on %s, and may lose what was written after %s", name, standby.Node, p.at(copied))
	if standby.PredatesRestore() {
		p.note("warning: this may undo the last restore or reset of volume %s", name)
	}
	op := meta.New[v1.VolumeOperation](fmt.Sprintf("takeover-%d-%d", p.epoch, len(p.operations)+1))
	op.Spec = v1.VolumeOperationSpec{Type: v1.OperationPromote, Volume: name, Node: standby.Node}
	p.create(op)
	p.operations = append(p.operations, op.Metadata.Name)
}

func (p *takeoverPlan) survives(image *v1.ImageCopy, all []meta.Object) bool {
	return slices.ContainsFunc(all, func(o meta.Object) bool {
		n, ok := o.(*v1.Node)
		return ok && !slices.Contains(p.lost, n.Metadata.Name) && slices.Contains(n.Status.Images, image.Spec.Digest)
	})
}

// create adds an object as the first commit of the new store would.
func (p *takeoverPlan) create(o meta.Object) {
	m := o.Meta()
	m.UID, m.Revision, m.Generation, m.Created = p.epoch, p.epoch, 1, p.now
	p.objects = slices.DeleteFunc(p.objects, func(old meta.Object) bool { return old.Key() == o.Key() })
	p.objects = append(p.objects, o)
}

func (p *takeoverPlan) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

func (p *takeoverPlan) at(t time.Time) string {
	return fmt.Sprintf("%s (%s ago)", t.UTC().Format(time.RFC3339), v1.Age(t, p.now))
}

// withOnlyVoter returns the objects for a manager that continues alone. If it replaces a single voter, that one
// becomes the standby: as a second voter, its next failure would stop the cluster again.
func withOnlyVoter(all []meta.Object, self string) []meta.Object {
	all = slices.Clone(all)
	setMode := func(i int, mode v1.MemberMode) {
		n := meta.CloneOf(all[i].(*v1.Node))
		n.Spec.Role, n.Spec.ManagerMode = v1.RoleManager, mode
		n.Metadata.Generation++
		all[i] = n
	}
	var voters []int
	for i, o := range all {
		n, ok := o.(*v1.Node)
		switch {
		case !ok:
		case isStandbyManager(n, self):
			setMode(i, "")
		case n.Metadata.Name == self, n.Spec.ManagerMode == v1.ManagerStandby:
		case n.Status.Role == v1.RoleManager && n.Spec.Role != v1.RoleWorker:
			voters = append(voters, i)
		}
	}
	if len(voters) != 1 {
		return all
	}
	if !v1.IsWitness(all[voters[0]].(*v1.Node)) {
		setMode(voters[0], v1.ManagerStandby)
	}
	return all
}

func isStandbyManager(o meta.Object, name string) bool {
	n, ok := o.(*v1.Node)
	return ok && n.Metadata.Name == name && n.Spec.ManagerMode == v1.ManagerStandby
}
