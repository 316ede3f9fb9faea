package nodes

import (
	"context"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file removes the store's members whose nodes should no longer be managers, or no longer exist. It adds no members: new
// managers join by themselves.

// ManagersName is the name of the controller.
const ManagersName = "managers"

// Members are the managers, which store the state of the cluster.
type Members interface {
	Names() []string
	// Remove starts to remove a member. Names shows when it is done. It refuses to remove a member without which no majority would be
	// reachable, and logs that.
	Remove(name string)
}

// membersInterval is how often to check whether a removal is complete.
const membersInterval = 2 * time.Second

// Managers compares the members with the roles of their nodes.
type Managers struct{ Members Members }

// Contract implements control.Controller.
func (Managers) Contract() control.Contract {
	return control.Contract{Name: ManagersName, Runs: control.OnLeader, Reads: []control.Input{{Kind: "Node"}}}
}

// losesVote reports whether a voter is to be a standby. The store cannot take a vote back, so the member is removed,
// and joins again.
func (c Managers) losesVote(n *v1.Node) bool {
	members, ok := c.Members.(interface{ Voters() []string })
	if !ok || n.Spec.ManagerMode != v1.ManagerStandby || n.Status.Version == "" {
		return false
	}
	voters := members.Voters()
	return len(voters) > 1 && slices.Contains(voters, n.Metadata.Name)
}

// Reconcile implements control.Controller. It never removes the last member, and one member at a time: whether one may be removed
// depends on the others.
func (c Managers) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	names := c.Members.Names()
	slices.Sort(names)
	for _, name := range names {
		if n, ok := control.Get[v1.Node](tx, name); len(names) > 1 && (!ok || n.Spec.Role == v1.RoleWorker || c.losesVote(n)) {
			c.Members.Remove(name)
			return control.Result{After: membersInterval}, nil
		}
	}
	return control.Result{}, nil
}
