package v1

import (
	"cmp"
	"net/netip"
	"time"

	"warren.io/warren/apis/meta"
)

// Cluster holds the settings of the whole cluster. There is exactly one, named "warren".
type Cluster = meta.Resource[ClusterSpec, ClusterStatus]

// ClusterName is the name of the one Cluster.
const ClusterName = "warren"

// ClusterSpec is created with the cluster. The ID is immutable.
type ClusterSpec struct {
	// ID identifies the cluster. An agent only accepts instructions from the cluster that it belongs to.
	ID string `json:"id" manifest:"optional"`
	// TaskNetwork is the network of all tasks. Each node gets a /24 of it. Default 10.0.0.0/16.
	// A change restarts all tasks. A manifest that omits it keeps the current value.
	TaskNetwork string `json:"taskNetwork,omitempty"`
	// ServiceNetwork is the network of the virtual IPs of services. Default 10.1.0.0/16.
	// A change restarts all tasks. A manifest that omits it keeps the current value.
	ServiceNetwork string `json:"serviceNetwork,omitempty"`
	// Heartbeat is the interval between the heartbeats of a node. Default 3s.
	Heartbeat meta.Duration `json:"heartbeat,omitempty"`
	// SuspectAfter is how long a node may miss heartbeats before it gets no new tasks. It must be at least twice the heartbeat. Default 6s.
	SuspectAfter meta.Duration `json:"suspectAfter,omitempty"`
	// DownAfter is how long a node may miss heartbeats before its tasks are replaced on other nodes. Default 12s.
	DownAfter meta.Duration `json:"downAfter,omitempty"`
	// BootGrace applies instead of DownAfter to nodes that have sent no heartbeat since all managers were off, as after a power cut, and to
	// a node that reboots in its window. Default 2m.
	BootGrace *meta.Duration `json:"bootGrace,omitempty"`
	// Authority is the desired number of the cluster's certificate authority. Raising it above the current number starts a rotation.
	Authority int `json:"authority,omitempty"`
	// LeaveBehind is the number of a certificate authority whose rotation proceeds without waiting for users, or for nodes that are Down.
	LeaveBehind int `json:"leaveBehind,omitempty"`
	// DataKey is the desired number of the key that encrypts all secrets. Raising it above the current number creates a new key.
	DataKey int `json:"dataKey,omitempty"`
	// Allow lists the permissions that services may use: Privileged, HostNetwork. Each gives a service power over its nodes. Default: none.
	Allow []Permission `json:"allow,omitempty"`
	// APIAccess lists what services with apiSocket may do. Default: nothing.
	APIAccess []APIGrant `json:"apiAccess,omitempty"`
	// DockerAccess lists the services that may have a dockerSocket. Default: none.
	DockerAccess []DockerGrant `json:"dockerAccess,omitempty"`
	// ACMEDirectories lists the directory URLs of the ACME servers that Ingresses may use besides Let's Encrypt. The leader connects to them.
	// Default: none.
	ACMEDirectories []string `json:"acmeDirectories,omitempty"`
	// Rebalance moves tasks that have no data to nodes that run too few tasks; see warrenctl help placement. It is true in a new cluster. A
	// manifest that omits it keeps the current value.
	Rebalance *bool `json:"rebalance,omitempty"`
	// RebalanceAfter is how long a node must have been ready before tasks are moved to it. Default 5m.
	RebalanceAfter meta.Duration `json:"rebalanceAfter,omitempty"`
	// KeepImageVersions is the number of versions of each repository that are kept when an image is pushed to the cluster. Older versions are
	// deleted unless they are needed. 0 keeps all; a new cluster has 10. A manifest that omits it keeps the current value.
	KeepImageVersions *int `json:"keepImageVersions,omitempty"`
	// NodeSettings are rules that give nodes their settings; see warrenctl help settings. Later rules win. A manifest that omits it keeps
	// the current value.
	NodeSettings []NodeSettingsRule `json:"nodeSettings,omitzero"`
	// ClosedRanges are the ranges of addresses that no task reaches; see warrenctl help egress. A manifest that omits it
	// keeps the current value.
	ClosedRanges []ClosedRange `json:"closedRanges,omitzero"`
	// SingleSignOn lets people log in with the account of their company; see warrenctl help sso. A manifest that omits it
	// keeps the current value, and {} removes it.
	SingleSignOn *SingleSignOn `json:"singleSignOn,omitzero"`
}

// NewClusterImageVersions is spec.keepImageVersions of a new cluster.
const NewClusterImageVersions = 10

// DefaultRebalanceAfter is the default of spec.rebalanceAfter.
const DefaultRebalanceAfter = 5 * time.Minute

// DefaultNew turns on what a new cluster does, and an existing one must not begin to do unasked.
func (s *ClusterSpec) DefaultNew() {
	rebalance, versions := true, NewClusterImageVersions
	s.Rebalance, s.KeepImageVersions = &rebalance, &versions
}

// Rebalances reports whether spec.rebalance is on.
func (s *ClusterSpec) Rebalances() bool { return s.Rebalance != nil && *s.Rebalance }

// EffectiveRebalanceAfter returns spec.rebalanceAfter or its default.
func (s *ClusterSpec) EffectiveRebalanceAfter() time.Duration {
	return cmp.Or(time.Duration(s.RebalanceAfter), DefaultRebalanceAfter)
}

// KeptImageVersions returns spec.keepImageVersions, or 0 if all versions stay.
func (s *ClusterSpec) KeptImageVersions() int {
	if s.KeepImageVersions == nil {
		return 0
	}
	return *s.KeepImageVersions
}

// ClusterStatus is written by the leader.
type ClusterStatus struct {
	// Authorities are the trusted certificates of the cluster, in PEM, the signing one first. Empty until the first rotation.
	Authorities string `json:"authorities,omitempty"`
	// Rotation is the phase of the rotation of the authority: Introduce, Renew or Forget. Empty if there is none.
	Rotation RotationPhase `json:"rotation,omitempty"`
	// Waiting lists what the rotation waits for.
	Waiting []string `json:"waiting,omitempty"`
	// Turn is the manager that may restart now in order to trust the certificates in Authorities. Managers restart one at a time.
	Turn string `json:"turn,omitempty"`
	// DataKey is the number of the key that encrypts all secrets.
	DataKey int `json:"dataKey,omitempty"`
	// Epoch changes when a cluster with a BackupTarget is recovered. It keeps the backups of a restored copy of a site
	// apart from those of the original.
	Epoch int64 `json:"epoch,omitempty"`
	// RelayTokens identifies the latest site tokens that the cluster has had, so that --relay-token applies each only
	// once. Any manager adds to it.
	RelayTokens []string `json:"relayTokens,omitempty"`
}

// RotationPhase is the phase of a rotation of the authority.
type RotationPhase string

// The phases of a rotation.
const (
	RotationIntroduce RotationPhase = "Introduce" // the old authority signs; all managers begin to trust the new one
	RotationRenew     RotationPhase = "Renew"     // the new authority signs; nodes and users get new certificates
	RotationForget    RotationPhase = "Forget"    // the old authority is no longer trusted; managers forget it
)

// DefaultTaskNetwork is the default of spec.taskNetwork.
const DefaultTaskNetwork = "10.0.0.0/16"

// DefaultServiceNetwork is the default of spec.serviceNetwork.
const DefaultServiceNetwork = "10.1.0.0/16"

// Defaults and limits of the times after which nodes count as silent.
const (
	DefaultHeartbeat    = 3 * time.Second
	DefaultSuspectAfter = 6 * time.Second
	DefaultDownAfter    = 12 * time.Second
	DefaultBootGrace    = 2 * time.Minute

	minHeartbeat = 100 * time.Millisecond
	maxDownAfter = 24 * time.Hour
)

// ReasonBooting is the reason of ConditionReady for a node that has not been heard since a cold start or a reboot in its window,
// and still has time to boot.
const ReasonBooting = "Booting"

// EffectiveBootGrace returns how long a node may be silent after a cold start. The default is not stored.
func (s *ClusterSpec) EffectiveBootGrace() time.Duration {
	grace := DefaultBootGrace
	if s.BootGrace != nil {
		grace = time.Duration(*s.BootGrace)
	}
	return max(grace, time.Duration(s.DownAfter))
}

// Kind implements meta.Spec.
func (*ClusterSpec) Kind() string { return "Cluster" }

// Default implements meta.Spec.
func (s *ClusterSpec) Default() {
	if s.TaskNetwork == "" {
		s.TaskNetwork = DefaultTaskNetwork
	}
	if s.ServiceNetwork == "" {
		s.ServiceNetwork = DefaultServiceNetwork
	}
	for at, value := range map[*meta.Duration]time.Duration{
		&s.Heartbeat: DefaultHeartbeat, &s.SuspectAfter: DefaultSuspectAfter, &s.DownAfter: DefaultDownAfter,
	} {
		if *at == 0 {
			*at = meta.Duration(value)
		}
	}
}

// Validate implements meta.Spec.
func (s *ClusterSpec) Validate(p *meta.Problems, at string) {
	checkNetworks(p, at, s.TaskNetwork, s.ServiceNetwork)
	if s.Authority < 0 {
		p.Add(at+".authority", "must not be negative")
	}
	if s.DataKey < 0 {
		p.Add(at+".dataKey", "must not be negative")
	}
	s.checkAllow(p, at+".allow")
	s.checkAPIAccess(p, at+".apiAccess")
	s.checkDockerAccess(p, at+".dockerAccess")
	s.checkNodeSettings(p, at+".nodeSettings")
	s.checkClosedRanges(p, at+".closedRanges")
	s.SingleSignOn.validate(p, at+".singleSignOn")
	for i, directory := range s.ACMEDirectories {
		checkDirectory(p, at+".acmeDirectories"+index(i), directory)
	}
	heartbeat, suspect, down := time.Duration(s.Heartbeat), time.Duration(s.SuspectAfter), time.Duration(s.DownAfter)
	if heartbeat < minHeartbeat {
		p.Add(at+".heartbeat", "%s is too short; at least %s", heartbeat, minHeartbeat)
	}
	if suspect < 2*heartbeat {
		p.Add(at+".suspectAfter", "%s is too short: a single lost heartbeat is not an outage; use at least twice the heartbeat, %s", suspect, 2*heartbeat)
	}
	if down <= suspect || down > maxDownAfter {
		p.Add(at+".downAfter", "%s must be longer than suspectAfter, %s, and at most %s", down, suspect, maxDownAfter)
	}
	if g := s.BootGrace; g != nil && (*g < 0 || time.Duration(*g) > maxDownAfter) {
		p.Add(at+".bootGrace", "%s is out of range; 0s to %s are allowed", *g, maxDownAfter)
	}
	if after := s.EffectiveRebalanceAfter(); after < time.Second || after > maxDownAfter {
		p.Add(at+".rebalanceAfter", "%s is out of range; 1s to %s are allowed", after, maxDownAfter)
	}
	if s.KeptImageVersions() < 0 {
		p.Add(at+".keepImageVersions", "must not be negative; 0 keeps all versions")
	}
}

func checkNetworks(p *meta.Problems, at, tasks, services string) {
	t, ok := parseNetwork(tasks, 23)
	if !ok && tasks != "" {
		p.Add(at+".taskNetwork", "%q is not a valid network for tasks; write an IPv4 network between /8 and /23 like %s", tasks, DefaultTaskNetwork)
	}
	v, ok := parseNetwork(services, 24)
	if !ok && services != "" {
		p.Add(at+".serviceNetwork", "%q is not a valid network for services; write an IPv4 network between /8 and /24 like %s", services, DefaultServiceNetwork)
	} else if t.IsValid() && t.Overlaps(v) {
		p.Add(at+".serviceNetwork", "%s overlaps with the network of the tasks, %s", v, t)
	}
}

// parseNetwork accepts IPv4 networks from /8 to a prefix length.
func parseNetwork(text string, maxBits int) (netip.Prefix, bool) {
	n, _ := netip.ParsePrefix(text)
	fits := n.Bits() >= 8 && n.Bits() <= maxBits
	return n, fits && n.Addr().Is4() && n.Masked() == n
}

// clusterFixed reports a change of the ID, which all nodes and tasks rely on.
func clusterFixed(old, new meta.Object, p *meta.Problems) {
	was, is := old.(*Cluster).Spec, new.(*Cluster).Spec
	if was.ID != is.ID {
		p.Add("spec.id", "cannot be changed; it is %q", was.ID)
	}
}

// Prepare implements meta.Preparer. It fills in the ID, the networks and what DefaultNew sets, so that a manifest with
// the allowed permissions need not contain them.
func (s *ClusterSpec) Prepare(old any, _ *meta.Problems) {
	if was, ok := old.(*ClusterSpec); ok {
		s.ID = cmp.Or(s.ID, was.ID)
		s.TaskNetwork = cmp.Or(s.TaskNetwork, was.TaskNetwork, DefaultTaskNetwork)
		s.ServiceNetwork = cmp.Or(s.ServiceNetwork, was.ServiceNetwork, DefaultServiceNetwork)
		s.Rebalance, s.KeepImageVersions = cmp.Or(s.Rebalance, was.Rebalance), cmp.Or(s.KeepImageVersions, was.KeepImageVersions)
	}
	if len(s.NodeSettings) == 0 {
		s.NodeSettings = nil // only in a manifest does an empty list differ from none
	}
	if len(s.ClosedRanges) == 0 {
		s.ClosedRanges = nil
	}
	if s.SingleSignOn != nil && s.SingleSignOn.isEmpty() {
		s.SingleSignOn = nil
	}
}

var clusterColumns = []meta.Column{
	column("ID", func(c *Cluster, _ time.Time) string { return c.Spec.ID }),
	column("TASK NETWORK", func(c *Cluster, _ time.Time) string { return c.Spec.TaskNetwork }),
	column("AGE", func(c *Cluster, now time.Time) string { return Age(c.Metadata.Created, now) }),
}
