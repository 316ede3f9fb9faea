package v1

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Service keeps a number of tasks running, each a container from the same image.
type Service = meta.Resource[ServiceSpec, ServiceStatus]

// ServiceMode determines the number of tasks.
type ServiceMode string

// The service modes.
const (
	Replicated ServiceMode = "Replicated" // spec.replicas tasks on any nodes
	Global     ServiceMode = "Global"     // one task on every node
)

// ServiceSpec is the desired state of a service.
type ServiceSpec struct {
	TaskTemplate
	// Replicas is the number of tasks in mode Replicated. 0 also stops a global service. Default 1.
	Replicas *int `json:"replicas,omitempty" project:"confined"`
	// Mode is Replicated or Global. Default Replicated.
	Mode ServiceMode `json:"mode,omitempty" project:"confined"`
	// Placement restricts the nodes on which the tasks run. Default: any node.
	Placement Placement `json:"placement,omitzero" project:"confined"`
	// Priority says who gives way when nodes lack room: a task displaces those with a lower one. Changing it restarts no
	// tasks. Default 0.
	Priority int `json:"priority,omitempty"`
	// Eviction is Auto or Never. Default Auto: a node that runs out of memory or disk may stop a task to protect the
	// others. Changing it restarts no tasks.
	Eviction EvictionPolicy `json:"eviction,omitempty"`
	// NodeLoss configures what happens to tasks whose node is down. Default: they are replaced at once.
	NodeLoss *NodeLoss `json:"nodeLoss,omitempty" project:"confined"`
	// Update configures how tasks are replaced after a change of the service.
	Update *Update `json:"update,omitempty" project:"confined"`
	// DependsOn lists services that must be up, and jobs that must have completed, before the tasks of this service
	// start. Changing it restarts no tasks.
	DependsOn []Dependency `json:"dependsOn,omitempty" project:"confined"`
	// Ports are the ports at which the service is reached by its name and its virtual IP. Changing them restarts no tasks.
	Ports []ServicePort `json:"ports,omitempty" project:"confined"`
	// Aliases are additional DNS names of the service. The name of a service takes precedence over an alias. Changing them restarts no tasks.
	Aliases []string `json:"aliases,omitempty"`
	// TaskAliases are additional DNS names that resolve to the ready tasks instead of the virtual IP. Changing them restarts no tasks.
	TaskAliases []string `json:"taskAliases,omitempty"`
	// PublishUnready makes the DNS names of tasks resolve before the tasks are ready, so that they can find each other. The virtual IP still
	// routes to ready tasks only. Changing it restarts no tasks.
	PublishUnready bool `json:"publishUnready,omitempty" project:"confined"`
	// NodePorts publishes ports on a single address, as ranges, or with numbers that the cluster chooses. Changing them restarts no tasks.
	NodePorts []NodePort `json:"nodePorts,omitempty" project:"confined"`
	// VIP is Auto or None. Default Auto: a service with ports keeps a virtual IP for its whole life.
	VIP VIPMode `json:"vip,omitempty" project:"confined"`
	// Affinity is None or ClientIP. Default None: each connection goes to any ready task.
	Affinity Affinity `json:"affinity,omitempty" project:"confined"`
	// Networks are the networks that the tasks join. Only tasks that share a network reach each other. Default: the network named default.
	Networks []string `json:"networks,omitempty"`
	// Egress limits what the tasks reach outside the cluster; see warrenctl help egress. A change applies at once, and
	// restarts no task. Default: no limit.
	Egress *Egress `json:"egress,omitempty" project:"confined"`
	// DockerLabels are labels that the Docker socket shows beside the annotations of the service, for those with an empty
	// value or a key that no annotation may have. Changing them restarts no tasks.
	DockerLabels map[string]string `json:"dockerLabels,omitempty" project:"confined"`
}

// AnnotationCompose marks a Service from a Compose file, and its tasks, which keep their data as Docker's containers do. It is not a
// field of the spec, so adding it replaces no tasks.
const AnnotationCompose = "compose.warren.io/mode"

// The values of AnnotationCompose.
const (
	ComposeStandalone = "standalone" // written for one machine
	ComposeSwarm      = "swarm"      // has keys of a swarm. That is a guess, so it never lets a task leave its data.
)

// NodeLoss says what happens to tasks on a node that is down. Tasks of global services always wait for their node.
type NodeLoss struct {
	// After is how long the node must have been down before its tasks are replaced, in addition to the cluster's downAfter. Default 0s.
	After meta.Duration `json:"after,omitempty" project:"confined"`
	// Action is Reschedule or Keep. Default Reschedule.
	Action LossAction `json:"action,omitempty" project:"confined"`
}

// LossAction is what happens to a task on a node that is down.
type LossAction string

// The values of LossAction.
const (
	Reschedule LossAction = "Reschedule" // the task is replaced on another node
	Keep       LossAction = "Keep"       // the task waits for the node, until the node is removed or drained
)

// ServiceStatus is written by the reconciler, and Rebalance by the balancer.
type ServiceStatus struct {
	// ObservedGeneration is the generation of the spec that this status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Desired is the desired number of tasks, Tasks the current one, Updated the number with the current template, and Ready the
	// number that are ready.
	Desired int `json:"desired"`
	Tasks   int `json:"tasks"`
	Updated int `json:"updated"`
	Ready   int `json:"ready"`
	// Unready is the number of running tasks that are not ready, Completed the number with the current template that have succeeded.
	Unready   int `json:"unready,omitempty"`
	Completed int `json:"completed,omitempty"`
	// Exited is the number of tasks of a Compose service that have run and failed, and are not restarted. Since 0.2.7.
	Exited int `json:"exited,omitempty"`
	// RunRequest is the number of the last request to stop, start or restart in place that was carried out. Since 0.2.7.
	RunRequest int64 `json:"runRequest,omitempty"`
	// Count is the number in the name of the newest task. Names are never reused.
	Count int64 `json:"count,omitempty"`
	// Image is what spec.image resolved to for the current template.
	Image ServiceImage `json:"image,omitzero"`
	// PreviousImages are the image digests of at most 2 earlier templates, the latest first. The nodes keep these images, so a rollback needs no
	// registry.
	PreviousImages []string `json:"previousImages,omitempty"`
	// PreviousContainerImages are the images of the init containers and sidecars of earlier templates, for the same reason.
	PreviousContainerImages []string `json:"previousContainerImages,omitempty"`
	// Rollout is the state of the last change of the template. Empty if there was none.
	Rollout *Rollout `json:"rollout,omitempty"`
	// Inputs are the Secrets and Configs that this status is about, if a change of any would replace tasks.
	Inputs *ServiceInputs `json:"inputs,omitempty"`
	// Nodes are the nodes of the slots, in their order, for a service that stays where it has written a host path.
	Nodes []string `json:"nodes,omitempty"`
	// ImageVolumes are the paths that images of the service have declared as volumes. Each slot has a Volume for each of them,
	// unless the service mounts something there.
	ImageVolumes []string `json:"imageVolumes,omitempty"`
	// Dependencies is about the entries of spec.dependsOn.
	Dependencies *DependencyStatus `json:"dependencies,omitempty"`
	// Rebalance is the task that moves to a node with fewer tasks, and the moves that have failed.
	Rebalance *Rebalance `json:"rebalance,omitempty"`
	// Conditions: Available while all tasks are ready, "Updated" when all have the current template.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// Rollout is the state of a change of the template.
type Rollout struct {
	// Template is the hash of the current template, Revision its number.
	Template string `json:"template"`
	Revision int64  `json:"revision"`
	// Phase is Progressing, Paused, Complete or RolledBack.
	Phase RolloutPhase `json:"phase"`
	// Step is the number of completed canary steps.
	Step int `json:"step,omitempty"`
	// To is the number of the revision that a failed one was rolled back to.
	To int64 `json:"to,omitempty"`
	// Message says why the rollout is paused or was rolled back.
	Message string `json:"message,omitempty"`
	// Serving is the hash of the template whose tasks get connections, if tasks of several templates are ready.
	Serving string `json:"serving,omitempty"`
	// Probation is set while failures of a complete update, or of a rollback, still count, see update.monitor.
	Probation bool `json:"probation,omitempty"`
	// Failed is set if the update is paused because it has failed.
	Failed bool `json:"failed,omitempty"`
	// Retry is about further attempts after a rollback.
	Retry *Retry `json:"retry,omitempty"`
}

// Retry records the attempts that Warren makes by itself to run a revision that it has rolled back.
type Retry struct {
	// Count is the number of attempts so far, and Message says why the last one was made.
	Count   int    `json:"count,omitempty"`
	Message string `json:"message,omitempty"`
	// ImageCount is how many of these attempts were made because missing images had arrived.
	ImageCount int `json:"imageCount,omitempty"`
	// Images are those of a task that could not pull them. The next attempt is made when all of them are available.
	Images []string `json:"images,omitempty"`
	// ImageCredentials is the Secret with which they are pulled.
	ImageCredentials string `json:"imageCredentials,omitempty"`
	// Node is the one on which they did not fit.
	Node string `json:"node,omitempty"`
	// RoomNeeded is how much free disk space that node needs for the next attempt.
	RoomNeeded meta.Bytes `json:"roomNeeded,omitempty"`
}

// Name identifies a rollout of a service, even if an earlier one had the same template.
func (r *Rollout) Name() string { return fmt.Sprintf("%s/%d", r.Template, r.Revision) }

// RolloutPhase is the phase of a rollout.
type RolloutPhase string

// The phases of a rollout.
const (
	RolloutProgressing RolloutPhase = "Progressing"
	RolloutPaused      RolloutPhase = "Paused" // by a user, at a step, or because it failed
	RolloutComplete    RolloutPhase = "Complete"
	RolledBack         RolloutPhase = "RolledBack"
)

// KeptImages is the number of earlier images of a service that nodes keep.
const KeptImages = 2

// ServiceImage pins the image for all tasks of a template.
type ServiceImage struct {
	// Template is the hash of the template.
	Template string `json:"template"`
	// Digest is what the tag of the image resolved to.
	Digest string `json:"digest,omitempty"`
	// Platforms are the platforms of the image, like linux/amd64.
	Platforms []string `json:"platforms,omitempty"`
	// Containers are the tags of init containers and sidecars with what they resolved to.
	Containers PinnedImages `json:"containers,omitempty"`
	// Fallback says why a tag was resolved from the cache of the cluster, and not by its registry.
	Fallback string `json:"fallback,omitempty"`
	// Before has what the tags meant for the service before this template, unless they are known to mean the same now.
	Before PinnedImages `json:"before,omitempty"`
	// SupersededPulls are the revisions of ImageCopies whose tag the service has pinned to other content since. It does
	// not go back to them when the pin is removed.
	SupersededPulls []int64 `json:"supersededPulls,omitempty"`
	// Healthcheck is the annotation images.warren.io/healthcheck as it was when the template was first used.
	Healthcheck string `json:"healthcheck,omitempty"`
}

// Conditions of a Service.
const (
	// ConditionAvailable is True while all desired tasks are ready or, if others wait for that, have completed.
	ConditionAvailable = "Available"
	// ConditionUpdated is True when all tasks have the current template.
	ConditionUpdated = "Updated"
)

// Kind implements meta.Spec.
func (*ServiceSpec) Kind() string { return "Service" }

// MaxServiceName leaves room for the slot and the count in the names of tasks.
const MaxServiceName = 40

// CheckName implements meta.NameChecker: the name of a service is a label in DNS.
func (*ServiceSpec) CheckName(name string) string {
	switch {
	case len(name) > MaxServiceName:
		return fmt.Sprintf("is %d characters long; a service's name has at most %d", len(name), MaxServiceName)
	case strings.Contains(name, "."):
		return fmt.Sprintf("%q contains a '.'; a service's name is letters, digits and '-'", name)
	}
	return ""
}

// Default implements meta.Spec.
func (s *ServiceSpec) Default() {
	s.TaskTemplate.Default()
	if s.Mode == "" {
		s.Mode = Replicated
	}
	if s.Mode == Replicated && s.Replicas == nil {
		one := 1
		s.Replicas = &one
	}
	if s.NodeLoss != nil && s.NodeLoss.Action == "" {
		s.NodeLoss.Action = Reschedule
	}
	s.Egress.setDefaults()
	defaultDependencies(s.DependsOn)
	s.defaultReach()
}

// Validate implements meta.Spec.
func (s *ServiceSpec) Validate(p *meta.Problems, at string) {
	s.TaskTemplate.Validate(p, at)
	modes := []string{string(Replicated), string(Global)}
	if !slices.Contains(modes, string(s.Mode)) {
		p.Add(at+".mode", "%s", notAllowed(string(s.Mode), modes))
	}
	s.checkPlacement(p, at+".placement")
	checkPriority(p, at+".priority", s.Priority)
	checkEviction(p, at+".eviction", s.Eviction)
	s.checkLoss(p, at+".nodeLoss")
	s.checkUpdate(p, at+".update")
	checkDependencies(p, at+".dependsOn", s.DependsOn)
	s.checkReach(p, at)
	if s.Replicas == nil {
		return
	}
	switch n := *s.Replicas; {
	case s.Mode == Global && n != 0:
		p.Add(at+".replicas", "has no effect with mode Global, which runs one task on every node; leave it out")
	case n < 0 || n > MaxReplicas:
		p.Add(at+".replicas", "%d is out of range; 0 to %d are allowed", n, MaxReplicas)
	}
}

func (s *ServiceSpec) checkLoss(p *meta.Problems, at string) {
	if s.NodeLoss == nil {
		return
	}
	l := s.NodeLoss
	actions := []string{string(Reschedule), string(Keep)}
	switch {
	case s.Mode == Global:
		p.Add(at, "has no effect with mode Global, whose tasks belong to their nodes; leave it out")
	case !slices.Contains(actions, string(l.Action)):
		p.Add(at+".action", "%s", notAllowed(string(l.Action), actions))
	case l.After < 0:
		p.Add(at+".after", "%s is negative", time.Duration(l.After))
	case l.Action == Keep && l.After > 0:
		p.Add(at+".after", "has no effect with action Keep; leave it out")
	}
}

// DefaultNetwork is the network of tasks whose service does not name any.
const DefaultNetwork = "default"

// MaxNetworks limits the networks of a service.
const MaxNetworks = 16

// defaultReach sets the defaults of ports, VIP and affinity.
func (s *ServiceSpec) defaultReach() {
	for i := range s.Ports {
		s.Ports[i].setDefaults()
	}
	for i := range s.NodePorts {
		s.NodePorts[i].setDefaults()
	}
	if s.VIP == "" {
		s.VIP = VIPAuto
	}
	if s.Affinity == "" {
		s.Affinity = AffinityNone
	}
}

func (s *ServiceSpec) checkReach(p *meta.Problems, at string) {
	validatePorts(p, at+".ports", s.Ports)
	s.checkNodePorts(p, at+".nodePorts")
	validateAliases(p, at+".aliases", s.Aliases)
	s.checkOwnNames(p, at)
	modes, affinities := []string{string(VIPAuto), string(VIPNone)}, []string{string(AffinityNone), string(AffinityClientIP)}
	if !slices.Contains(modes, string(s.VIP)) {
		p.Add(at+".vip", "%s", notAllowed(string(s.VIP), modes))
	}
	if !slices.Contains(affinities, string(s.Affinity)) {
		p.Add(at+".affinity", "%s", notAllowed(string(s.Affinity), affinities))
	}
	if s.VIP == VIPNone && s.Affinity == AffinityClientIP {
		p.Add(at+".affinity", "has no effect with vip None, where clients choose the task themselves; leave it out")
	}
	checkNames(p, at+".networks", s.Networks)
	s.checkHostNetwork(p, at)
	s.checkNamespace(p, at)
	s.checkEgress(p, at+".egress")
}

// checkNames checks a list of names of networks.
func checkNames(p *meta.Problems, at string, names []string) {
	if len(names) > MaxNetworks {
		p.Add(at, "has %d entries; at most %d are allowed", len(names), MaxNetworks)
	}
	for i, n := range names {
		if why := meta.CheckName(n); why != "" {
			p.Add(at+index(i), "%s", why)
		} else if slices.Contains(names[:i], n) {
			p.Add(at+index(i), "%q is listed twice", n)
		}
	}
}

// References implements meta.Referrer.
func (s *ServiceSpec) References() []meta.Key {
	all, _ := s.Sources()
	return append(all, s.volumeKeys()...)
}

func serviceIndex(o meta.Object) (out []meta.IndexEntry) {
	reason := o.(*Service).Status.Conditions.Find(ConditionUpdated).Reason
	out = projectIndex(o.Meta(), reason == ReasonCeiling || reason == ReasonSourceMissing)
	for _, key := range o.(*Service).Spec.References() {
		out = append(out, meta.IndexEntry{Index: BySource, Value: key.String()})
	}
	for _, n := range o.(*Service).Spec.Published() {
		out = n.appendIndex(out)
	}
	if task, _ := MovingTask(o.(*Service)); task != "" {
		out = append(out, meta.IndexEntry{Index: ByMoving})
	}
	followed, _ := o.(*Service).Spec.Prerequisites()
	for _, key := range followed {
		out = append(out, meta.IndexEntry{Index: BySource, Value: key.String()})
	}
	return out
}

var serviceColumns = []meta.Column{
	column("MODE", func(s *Service, _ time.Time) string { return string(s.Spec.Mode) }),
	column("READY", func(s *Service, _ time.Time) string {
		return fmt.Sprintf("%d/%d", s.Status.Ready, s.Status.Desired)
	}),
	column("UPDATED", func(s *Service, _ time.Time) string { return fmt.Sprint(s.Status.Updated) }),
	column("PORTS", func(s *Service, _ time.Time) string { return portsCell(s.Spec.Ports, s.Spec.NodePorts) }),
	column("IMAGE", func(s *Service, _ time.Time) string { return s.Spec.Image }),
	column("AGE", func(s *Service, now time.Time) string { return Age(s.Metadata.Created, now) }),
	wideColumn("DIGEST", func(s *Service, _ time.Time) string { return shortDigest(s.Status.Image.Digest) }),
}
