package v1

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
)

// Node is a machine that runs tasks.
type Node = meta.Resource[NodeSpec, NodeStatus]

// NodeSpec is the desired state of a node. The facts about the machine are in its status.
type NodeSpec struct {
	// Unschedulable keeps new tasks off the node. Existing tasks stay.
	Unschedulable bool `json:"unschedulable,omitempty"`
	// Drain moves the tasks off an unschedulable node: Gentle or Force. Default: the tasks stay.
	Drain DrainMode `json:"drain,omitempty"`
	// Role is the desired role of the node: manager or worker. Default: the role with which it joined.
	Role Role `json:"role,omitempty"`
	// ManagerMode is Full, Witness or Standby. A witness votes, but runs no tasks. A standby manager has the cluster's
	// state, but no vote. Default: the present mode, which is Full at first.
	ManagerMode MemberMode `json:"managerMode,omitempty"`
}

// DrainMode says how the tasks of a node are moved to other nodes. Tasks of global services stop, and return when the drain ends.
type DrainMode string

// The values of DrainMode.
const (
	DrainGentle DrainMode = "Gentle" // a task stops once another node can take over, one at a time for each service
	DrainForce  DrainMode = "Force"  // all tasks stop at once, even if no other node can take them
)

// NodeStatus is written by the agent of the node, and by the leader (State, Subnet, Conditions, and the orders).
type NodeStatus struct {
	// OS and Arch are named as in Go: linux, amd64.
	OS   string `json:"os,omitempty"`
	Arch string `json:"arch,omitempty"`
	// Platforms are those of the images that the processor and the kernel can run, like linux/amd64/v2. Of an image with
	// several, the node runs the first.
	Platforms []string `json:"platforms,omitempty"`
	// Hostname is the host name of the machine.
	Hostname string `json:"hostname,omitempty"`
	// Kernel is the version of the kernel.
	Kernel string `json:"kernel,omitempty"`
	// Version is the version of Warren.
	Version string `json:"version,omitempty"`
	// FallbackVersion is the version to which the node can go back while its upgrade is not confirmed. Until then, it
	// counts as a node of that release.
	FallbackVersion string `json:"fallbackVersion,omitempty"`
	// Upgrade is the node's answer to UpgradeOrder.
	Upgrade UpgradeReport `json:"upgrade,omitzero"`
	// UpgradeOrder is the step of an Upgrade that the leader has asked the node to take.
	UpgradeOrder UpgradeOrder `json:"upgradeOrder,omitzero"`
	// Reboot says whether the operating system wants a reboot, and is the node's answer to RebootOrder.
	Reboot RebootReport `json:"reboot,omitzero"`
	// RebootOrder is set while the node has the turn to reboot in its window.
	RebootOrder RebootOrder `json:"rebootOrder,omitzero"`
	// Features are the abilities that nodes of another release may ask for, sorted.
	Features []Feature `json:"features,omitempty"`
	// Role is the current role: manager or worker.
	Role Role `json:"role,omitempty"`
	// Address is the HOST:PORT at which other nodes reach this one, if it listens.
	Address string `json:"address,omitempty"`
	// Capacity is the total that tasks may reserve.
	Capacity ResourceList `json:"capacity,omitzero"`

	// Devices are the numbers of devices for tasks by class. CDI devices are also listed by their full names.
	Devices map[string]int `json:"devices,omitempty"`
	// DeviceNames are aliases of CDI devices, like a serial number or all, with the names that they stand for.
	DeviceNames map[string][]string `json:"deviceNames,omitempty"`

	// Images are complete on the node, so that tasks start without a registry. They are listed by name, like hello:1, and by digest,
	// sorted. If there are very many, only the newest are listed.
	Images []string `json:"images,omitempty"`

	// ImageOrders are the images that the leader has asked the node to download ahead of its tasks.
	ImageOrders []ImageOrder `json:"imageOrders,omitempty"`
	// ImageReports are the node's answers.
	ImageReports []ImageReport `json:"imageReports,omitempty"`

	// Downloading is set while the node receives images from registries at a limited rate, which it shares with others that do so at the
	// same time.
	Downloading bool `json:"downloading,omitempty"`

	// Identity is the SHA-256 of the public key with which the node joined, in hex; empty for the first manager.
	Identity string `json:"identity,omitempty"`

	// Trusts are the fingerprints of the authorities that the node trusts, sorted and separated by commas.
	Trusts string `json:"trusts,omitempty"`
	// Signer is the fingerprint of the authority that signed the node's certificate.
	Signer string `json:"signer,omitempty"`

	// PublicKey is the WireGuard key of the node, in base64. The private key never leaves the node.
	PublicKey string `json:"publicKey,omitempty"`
	// Endpoints are the HOST:PORT at which other nodes may reach WireGuard: first those of the operator, then those of the network
	// interfaces.
	Endpoints []string `json:"endpoints,omitempty"`
	// Sees are nodes whose packets come from another endpoint than they know themselves, as behind a router. Managers report them.
	Sees []Sighting `json:"sees,omitempty"`

	// SealKey encrypts secrets for the node (X25519), in base64. The private key never leaves the node.
	SealKey string `json:"sealKey,omitempty"`
	// Locked is set on a manager that waits for the unlock key. It cannot decrypt secrets or sign certificates, but does everything
	// else.
	Locked bool `json:"locked,omitempty"`

	// DiskFull says which disk of the node is full. It is empty while there is room.
	DiskFull string `json:"diskFull,omitempty"`
	// FullVolumes are the volumes whose disks are full, sorted.
	FullVolumes []string `json:"fullVolumes,omitempty"`
	// DiskFault is why the node cannot write to its data directory now, or cannot run tasks at all.
	DiskFault DiskFault `json:"diskFault,omitzero"`
	// VolumesFault is why the node cannot write to its volume pool, or to a separate disk for volumes.
	VolumesFault DiskFault `json:"volumesFault,omitzero"`
	// PoolObstacle is why a new volume with a standby would get Plain storage on this node.
	PoolObstacle string `json:"poolObstacle,omitempty"`
	// DiskFree is roughly the free space in the data directory. Only large changes are reported.
	DiskFree meta.Bytes `json:"diskFree,omitempty"`

	// Problems are faults of the machine that leave it able to run tasks, like a wrong clock.
	Problems []string `json:"problems,omitempty"`
	// CannotRestart is set while one of the problems would keep warren from starting again.
	CannotRestart bool `json:"cannotRestart,omitempty"`

	// Shortages are what the tasks of the node share and is running out.
	Shortages []Shortage `json:"shortages,omitempty"`

	// Stopped is set while warren is stopped on purpose and has left its tasks running.
	Stopped bool `json:"stopped,omitempty"`

	// Kept is the data on the node that no volume uses, oldest first.
	Kept []KeptData `json:"kept,omitempty"`

	// BackupFiles are the newest backups of volumes that can be read on the node now.
	BackupFiles []BackupFile `json:"backupFiles,omitempty"`

	// Homes are the slots, like shop-db/1, that have written a host path here. They return here when their service is created
	// again.
	Homes []string `json:"homes,omitempty"`
	// HostData lists the host paths that slots have written here. A new service that writes the same path runs here.
	HostData []HostData `json:"hostData,omitempty"`

	// HostPaths are the files and directories of the node that tasks may mount, with all below them.
	HostPaths []string `json:"hostPaths,omitempty"`
	// Settings are those in force, with their sources.
	Settings NodeSettingsStatus `json:"settings,omitzero"`

	// Blocked lists the traffic of the node that its firewall or its network blocks.
	Blocked []Blockage `json:"blocked,omitempty"`
	// Firewalled lists the services with published ports at which the firewall of the node admits no other machine. That may be
	// intended, so it is no fault of the node. Since 0.2.7.
	Firewalled []Blockage `json:"firewalled,omitempty"`
	// Overlaps are the networks of the machine that share addresses with those of the cluster.
	Overlaps []Overlap `json:"overlaps,omitempty"`

	// Ingress is what the node serves of the Ingresses that select it.
	Ingress *NodeIngress `json:"ingress,omitempty"`
	// FloatingAddresses are those that select the node, and whether it holds them.
	FloatingAddresses []NodeFloatingAddress `json:"floatingAddresses,omitempty"`

	// State is Ready, Suspect or Down; empty until the agent of a new node has started.
	State NodeState `json:"state,omitempty"`
	// Subnet is the node's part of the task network, like 10.0.1.0/24.
	Subnet string `json:"subnet,omitempty"`
	// Conditions: Ready, and "DiskFull", "DiskFault", "Unfit" and "Blocked" if they have ever been true.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// HostData is a host path that a slot of a service has written.
type HostData struct {
	// Path is the file or directory of the node.
	Path string `json:"path"`
	// Service is the name of the service, which may be gone. Slot is the number of its replica.
	Service string `json:"service"`
	Slot    int    `json:"slot"`
}

// Sighting is an endpoint that a manager has observed for another node.
type Sighting struct {
	// Node sends its packets from Endpoint, a HOST:PORT.
	Node     string `json:"node"`
	Endpoint string `json:"endpoint"`
}

// MeshAddress returns the address of a node in the mesh, which is derived from its subnet: the node with 10.0.7.0/24 of 10.0.0.0/16
// has 10.0.0.7. It is zero if the node has no subnet yet.
func MeshAddress(taskNetwork, subnet string) netip.Addr {
	network, err := netip.ParsePrefix(taskNetwork)
	own, err2 := netip.ParsePrefix(subnet)
	if err != nil || err2 != nil || !network.Contains(own.Addr()) {
		return netip.Addr{}
	}
	first, mine := network.Masked().Addr().As4(), own.Addr().As4()
	first[3] = mine[2] - first[2]
	return netip.AddrFrom4(first)
}

// NodeState is the leader's verdict on a node.
type NodeState string

// The states of a node.
const (
	NodeReady   NodeState = "Ready"
	NodeSuspect NodeState = "Suspect" // has missed heartbeats for a while: gets no new tasks
	NodeDown    NodeState = "Down"    // has missed them for longer: its tasks are replaced on other nodes
)

// ConditionReady of a Node is True while its agent sends heartbeats.
const ConditionReady = "Ready"

// ConditionDiskFull of a Node is True while a disk is full.
const ConditionDiskFull = "DiskFull"

// VolumeFullPrefix returns how Status.DiskFull begins if the disk of a volume is full.
func VolumeFullPrefix(name string) string { return "of volume " + name + " " }

// ReasonRecovered is the reason of ConditionReady for a node that has not been heard since the cluster was recovered.
const ReasonRecovered = "Recovered"

// Reasons of ConditionReady for a silent node that stays Suspect for longer than downAfter.
const (
	ReasonStopped  = "Stopped"  // warren was stopped there on purpose, and has left its tasks running
	ReasonIsolated = "Isolated" // the leader hears no other node, and may be the one that is cut off
)

// IsOverdue reports whether a node would be Down if it were not given more time, so that the status of its tasks is
// outdated.
func IsOverdue(n *Node) bool {
	reason := n.Status.Conditions.Find(ConditionReady).Reason
	return reason == ReasonBooting || reason == ReasonIsolated
}

// ConditionDuplicated of a Node is True while several machines claim to be this node, as after a disk was copied. One of them is
// accepted, and the others are rejected. Its Reason is the ID of the accepted machine.
const ConditionDuplicated = "Duplicated"

// ActiveMachine returns the ID of the accepted machine if several claim to be a node, or "".
func ActiveMachine(n *Node) string {
	if c := n.Status.Conditions.Find(ConditionDuplicated); c.Status == meta.True {
		return c.Reason
	}
	return ""
}

// Kind implements meta.Spec.
func (*NodeSpec) Kind() string { return "Node" }

// Default implements meta.Spec.
func (*NodeSpec) Default() {}

// Validate implements meta.Spec.
func (s *NodeSpec) Validate(p *meta.Problems, at string) {
	modes := []string{string(DrainGentle), string(DrainForce)}
	if s.Role != "" && !slices.Contains(nodeRoles, string(s.Role)) {
		p.Add(at+".role", "%s", notAllowed(string(s.Role), nodeRoles))
	}
	s.ManagerMode.validate(p, at+".managerMode")
	switch {
	case s.Drain == "":
	case !slices.Contains(modes, string(s.Drain)):
		p.Add(at+".drain", "%s", notAllowed(string(s.Drain), modes))
	case !s.Unschedulable:
		p.Add(at+".unschedulable", "must be true while the node is drained")
	}
}

// nodeRemovable refuses to delete a live node, unless somebody has drained it by force: its tasks would go on.
func nodeRemovable(o meta.Object) string {
	n := o.(*Node)
	reason := n.Status.Conditions.Find(ConditionReady).Reason
	isAway := n.Status.State == NodeDown || reason == ReasonStopped || reason == ReasonIsolated
	if !isAway && n.Spec.Drain != DrainForce {
		return "the node is not Down; a running node can be removed only while it is drained by force"
	}
	return ""
}

var nodeColumns = []meta.Column{
	column("STATE", func(n *Node, _ time.Time) string { return NodeSummary(n) }),
	column("ROLE", func(n *Node, _ time.Time) string { return RoleName(n.Status.Role, n.Spec.ManagerMode) }),
	column("CPU", func(n *Node, _ time.Time) string { return n.Status.Capacity.CPU.String() }),
	column("MEMORY", func(n *Node, _ time.Time) string { return Size(n.Status.Capacity.Memory) }),
	column("SUBNET", func(n *Node, _ time.Time) string { return n.Status.Subnet }),
	column("VERSION", func(n *Node, _ time.Time) string {
		if n.Status.FallbackVersion != "" {
			return n.Status.Version + "," + string(UpgradeUnconfirmed)
		}
		return n.Status.Version
	}),
	column("AGE", func(n *Node, now time.Time) string { return Age(n.Metadata.Created, now) }),
	wideColumn("ADDRESS", func(n *Node, _ time.Time) string { return n.Status.Address }),
	wideColumn("PLATFORM", func(n *Node, _ time.Time) string { return n.Status.OS + "/" + n.Status.Arch }),
	wideColumn("KERNEL", func(n *Node, _ time.Time) string { return n.Status.Kernel }),
}

// NodeSummary returns the state of a node, and whether it is cordoned or drained.
func NodeSummary(n *Node) string {
	word := cmp.Or(string(n.Status.State), "Joining")
	if ActiveMachine(n) != "" {
		word += "," + ConditionDuplicated
	}
	if n.Status.Upgrade.State == UpgradeTrying {
		word += "," + string(UpgradeUpgrading)
	}
	if n.Status.Locked {
		word += ",Locked"
	}
	if len(n.Status.Blocked) > 0 {
		word += "," + ConditionBlocked
	}
	if fault := DiskFaultOf(n); fault.Reason == DiskUnfit {
		word += "," + ConditionUnfit
	} else if fault.PreventsTasks() {
		word += "," + ConditionDiskFault
	}
	if short := shortageWord(n); short != "" {
		word += "," + short
	}
	switch {
	case n.Spec.Drain != "":
		return word + ",Draining"
	case n.Spec.Unschedulable:
		return word + ",Cordoned"
	default:
		return word
	}
}
