package network

import (
	"fmt"
	"net/netip"

	"warren.io/warren/runtime/host/network/conntrack"
	"warren.io/warren/runtime/host/network/nftables"
)

// forgetFlows deletes what the kernel tracks for a task. A peer that keeps sending would keep such a flow alive, and
// never reach the task's successor. A failure does not keep the task from being removed.
func (n *Network) forgetFlows(id string) {
	task := n.addresses.of(id).Addr()
	if !task.IsValid() {
		return
	}
	// A reset in answer to its last acknowledgement could cost a client what it has not read yet.
	isStale := func(f conntrack.Flow) bool { return isFlowOf(task, f) && !f.IsEnding() }
	if err := conntrack.Forget(isStale); err != nil {
		n.config.Log.Error(err, "peers of a removed task may not reach its successor", "id", id)
	}
}

// isFlowOf tells the flows of a task from those of an outsider with the same address.
func isFlowOf(task netip.Addr, f conntrack.Flow) bool {
	inCluster := f.Mark&nftables.OutsideMark == 0
	if f.Reply.From.Addr() == task {
		return inCluster || f.IsRedirected()
	}
	return inCluster && f.Original.From.Addr() == task
}

// keepHalfClosed corrects the connections that a repeated FIN has made the kernel take for closed.
func (n *Network) keepHalfClosed() {
	repeated, _ := nftables.RepeatedFINs() // without the rules there are none
	if err := conntrack.KeepHalfClosed(repeated); err != nil {
		n.config.Log.Error(err, halfClosedWarning)
	}
}

const halfClosedWarning = "half-closed connections may be forgotten after two minutes"

// noteRepeatedFINs sets the rules for keepHalfClosed. Tasks run also on a kernel that refuses them. The caller holds
// the lock of the configuration.
func (n *Network) noteRepeatedFINs() {
	err := nftables.NoteRepeatedFINs()
	if failure := fmt.Sprint(err); failure != n.finsFailure {
		n.finsFailure = failure
		if err != nil {
			n.config.Log.Error(err, halfClosedWarning)
		}
	}
}
