package v1

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// KeptData is data on a node that no volume uses: that of a deleted volume, of a restore that was not completed, or of a volume
// that the cluster has forgotten.
type KeptData struct {
	// ID is the name of the volume and a number, like db-17.
	ID string `json:"id"`
	// Since is when the data was put aside.
	Since time.Time `json:"since,omitzero"`
	// Form is Stray for data that was never put aside, and Snapshots if only those are left.
	Form KeptForm `json:"form,omitempty"`
	// Records has the host names and versions of the services that have written the data, in an internal format.
	Records string `json:"records,omitempty"`
}

// KeptForm tells data that the node has merely found from data that it has put aside, which has no form.
type KeptForm string

// The values of KeptForm.
const (
	KeptStray     KeptForm = "Stray"     // where a volume's data lies, but the node knows no such volume, as after a recovery
	KeptSnapshots KeptForm = "Snapshots" // of data that has moved away
)

// VolumeStep is work on the data of a volume, during which no task may use it.
type VolumeStep struct {
	// Turn identifies the step. Later steps have higher numbers.
	Turn int64 `json:"turn,omitempty"`
	// Action is Adopt, Replace, Empty or Hold.
	Action VolumeAction `json:"action,omitempty"`
	// Node does the work, and has the volume from then on.
	Node string `json:"node,omitempty"`
	// Data is the kept data to put in place.
	Data string `json:"data,omitempty"`
}

// VolumeAction is what a node does in a step.
type VolumeAction string

// The values of VolumeAction.
const (
	ActionAdopt   VolumeAction = "Adopt"   // put kept data in place, unless the volume has data
	ActionReplace VolumeAction = "Replace" // put kept data in place; the present data becomes a snapshot
	ActionEmpty   VolumeAction = "Empty"   // the same with an empty directory
	ActionHold    VolumeAction = "Hold"    // only stop the tasks
)

// VolumeStepResult is what a node reports about a step.
type VolumeStepResult struct {
	// Turn and Data are those of the step.
	Turn int64  `json:"turn,omitempty"`
	Data string `json:"data,omitempty"`
	// Error is why the step has failed.
	Error string `json:"error,omitempty"`
	// Snapshot has the data that was replaced, if there was any.
	Snapshot string `json:"snapshot,omitempty"`
}

// DataMissing reports whether the node of a volume does not find its data.
func DataMissing(v *Volume) bool {
	return v.Status.Made && v.Status.Conditions.Find(ConditionReady).Reason == "Problem"
}

// StepReason returns why no task can use a volume now, as a clause that follows its name, or "" if there is no step.
func StepReason(v *Volume) string {
	switch s := v.Status.Step; s.Action {
	case "":
		return ""
	case ActionAdopt:
		return "gets its kept data back on node " + s.Node
	case ActionHold:
		if s.Turn != 0 && s.Turn == v.Status.Conversion.Step {
			return "is being converted on node " + s.Node
		}
		return "is being backed up with its tasks stopped"
	case ActionEmpty:
		return "is being reset on node " + s.Node
	default:
		return "is being restored on node " + s.Node
	}
}

// KeptCopy is kept data and the node that has it.
type KeptCopy struct {
	KeptData
	Node *Node
}

// AllKept returns the kept data of a cluster. A node knows only its own volumes, and those perhaps late, so what it has merely found
// counts only if no volume accounts for it.
func AllKept(nodes []*Node, volumes []*Volume) (all []KeptCopy) {
	for _, n := range nodes {
		for _, k := range n.Status.Kept {
			name, uid := ParseDataID(k.ID)
			if k.Form == "" || !slices.ContainsFunc(volumes, func(v *Volume) bool {
				return v.Metadata.UID == uid && v.Metadata.Name == name && (k.Form == KeptSnapshots || HasCopy(v, n.Metadata.Name))
			}) {
				all = append(all, KeptCopy{k, n})
			}
		}
	}
	return all
}

// Place names the data and its node.
func (c KeptCopy) Place() string { return c.ID + " on node " + c.Node.Metadata.Name }

// ReturnsTo reports whether a volume gets the data without being asked to. Nobody has said that stray data of another volume is no
// longer in use, or that it is the newest.
func (c KeptCopy) ReturnsTo(v *Volume) bool {
	return c.Form == "" || c.ID == v.Spec.Adopt || c.ID == DataID(v.Metadata.Name, v.Metadata.UID)
}

// KeptIndex has the kept data of a cluster by the name of its volume.
type KeptIndex map[string][]KeptCopy

// IndexKept returns the kept data that no volume has asked for by spec.adopt, without mere snapshots.
func IndexKept(nodes []*Node, volumes []*Volume) KeptIndex {
	claimed := map[string]bool{}
	for _, v := range volumes {
		if v.Spec.Adopt != "" && !v.Status.Made {
			claimed[v.Spec.Adopt] = true
		}
	}
	index := KeptIndex{}
	for _, c := range AllKept(nodes, volumes) {
		if name, _ := ParseDataID(c.ID); !claimed[c.ID] && c.Form != KeptSnapshots {
			index[name] = append(index[name], c)
		}
	}
	return index
}

// For returns the kept data that may be that of a volume. While there is any, the volume does not start empty.
func (x KeptIndex) For(v *Volume) []KeptCopy {
	if v.Status.Made || v.Spec.Adopt != "" || v.Spec.PerSlot || v.Spec.Remote() || !v.Metadata.Deleted.IsZero() {
		return nil
	}
	// Once the volume has a node, that may have made its data already.
	return slices.DeleteFunc(slices.Clone(x[v.Metadata.Name]), func(c KeptCopy) bool {
		return v.Status.Node != "" && v.Status.Node != c.Node.Metadata.Name
	})
}

// Reason returns why a volume waits for kept data, as a clause that follows its name, or "" if it does not.
func (x KeptIndex) Reason(v *Volume) string {
	all, name := x.For(v), v.Metadata.Name
	if len(all) == 0 {
		return ""
	}
	var places []string
	for _, c := range all {
		places = append(places, c.Place())
	}
	empty := "warrenctl volume reset " + name + " starts it empty"
	switch c := all[0]; {
	case len(all) > 1:
		return fmt.Sprintf("has kept data more than once: %s; warrenctl volume adopt %s DATA chooses, and %s", strings.Join(places, ", "), name, empty)
	case c.Node.Status.State != NodeReady:
		return fmt.Sprintf("waits for its kept data %s, which is not Ready; %s", places[0], empty)
	case !c.ReturnsTo(v):
		return fmt.Sprintf("may have the data %s, which no volume accounts for; warrenctl volume adopt %s %s takes it over, and %s",
			places[0], name, c.ID, empty)
	case v.Status.StepResult.Data == c.ID && v.Status.StepResult.Error != "":
		return fmt.Sprintf("cannot get its kept data %s back: %s; warrenctl volume adopt %s %s tries again, and %s",
			places[0], v.Status.StepResult.Error, name, c.ID, empty)
	}
	return "gets its kept data back on node " + all[0].Node.Metadata.Name
}

// SameKept reports whether two versions of a node have the same kept data.
func SameKept(a, b *Node) bool {
	return slices.EqualFunc(a.Status.Kept, b.Status.Kept, func(x, y KeptData) bool { return x.ID == y.ID && x.Form == y.Form })
}
