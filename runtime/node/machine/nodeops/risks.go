package nodeops

import (
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/diskhealth"
)

// LockedRisk speaks against the reboot of a manager that needs the unlock key.
const LockedRisk = "it comes back locked, until warrenctl cluster unlock"

// Facts are what decides whether a node can leave for a while.
type Facts struct {
	Node      string
	IsManager bool
	// Disconnected means that it hears no manager, or a manager no leader.
	Disconnected bool
	Disk         v1.DiskFault
	Nodes        []*v1.Node // as far as this node knows them

	// The rest matters only to a reboot.
	StartsLocked bool
	Voters       []Voter // none if they are not known
	// InWindow accepts a pause of one or two managers, who have no majority to spare at any time.
	InWindow bool
}

// Voter is a manager that counts for the majority.
type Voter struct {
	Name      string
	Available bool // it answers, and is not about to leave
}

// RestartRisks returns what speaks against a restart. The managers do without their majority for that moment.
func (f Facts) RestartRisks() (risks []string) {
	storeNeedsRoom := f.IsManager && f.Disk.Reason != ""
	if diskhealth.Broken(f.Disk) || storeNeedsRoom {
		risks = append(risks, "it may not start again while its disk has this fault: "+f.Disk.Message)
	}
	if f.IsManager && f.Disconnected { // a new process learns the keys of nodes only from a majority
		risks = append(risks, "there is no quorum, and it would not reach the workers again until there is one")
	}
	for _, n := range f.Nodes {
		switch {
		case !v1.HasUpgradeTurn(n):
		case n.Metadata.Name == f.Node:
			risks = append(risks, "it has its turn in an upgrade, which may fail")
		case f.IsManager && n.Status.State != v1.NodeDown: // one that has died keeps its order until it is removed
			risks = append(risks, fmt.Sprintf("node %s has its turn in an upgrade, and needs the managers", n.Metadata.Name))
		}
	}
	return risks
}

// RebootRisks returns what speaks against a reboot.
func (f Facts) RebootRisks() []string {
	risks := f.RestartRisks()
	for _, n := range f.Nodes {
		switch {
		case n.Metadata.Name == f.Node:
		case v1.HasRebootTurn(n):
			risks = append(risks, fmt.Sprintf("node %s has its turn to reboot, or has not come back from it", n.Metadata.Name))
		case f.InWindow && n.Status.Reboot.State == v1.RebootRequested && n.Status.State != v1.NodeDown:
			risks = append(risks, fmt.Sprintf("an administrator has asked node %s to reboot", n.Metadata.Name))
		}
	}
	if !f.IsManager {
		return risks
	}
	if risk := f.majorityRisk(); risk != "" {
		risks = append(risks, risk)
	}
	if f.StartsLocked {
		risks = append(risks, LockedRisk)
	}
	return risks
}

func (f Facts) majorityRisk() string {
	var absent []string
	for _, v := range f.Voters {
		if !v.Available && v.Name != f.Node {
			absent = append(absent, v.Name)
		}
	}
	votes := slices.ContainsFunc(f.Voters, func(v Voter) bool { return v.Name == f.Node })
	remaining := len(f.Voters) - len(absent) - 1
	const lost = "the managers have no majority without it"
	switch {
	case len(f.Voters) == 0:
		return "it cannot tell whether the managers have a majority without it"
	case !votes, remaining > len(f.Voters)/2:
		return ""
	case len(f.Voters) == 1 && len(f.Nodes) == 1: // nothing runs meanwhile that would need a manager
		return ""
	case f.InWindow && len(absent) == 0:
		return ""
	case len(f.Voters) == 1:
		return "it is the only manager with a vote, so nothing can be changed until it is back"
	case len(absent) == 0:
		return lost
	}
	return fmt.Sprintf("%s (away or leaving: %s)", lost, strings.Join(absent, ", "))
}
