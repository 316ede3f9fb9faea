// Package node registers a machine as a node of the cluster, configures its part of the task network, and reboots it in
// its turn.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// Name of the controller.
const Name = "agent/node"

// Controller works on its own node.
type Controller struct {
	Node    string
	Machine host.Machine
	Network host.Network
	MTU     func() int // of what tasks send
	Role    v1.Role
	Address string // HOST:PORT at which other nodes reach this one, if it listens
	// SetRole is called with the desired role of the node; "" means the current one.
	SetRole func(v1.Role)
	// Keys are the certificate and the trusted authorities of the node, or nil.
	Keys TrustStore
	// Images are the images of the machine, or nil. Changes trigger another run.
	Images host.Images
	// Downloads are those of the machine, or nil. Changes trigger another run.
	Downloads host.Downloads
	// SealKey is the public key for secrets of this node, or "".
	SealKey string
	// DiskFull returns which disk is full, or "". It may be nil. Changes trigger another run.
	DiskFull func() string
	// FullVolumes returns the volumes among these. It may be nil.
	FullVolumes func() []string
	// CannotRestart returns status.cannotRestart. It may be nil. Changes trigger another run.
	CannotRestart func() bool
	// DiskFault returns why the data directory cannot be written. It may be nil. Changes trigger another run.
	DiskFault func() v1.DiskFault
	// VolumesFault is like DiskFault for the disk of the volumes, which is not known at first.
	VolumesFault func() (fault v1.DiskFault, known bool)
	// PoolObstacle returns status.poolObstacle. It may be nil. Changes trigger another run.
	PoolObstacle func() string
	// DiskSpace returns the size of its file system, 0 if unknown, and the free space. It may be nil. Changes trigger
	// another run.
	DiskSpace func() (size, free meta.Bytes)
	// Fitness returns what is wrong with the machine. It may be nil. Changes trigger another run.
	Fitness func() host.Fitness
	// Shortages returns what is running out. It may be nil. Changes trigger another run.
	Shortages func() []v1.Shortage
	// Connections is like Shortages, for the connection table. The zero value is no shortage.
	Connections func() v1.Shortage
	// SetExcused is told whether the node is of use whatever its machine lacks, as a witness is. It may be nil.
	SetExcused func(bool)
	// HostPaths are what tasks may mount of the machine.
	HostPaths []string
	// ApplySettings is called with what the cluster declares for the node, and the Secret for its proxy. It returns what is
	// in force, and paths that replace HostPaths. It may be nil. Changes trigger another run.
	ApplySettings func(declared []v1.NodeSetting, login host.Source) (_ v1.NodeSettingsStatus, hostPaths []string)
	// SetRegistryLogins is called with the Secrets of the setting registry-login that have arrived. It may be nil.
	SetRegistryLogins func(delivered []host.Source)
	// SetHeartbeat is called with the interval of the heartbeats.
	SetHeartbeat func(heartbeat time.Duration)
}

// TrustStore has the certificate and the trusted authorities of a node.
type TrustStore interface {
	// SetClusterStatus passes on what the cluster says about its authorities. It does not block.
	SetClusterStatus(v1.ClusterStatus)
	// State returns the fingerprints of the trusted authorities, and of the signer of the node's certificate.
	State() (trusts, signer string)
	// Locked reports whether this manager waits for the unlock key.
	Locked() bool
}

// Contract implements control.Controller.
func (c Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads: []control.Input{
			control.On(c.nodeChanged), {Kind: "Cluster"}, control.On(hostNetworkChanged),
			control.On(c.secretDelivered),
		},
		Writes: []string{"Node", "Node.status.{os,arch,hostname,kernel,version,features,capacity,role,address,trusts,signer,images,sealKey,locked,diskFull,devices,deviceNames,downloading,hostPaths}",
			"Node.status.{diskFault,volumesFault,poolObstacle,diskFree,fullVolumes,cannotRestart,problems,shortages,stopped,settings,fallbackVersion,platforms}"},
	}
}

// nodeChanged ignores other nodes, except for those that begin or end to download.
func (c Controller) nodeChanged(old, new *v1.Node) []string {
	isDownloading := func(n *v1.Node) bool { return n != nil && downloads(n) }
	isOwn := cmp.Or(new, old).Metadata.Name == c.Node
	if isOwn || isDownloading(old) != isDownloading(new) {
		return control.One(old, new)
	}
	return nil
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return control.Result{}, nil
	}
	times := cluster.Spec
	times.Default()
	c.SetHeartbeat(time.Duration(times.Heartbeat))
	n, ok := control.Get[v1.Node](tx, c.Node)
	if !ok {
		n = meta.New[v1.Node](c.Node)
		c.describe(n)
		c.describeFitness(tx, n)
		n.Status.HostPaths = slices.Clone(c.HostPaths) // or it would seem to allow none for a moment
		tx.Create(n)
		return control.Result{}, nil
	}
	c.SetRole(n.Spec.Role)
	if c.Keys != nil {
		c.Keys.SetClusterStatus(cluster.Status)
	}
	settings, hostPaths := c.applySettings(tx, cluster, n)
	c.shareRate(control.List[v1.Node](tx))
	var described *v1.Node
	control.Modify(tx, n, func(n *v1.Node) {
		described = n
		diskSize := n.Status.Capacity.Disk
		c.describe(n)
		c.describeDisk(&n.Status, diskSize)
		c.describeFitness(tx, n)
		describeSettings(&n.Status, settings)
		c.describeVolumesDisk(&n.Status)
		c.describeReasons(&n.Status)
		c.describeShortages(&n.Status)
		c.describeInventory(ctx, n)
		n.Status.Stopped = false
		n.Status.HostPaths = slices.Clone(hostPaths)
	})
	if n.Status.Subnet == "" {
		return control.Result{}, nil
	}
	if described.Status.DiskFault.Reason == v1.DiskUnfit && len(meta.Diff(n, described)) > 0 {
		tx.Requeue() // the network is likely to fail, and an error would discard the report
		return tx.Result(), nil
	}
	if err := c.configure(ctx, n.Status.Subnet, times); err != nil {
		return control.Result{}, fmt.Errorf("configure network of Node/%s: %w", c.Node, err)
	}
	return control.Result{}, nil
}

func (c Controller) configure(ctx context.Context, subnet string, cluster v1.ClusterSpec) error {
	own, err := netip.ParsePrefix(subnet)
	tasks, err2 := netip.ParsePrefix(cluster.TaskNetwork)
	services, err3 := netip.ParsePrefix(cluster.ServiceNetwork)
	if err := errors.Join(err, err2, err3); err != nil {
		return err
	}
	return c.Network.Configure(ctx, host.NetworkConfig{Subnet: own, Tasks: tasks, Services: services, MTU: c.MTU()})
}

func (c Controller) describe(n *v1.Node) {
	s, f := &n.Status, c.Machine.Facts()
	s.Role, s.Address = c.Role, c.Address
	if c.Keys != nil {
		s.Trusts, s.Signer = c.Keys.State()
	}
	s.OS, s.Arch, s.Hostname, s.Kernel, s.Version, s.Capacity = f.OS, f.Arch, f.Hostname, f.Kernel, f.Version, f.Capacity
	s.Features, s.Platforms = v1.AnnouncedFeatures(f.Version), slices.Clone(f.Platforms)
	s.FallbackVersion = f.FallbackVersion // in one write with the version, whose features would else be on for a moment
}

func (c Controller) describeShortages(s *v1.NodeStatus) {
	s.Shortages = nil
	if c.Shortages != nil {
		s.Shortages = c.Shortages()
	}
	if c.Connections == nil {
		return
	}
	if table := c.Connections(); table.Acute {
		s.Shortages = append(s.Shortages, table)
	}
}
