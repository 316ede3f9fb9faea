package host

import (
	"context"
	"net/netip"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Network gives tasks their own network namespace and an address.
type Network interface {
	// Configure creates the bridge, its address (the first of the subnet), forwarding and outbound NAT. It is idempotent, repairs what is missing,
	// and keeps attachments. It fails if the subnet changes while attachments exist.
	Configure(ctx context.Context, c NetworkConfig) error
	// Configured is closed when the first Configure has returned, with or without success. Until then Attach and HostNetwork return ErrNotReady.
	Configured() <-chan struct{}
	// Attach creates the namespace for id, or returns the existing one. The address want is used if it is valid and free.
	Attach(ctx context.Context, id string, want netip.Addr) (Attachment, error)
	// AttachInternal is like Attach, for a task that may only reach tasks, services and nodes.
	AttachInternal(ctx context.Context, id string, want netip.Addr) (Attachment, error)
	// Join returns an existing attachment as it is, with the routes and addresses that its task has set.
	Join(ctx context.Context, id string) (Attachment, error)
	// HostNetwork returns the attachment of tasks in the network of the node itself: without a namespace, at the address of the bridge.
	HostNetwork(ctx context.Context) (Attachment, error)
	// Adopt makes the namespace of a running process that of id, if an earlier process of ours mounted it where this one cannot see it.
	Adopt(ctx context.Context, id string, pid int) error
	// Detach removes the namespace, link and address of id. It is no error if they do not exist.
	Detach(ctx context.Context, id string) error
	// List returns the sorted ids of all attachments on the machine, including incomplete ones.
	List(ctx context.Context) ([]string, error)
}

// NetworkConfig is a node's part of the task network.
type NetworkConfig struct {
	Subnet netip.Prefix // e.g. 10.0.1.0/24
	MTU    int          // of what tasks send, at most; 0 means 1500
	// Tasks is the network of the tasks of all nodes, e.g. 10.0.0.0/16, and Services that of the virtual IPs. Without Tasks there is only Subnet.
	Tasks, Services netip.Prefix
}

// Attachment is the connection of a task to the network.
type Attachment struct {
	ID         string
	NetNS      string // path of the network namespace, for the OCI spec
	Address    netip.Prefix
	Gateway    netip.Addr
	ResolvConf string // path of the file to mount read-only at /etc/resolv.conf
}

// Services directs connections or names to the tasks of services.
type Services interface {
	// SetServices replaces all services, which are sorted by name. They are in effect when it returns nil. Setting the same again is free.
	SetServices(ctx context.Context, all []Service) error
	// UpdateServices replaces some services, sorted by name, and removes others, which need not exist. It may be called after SetServices has
	// succeeded. If it fails, the caller repeats the change, together with later ones. When it returns nil, all services are as they were set. The
	// cost depends on what changes, not on the number of services.
	UpdateServices(ctx context.Context, some []Service, gone []string) error
}

// Service is how a service is reached.
type Service struct {
	Name string
	v1.VIPSpec
	// Blocked are ready tasks that are no Backends because of their node's firewall. Their own names still resolve,
	// since no other task can stand in for them.
	Blocked []v1.Backend `json:"blocked,omitempty"`
}

// Isolation keeps apart tasks that share no network.
type Isolation interface {
	// SetLocalTasks replaces the networks of this node's tasks, by address. They are in effect when it returns nil, whether or not their
	// Services list the addresses yet.
	SetLocalTasks(ctx context.Context, networks map[netip.Addr][]string) error
}

// Conntrack knows the connections that were directed to tasks.
type Conntrack interface {
	// SetDownNetworks replaces the networks of nodes that are down. Connections to their tasks are forgotten once, so that a client that goes on
	// sending gets a reset from another task instead of waiting for an answer that never comes. It does not wait for that.
	SetDownNetworks(down []netip.Prefix)
}

// Mesh connects this node with the others by encrypted tunnels.
type Mesh interface {
	// SetMesh replaces the whole configuration. Tunnels to peers in both the old and the new one are kept.
	SetMesh(ctx context.Context, want MeshConfig) error
	// Mesh returns the present state. It reads memory only. The host calls OnChange when something has changed that others should know.
	Mesh() MeshState
}

// MeshConfig is this node's place in the mesh.
type MeshConfig struct {
	Address netip.Addr   // of this node in the mesh
	Network netip.Prefix // all nodes and tasks
	Subnet  netip.Prefix // the tasks of this node
	Peers   []MeshPeer   // all other nodes that have a key, by name
	// Relay is the peer through which nodes are reached that cannot be reached directly; "" if there is none, or if it is this node.
	Relay string
	// Known is the public key of this node that the others know.
	Known string
	// BehindNAT means that others see this node at another address than its own, so that it has to keep open the tunnels by which they reach it.
	BehindNAT bool
}

// MeshPeer is another node.
type MeshPeer struct {
	Name      string
	PublicKey string           // base64
	Address   netip.Addr       // in the mesh
	Subnet    netip.Prefix     // its tasks
	Endpoints []netip.AddrPort // where it may be reached, the best first
	BehindNAT bool             `json:",omitempty"`
}

// MeshState is the state of this node's tunnels.
type MeshState struct {
	PublicKey string
	Endpoints []netip.AddrPort // of this node, as far as it knows them
	MTU       int              // within the tunnels
	Peers     []PeerState      // by name
	// Received and Sent are bytes of all tunnels since this process started, including those to nodes that have left.
	Received, Sent int64
}

// PeerState is the state of the tunnel to another node.
type PeerState struct {
	Name      string         `json:"name"`
	Endpoint  netip.AddrPort `json:"endpoint,omitzero"` // where its packets come from
	Relayed   bool           `json:"relayed,omitempty"`
	Silent    bool           `json:"silent,omitempty"` // it does not answer
	Handshake time.Time      `json:"handshake,omitzero"`
	Received  int64          `json:"received"` // bytes
	Sent      int64          `json:"sent"`
	RTT       time.Duration  `json:"rttNanos,omitempty"`
	MTU       int            `json:"mtu,omitempty"`
}
