package scheduler

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/platform"
)

// filter is a requirement on a node. It can explain itself, so that the reasons why a task is pending cost nothing.
type filter struct {
	cause  string
	admits func(*v1.Task, *nodeInfo) bool
	one    string // for one node
	many   string // for several nodes, with their number
	detail func(*v1.Task, *nodeInfo) string
}

// filters in the order of their evaluation. A node counts for the first filter that rejects it.
var filters = []filter{
	{"node", isRequiredNode, "1 node is not the one it belongs to", "%d nodes are not the one it belongs to", otherNode},
	notWitness,
	sharedNetwork,
	{unmetCause, meetsConstraints, "", "", tellUnmet}, // see unmetReasons
	{"ready", isReady, "1 node is not ready", "%d nodes are not ready", notReady},
	{"cordoned", isSchedulable, "1 node is cordoned", "%d nodes are cordoned", func(*v1.Task, *nodeInfo) string { return "is cordoned" }},
	{volumeCause, hasVolumes, "1 node does not have the volume, or has it in use", "%d nodes do not have the volume, or have it in use", lacksVolume},
	{"platform", hasPlatform, "1 node has a different platform from the image", "%d nodes have a different platform from the image", otherPlatform},
	{"release", supportsSpec, "1 node runs an earlier release, which does not support all settings of the service",
		"%d nodes run an earlier release, which does not support all settings of the service", unsupportedSpec},
	{"maxPerNode", hasSlot, "1 node has as many tasks of the service as maxPerNode allows", "%d nodes have as many tasks of the service as maxPerNode allows",
		func(*v1.Task, *nodeInfo) string { return "has as many tasks of the service as maxPerNode allows" }},
	{"port", hasPorts, "1 node has a published port taken", "%d nodes have a published port taken", takenPort},
	{"device", hasDevices, "1 node lacks a device that the task asks for", "%d nodes lack a device that the task asks for", missingDevice},
	{"cpu", hasCPU, "1 node lacks CPU", "%d nodes lack CPU", func(t *v1.Task, p *nodeInfo) string {
		return lacks("CPU", reservations(t).CPU, p.free().CPU, p.node.Status.Capacity.CPU)
	}},
	{"memory", hasMemory, "1 node lacks memory", "%d nodes lack memory", func(t *v1.Task, p *nodeInfo) string {
		return lacks("memory", size(reservations(t).Memory), size(p.free().Memory), size(p.node.Status.Capacity.Memory))
	}},
	{"pids", hasPids, "1 node lacks pids", "%d nodes lack pids", func(t *v1.Task, p *nodeInfo) string {
		return lacks("pids", reservations(t).Pids, p.free().Pids, p.node.Status.Capacity.Pids)
	}},
	{"address", hasAddress, "1 node has no address left for a task", "%d nodes have no address left for a task", func(_ *v1.Task, p *nodeInfo) string {
		return fmt.Sprintf("has %d tasks, and its subnet %s no address for more", p.tasks, p.node.Status.Subnet)
	}},
	diskSpace,
	fitMachine,
	workingVolumesDisk,
	workingDisk,
}

var notWitness = filter{
	cause: "witness", one: "1 node is a witness", many: "%d nodes are witnesses",
	admits: func(_ *v1.Task, p *nodeInfo) bool { return !v1.IsWitness(p.node) },
	detail: func(*v1.Task, *nodeInfo) string { return "is a witness, which runs no tasks" },
}

func reservations(t *v1.Task) v1.ResourceList { return t.Spec.Resources.Reservations }

func isRequiredNode(t *v1.Task, p *nodeInfo) bool {
	only := v1.RequiredNode(t)
	return only == "" || only == p.name
}

func isReady(_ *v1.Task, p *nodeInfo) bool {
	return p.node.Status.State == v1.NodeReady && p.node.Metadata.Deleted.IsZero()
}

// isSchedulable reports whether a node takes new tasks. A cordoned node takes the tasks that belong to it, unless it is drained.
func isSchedulable(t *v1.Task, p *nodeInfo) bool {
	return !p.node.Spec.Unschedulable || t.Spec.OnlyNode == p.name && p.node.Spec.Drain == ""
}

func hasPlatform(t *v1.Task, p *nodeInfo) bool { return platform.Fits(t, p.node) }

// supportsSpec rejects nodes that would ignore a part of the task's spec.
func supportsSpec(t *v1.Task, p *nodeInfo) bool {
	return len(v1.UnsupportedFields(t, p.release)) == 0
}

func unsupportedSpec(t *v1.Task, p *nodeInfo) string {
	return v1.ExplainUnsupported(p.node, strings.Join(v1.UnsupportedFields(t, p.release), ", "))
}

func hasCPU(t *v1.Task, p *nodeInfo) bool    { return fits(reservations(t).CPU, p.free().CPU) }
func hasMemory(t *v1.Task, p *nodeInfo) bool { return fits(reservations(t).Memory, p.free().Memory) }
func hasPids(t *v1.Task, p *nodeInfo) bool   { return fits(reservations(t).Pids, p.free().Pids) }

// hasAddress reports whether the subnet of a node has room for a task that needs an address.
func hasAddress(t *v1.Task, p *nodeInfo) bool {
	return p.addresses == 0 || p.addressed < p.addresses || p.leaving != nil && needsAddress(p.leaving) || !needsAddress(t)
}

func needsAddress(t *v1.Task) bool { return !t.Spec.HostNetwork && t.Spec.NetworkOf == "" }

// addressesIn returns how many tasks a subnet has addresses for, or 0 if it is unknown. The node has one itself.
func addressesIn(subnet string) int {
	_, length, _ := strings.Cut(subnet, "/")
	bits, err := strconv.Atoi(length)
	if err != nil || bits < 8 || bits > 30 {
		return 0
	}
	return 1<<(32-bits) - 3
}

// fits reports whether a resource suffices. A task without a reservation fits anywhere, even on an overcommitted node.
func fits[N ~int64](want, free N) bool { return want == 0 || want <= free }

// choose returns the best node for a task, or nil, and how many nodes each filter has rejected. If there is only room when the task's
// predecessor has stopped, it returns that node.
func choose(t *v1.Task, places []*nodeInfo) (best *nodeInfo, refused []int) {
	refused = make([]int, len(filters))
	var heir *nodeInfo
	var top ranks
	for _, p := range places {
		if i := refusedBy(t, p); i >= 0 {
			refused[i]++
			if heir == nil && fitsAfterPredecessor(t, p) {
				heir = p
			}
		} else if best == nil || better(t, p, best, &top) {
			best, top = p, ranksOf(t, p)
		}
	}
	if best == nil {
		best = heir
	}
	return best, refused
}

// fitsAfterPredecessor reports whether a task fits when its predecessor has stopped. Until then the node only pulls the image.
func fitsAfterPredecessor(t *v1.Task, p *nodeInfo) bool {
	old := p.predecessor(t)
	if old == nil {
		return false
	}
	later := *p
	later.leaving = old
	later.used = p.used.Minus(old.Spec.Resources.Reservations)
	return refusedBy(t, &later) < 0
}

func refusedBy(t *v1.Task, p *nodeInfo) int {
	return slices.IndexFunc(filters, func(f filter) bool { return !f.admits(t, p) })
}

func explain(t *v1.Task, refused []int, places []*nodeInfo) []v1.PendingReason {
	if len(places) == 0 {
		return []v1.PendingReason{{Cause: "nodes", Message: "there are no nodes"}}
	}
	var out []v1.PendingReason
	for i, n := range refused {
		switch {
		case n > 0 && filters[i].cause == unmetCause:
			out = append(out, unmetReasons(t, places)...)
		case n == 1:
			out = append(out, v1.PendingReason{Cause: filters[i].cause, Nodes: 1, Message: filters[i].one})
		case n > 1:
			out = append(out, v1.PendingReason{Cause: filters[i].cause, Nodes: n, Message: fmt.Sprintf(filters[i].many, n)})
		}
	}
	return out
}

func sentence(reasons []v1.PendingReason) string {
	words := make([]string, len(reasons))
	for i, r := range reasons {
		words[i] = r.Message
	}
	return "no node fits: " + strings.Join(words, ", ")
}
