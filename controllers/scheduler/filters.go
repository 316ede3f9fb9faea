package scheduler

import (
	"fmt"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/policy"
)

// filter is a requirement on a node. It can explain itself, so that the reasons why a task is pending cost nothing.
type filter struct {
	cause          string // in status.pending
	admits         func(*v1.Task, *nodeInfo) bool
	remedy         remedy
	skipForStandby bool // it does not count against the standby of the task's volume

	detail    func(*v1.Task, *nodeInfo) string // follows the name of a node; figures come after a colon
	one, many string                           // for one rejected node, and for several with their number
	// summarize takes the place of one and many if the words depend on the rejected nodes.
	summarize func(*v1.Task, []*nodeInfo) []v1.PendingReason
}

// remedy is what it takes for a rejected node to pass a filter.
type remedy int

const (
	reconfiguring remedy = iota // the node or the task has to change
	waiting                     // it passes by itself, or with the end of maintenance
	preempting                  // other tasks have the room
)

const (
	nodeCause     = "node"
	volumeCause   = "volume"
	cordonedCause = "cordoned"
)

// filters in the order of their evaluation. A node counts for the first filter that rejects it.
var filters = []filter{
	{cause: nodeCause, admits: isRequiredNode, detail: otherNode,
		skipForStandby: true, // an update requires a node for one task, not for its successors
		one:            "1 node is not the one it belongs to", many: "%d nodes are not the one it belongs to"},
	{cause: "witness", admits: isNoWitness, detail: says("is a witness, which runs no tasks"),
		one: "1 node is a witness", many: "%d nodes are witnesses"},
	{cause: "network", admits: hasSharedNetwork, detail: otherNetwork,
		skipForStandby: true, // such tasks follow each other
		one:            "1 node is not the one where it shares a namespace with another service",
		many:           "%d nodes are not the one where it shares a namespace with another service"},
	{cause: unmetCause, admits: meetsConstraints, detail: tellUnmet, summarize: unmetReasons},
	hostPaths,
	{cause: "ready", admits: isReady, remedy: waiting, detail: notReady,
		one: "1 node is not ready", many: "%d nodes are not ready"},
	{cause: cordonedCause, admits: isSchedulable, remedy: waiting, detail: says("is cordoned"),
		one: "1 node is cordoned", many: "%d nodes are cordoned"},
	{cause: volumeCause, admits: hasVolumes, detail: volumeProblem, skipForStandby: true, // its writer is not preempted
		one:  "1 node does not have the volume, or has it in use",
		many: "%d nodes do not have the volume, or have it in use"},
	{cause: "platform", admits: hasPlatform, detail: otherPlatform,
		one:  "1 node has a different platform from the image",
		many: "%d nodes have a different platform from the image"},
	{cause: "release", admits: supportsSpec, detail: unsupportedSpec,
		one:  "1 node runs a release that does not support all settings of the service",
		many: "%d nodes run a release that does not support all settings of the service"},
	{cause: "maxPerNode", admits: hasSlot, remedy: waiting,
		detail: says("has as many tasks of the service as maxPerNode allows"),
		one:    "1 node has as many tasks of the service as maxPerNode allows",
		many:   "%d nodes have as many tasks of the service as maxPerNode allows"},
	{cause: "port", admits: hasPorts, remedy: preempting, detail: takenPort,
		one: "1 node has a published port taken", many: "%d nodes have a published port taken"},
	{cause: "device", admits: hasDevices, remedy: preempting, detail: missingDevice,
		one: "1 node lacks a device that the task asks for", many: "%d nodes lack a device that the task asks for"},
	{cause: "cpu", admits: hasCPU, remedy: preempting, detail: missingCPU,
		one: "1 node lacks CPU", many: "%d nodes lack CPU"},
	{cause: "memory", admits: hasMemory, remedy: preempting, detail: missingMemory,
		one: "1 node lacks memory", many: "%d nodes lack memory"},
	{cause: "pids", admits: hasPids, remedy: preempting, detail: missingPids,
		one: "1 node lacks pids", many: "%d nodes lack pids"},
	{cause: "address", admits: hasAddress, remedy: preempting, detail: missingAddress,
		one: "1 node has no address left for a task", many: "%d nodes have no address left for a task"},
	diskSpace,
	fitMachine,
	workingVolumesDisk,
	workingDisk,
}

// brief returns the detail without its figures, which would change a status all the time.
func (f *filter) brief(t *v1.Task, n *nodeInfo) string {
	text, _, _ := strings.Cut(f.detail(t, n), ": ")
	return text
}

func says(detail string) func(*v1.Task, *nodeInfo) string {
	return func(*v1.Task, *nodeInfo) string { return detail }
}

func isRequiredNode(t *v1.Task, n *nodeInfo) bool {
	only := v1.RequiredNode(t)
	return only == "" || only == n.name
}

func otherNode(t *v1.Task, _ *nodeInfo) string {
	return fmt.Sprintf("is not %s, to which the task belongs", v1.RequiredNode(t))
}

func isNoWitness(_ *v1.Task, n *nodeInfo) bool { return !v1.IsWitness(n.node) }

// hasSharedNetwork keeps tasks that share a namespace on one node.
func hasSharedNetwork(t *v1.Task, n *nodeInfo) bool {
	only := t.Metadata.Annotations[v1.AnnotationSharedNetworkNode]
	return only == "" || only == n.name
}

func otherNetwork(t *v1.Task, _ *nodeInfo) string {
	node := t.Metadata.Annotations[v1.AnnotationSharedNetworkNode]
	return "is not " + node + ", where it shares a namespace with another service"
}

func isReady(_ *v1.Task, n *nodeInfo) bool {
	return n.node.Status.State == v1.NodeReady && n.node.Metadata.Deleted.IsZero()
}

func notReady(_ *v1.Task, n *nodeInfo) string {
	if !n.node.Metadata.Deleted.IsZero() {
		return "is being removed"
	}
	return "is " + strings.ToLower(string(n.node.Status.State))
}

// isSchedulable reports whether a node takes new tasks. A cordoned node takes the tasks that belong to it, unless
// it is drained.
func isSchedulable(t *v1.Task, n *nodeInfo) bool {
	if t.Spec.Debug != nil { // a node is often drained because something is wrong with it
		return true
	}
	isExempt := t.Spec.OnlyNode == n.name && n.node.Spec.Drain == ""
	return !n.node.Spec.Unschedulable || isExempt || policy.ReturnsTo(t, n.node)
}

func hasPlatform(t *v1.Task, n *nodeInfo) bool { return placement.FitsPlatform(t, n.node) }

func otherPlatform(t *v1.Task, n *nodeInfo) string { return placement.PlatformMismatch(t, n.node) }

// supportsSpec rejects nodes that would ignore a part of the task's spec.
func supportsSpec(t *v1.Task, n *nodeInfo) bool {
	return len(v1.UnsupportedFields(t, n.release)) == 0
}

func unsupportedSpec(t *v1.Task, n *nodeInfo) string {
	return v1.ExplainUnsupported(n.node, strings.Join(v1.UnsupportedFields(t, n.release), ", "))
}

func reservations(t *v1.Task) v1.ResourceList { return t.Spec.Resources.Reservations }

func hasCPU(t *v1.Task, n *nodeInfo) bool    { return fits(reservations(t).CPU, n.free().CPU) }
func hasMemory(t *v1.Task, n *nodeInfo) bool { return fits(reservations(t).Memory, n.free().Memory) }
func hasPids(t *v1.Task, n *nodeInfo) bool   { return fits(reservations(t).Pids, n.free().Pids) }

// fits reports whether a resource suffices. A task without a reservation fits anywhere, even on an overcommitted
// node.
func fits[N ~int64](want, free N) bool { return want == 0 || want <= free }

func missingCPU(t *v1.Task, n *nodeInfo) string {
	return lacks("CPU", reservations(t).CPU, n.free().CPU, n.node.Status.Capacity.CPU)
}

func missingMemory(t *v1.Task, n *nodeInfo) string {
	return lacks("memory", size(reservations(t).Memory), size(n.free().Memory), size(n.node.Status.Capacity.Memory))
}

func missingPids(t *v1.Task, n *nodeInfo) string {
	return lacks("pids", reservations(t).Pids, n.free().Pids, n.node.Status.Capacity.Pids)
}

func lacks[T ~int64 | string](what string, asked, free, all T) string {
	return fmt.Sprintf("lacks %s: %v is requested, %v of %v is free", what, asked, free, all)
}

// size formats a size, which is negative on an overcommitted node.
func size(b meta.Bytes) string { return v1.Size(max(b, 0)) }

// hasAddress reports whether the subnet of a node has room for a task that needs an address.
func hasAddress(t *v1.Task, n *nodeInfo) bool {
	isFull := n.addresses != 0 && n.addressed >= n.addresses
	inheritsOne := n.leaving != nil && needsAddress(n.leaving)
	return !isFull || inheritsOne || !needsAddress(t)
}

func missingAddress(_ *v1.Task, n *nodeInfo) string {
	return fmt.Sprintf("has %d tasks, and its subnet %s no address for more", n.tasks, n.node.Status.Subnet)
}

func needsAddress(t *v1.Task) bool {
	return !t.Spec.HostNetwork && t.Spec.NetworkOf == "" && t.Spec.Debug == nil
}

// addressesIn returns how many tasks a subnet has addresses for, or 0 if it is unknown. The node has one itself.
func addressesIn(subnet string) int {
	_, length, _ := strings.Cut(subnet, "/")
	bits, err := strconv.Atoi(length)
	if err != nil || bits < 8 || bits > 30 {
		return 0
	}
	return 1<<(32-bits) - 3
}
