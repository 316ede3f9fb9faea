package health

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/nodesettings"
)

// This file decides whether what runs now could start again.
//
// A running task keeps its host paths, devices and privileges when somebody takes them away, so nothing fails before
// its next start. Missing finds such a loss. The assessment of health calls it on the present state, and the check of a
// plan on the states before and after the plan.
//
// Secrets, Configs, volumes, declared kinds and the images of containers need no check here, because their deletion is
// refused while they are in use.

// RequirementState is the cluster as it is, or as it would be after a change.
type RequirementState interface {
	// Object returns an object, or nil. A Cluster or Secret that is nil counts as unreadable, and not as missing.
	Object(meta.Key) meta.Object
	Nodes() []*v1.Node
	// TasksOn returns the tasks of a node.
	TasksOn(node string) []*v1.Task
}

// RequirementType is the class of a Requirement.
type RequirementType int

// The types, with what the Name of each is.
const (
	NeedsHostPath     RequirementType = iota // the path
	NeedsDevice                              // the class
	NeedsNodeLabel                           // the key of a label that a variable contains
	NeedsPlacement                           // the constraints
	NeedsPermission                          // the v1.Permission
	NeedsAPIAccess                           // the service
	NeedsLogin                               // the Secret for a share
	NeedsDependency                          // the service
	NeedsController                          // the service that answers for a declared kind
	NeedsDockerAccess                        // the service
)

// Requirement is something that an object cannot do without.
type Requirement struct {
	Type RequirementType
	Name string
	// Node is the node that lacks it, or "" if the whole cluster does.
	Node string
}

// String says what is missing.
func (r Requirement) String() string {
	switch r.Type {
	case NeedsHostPath:
		return fmt.Sprintf("node %s does not allow hostPath %s", r.Node, r.Name)
	case NeedsDevice:
		return fmt.Sprintf("node %s lacks a device %s", r.Node, r.Name)
	case NeedsNodeLabel:
		return fmt.Sprintf("node %s lacks the label %s", r.Node, r.Name)
	case NeedsPlacement:
		return "no node has " + r.Name
	case NeedsPermission:
		return "the cluster does not allow " + r.Name
	case NeedsAPIAccess, NeedsDockerAccess:
		return "the cluster grants it no access"
	case NeedsLogin:
		return fmt.Sprintf("secret %s lacks the key username or password", r.Name)
	}
	return fmt.Sprintf("service %s is deleted or scaled to 0", r.Name)
}

// Effect says what the lack means to an object. It continues the object's name.
func (r Requirement) Effect() string {
	switch r.Type {
	case NeedsPlacement:
		return "cannot get a new task"
	case NeedsAPIAccess:
		return "cannot use the API"
	case NeedsDockerAccess:
		return "cannot use its Docker socket"
	case NeedsController:
		return "cannot be looked after"
	}
	return "cannot start again"
}

// Remedy returns a command that provides it, or that leads there.
func (r Requirement) Remedy() string {
	onNode := nodesettings.Command + " node/" + r.Node + " "
	switch r.Type {
	case NeedsHostPath:
		return onNode + nodesettings.Argument(nodesettings.HostPath, r.Name)
	case NeedsDevice, NeedsPlacement:
		return "warrenctl describe nodes"
	case NeedsNodeLabel:
		return fmt.Sprintf("warrenctl label node/%s %s=VALUE", r.Node, r.Name)
	case NeedsPermission:
		return nodesettings.CommandFor(nodesettings.Allow, r.Name)
	case NeedsAPIAccess:
		return nodesettings.CommandFor("api-read", r.Name+":KIND")
	case NeedsDockerAccess:
		return nodesettings.CommandFor("docker-socket", r.Name)
	case NeedsLogin:
		return "warrenctl describe secret/" + r.Name
	}
	return "warrenctl why service/" + r.Name
}

// MissingRequirements returns what a Service, Job or CronJob lacks to start again, or a custom object to be looked after. tasks are
// those of a Service or Job. Each is checked on its own node, and with its own template, which may be an earlier one.
func MissingRequirements(in RequirementState, user meta.Object, tasks []*v1.Task) []Requirement {
	c := &requirementChecker{in: in}
	if r, ok := user.(*v1.CustomResource); ok {
		c.controller(r)
		return c.missing
	}
	template := v1.LiveTemplateOf(user)
	if template == nil {
		return nil
	}
	c.cluster, _ = in.Object(clusterKey).(*v1.Cluster)
	c.grants(user, template)
	c.dependencies(user)
	for _, t := range tasks {
		if isRunning(t) {
			c.grants(user, &t.Spec.TaskTemplate)
			c.logins(t)
			c.onOwnNode(t)
		}
	}
	switch user := user.(type) {
	case *v1.Service:
		c.placement(user.Spec.Placement, tasks)
	case *v1.CronJob:
		c.onAnyNode(template, c.candidates(user.Spec.JobTemplate.Placement, user.Spec.Node))
	}
	return c.missing
}

// isRunning reports whether a task has started, and is meant to go on.
func isRunning(t *v1.Task) bool {
	return t.Status.Phase == v1.TaskRunning && t.Metadata.Deleted.IsZero()
}

// DependsOnNode reports whether the settings or labels of a node decide if a template can start there.
func DependsOnNode(t *v1.TaskTemplate) bool {
	for m := range t.AllMounts() {
		if m.HostPath != "" {
			return true
		}
	}
	return t.EnvTemplates || t.HasDevices()
}

// NeededPermissions returns those that a template needs.
func NeededPermissions(t *v1.TaskTemplate) (needed []v1.Permission) {
	known := []v1.Permission{v1.AllowPrivileged, v1.AllowHostNetwork}
	for i, p := range known {
		without := v1.ClusterSpec{Allow: slices.Delete(slices.Clone(known), i, i+1)}
		if without.ForbiddenField(t) != "" {
			needed = append(needed, p)
		}
	}
	return needed
}

// ControllersOf returns the services that are granted to write a declared kind, and those of them that can.
func ControllersOf(in RequirementState, kind string) (granted, active []string) {
	cluster, ok := in.Object(clusterKey).(*v1.Cluster)
	if !ok {
		return nil, nil
	}
	for _, g := range cluster.Spec.APIAccess {
		if !slices.Contains(g.Write, kind) {
			continue
		}
		granted = append(granted, g.Service)
		if svc := wantedService(in, g.Service); svc != nil && svc.Spec.APISocket {
			active = append(active, g.Service)
		}
	}
	return granted, active
}

var clusterKey = meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}

// wantedService returns a service, or nil if it is deleted or scaled to 0.
func wantedService(in RequirementState, name string) *v1.Service {
	svc, ok := in.Object(meta.Key{Kind: v1.ServiceKind.Name, Name: name}).(*v1.Service)
	if !ok || !svc.Metadata.Deleted.IsZero() || svc.Spec.Replicas != nil && *svc.Spec.Replicas == 0 {
		return nil
	}
	return svc
}

type requirementChecker struct {
	in      RequirementState
	cluster *v1.Cluster // nil if it cannot be read
	missing []Requirement
}

func (c *requirementChecker) add(all ...Requirement) {
	for _, r := range all {
		if !slices.Contains(c.missing, r) {
			c.missing = append(c.missing, r)
		}
	}
}

func (c *requirementChecker) grants(user meta.Object, t *v1.TaskTemplate) {
	if c.cluster == nil {
		return
	}
	spec := &c.cluster.Spec
	if name := user.Meta().Name; t.APISocket && spec.APIGrantOf(name) == nil {
		c.add(Requirement{Type: NeedsAPIAccess, Name: name})
	}
	if name := user.Meta().Name; t.DockerSocket != "" && spec.DockerGrantOf(name) == nil {
		c.add(Requirement{Type: NeedsDockerAccess, Name: name})
	}
	if spec.ForbiddenField(t) == "" {
		return
	}
	for _, p := range NeededPermissions(t) {
		if !slices.Contains(spec.Allow, p) {
			c.add(Requirement{Type: NeedsPermission, Name: string(p)})
		}
	}
}

// dependencies finds the services for which a task would wait for ever after a reboot.
func (c *requirementChecker) dependencies(user meta.Object) {
	for _, on := range v1.OnServices(v1.DependenciesOf(user)) {
		if !on.Optional && wantedService(c.in, on.Service) == nil {
			c.add(Requirement{Type: NeedsDependency, Name: on.Service})
		}
	}
}

// logins checks the Secrets of shares. Unlike for other Secrets, a task is not bound to the version that it began with.
func (c *requirementChecker) logins(t *v1.Task) {
	for m := range t.Spec.AllMounts() {
		if m.Share == nil || m.Share.Credentials == "" {
			continue
		}
		secret := c.in.Object(meta.Key{Kind: v1.SecretKind.Name, Name: m.Share.Credentials})
		if secret != nil && (!v1.HasKey(secret, "username") || !v1.HasKey(secret, "password")) {
			c.add(Requirement{Type: NeedsLogin, Name: m.Share.Credentials})
		}
	}
}

func (c *requirementChecker) onOwnNode(t *v1.Task) {
	if !DependsOnNode(&t.Spec.TaskTemplate) {
		return
	}
	n, ok := c.in.Object(meta.Key{Kind: v1.NodeKind.Name, Name: t.Spec.Node}).(*v1.Node)
	if !ok {
		return
	}
	var rivals []*v1.Task // after a reboot any of them may be the first to take a device
	if t.Spec.HasDevices() {
		rivals = slices.DeleteFunc(slices.Clone(c.in.TasksOn(t.Spec.Node)), func(other *v1.Task) bool {
			return !isRunning(other) || other.Metadata.Name == t.Metadata.Name || v1.SameSlot(other, t)
		})
		t = &v1.Task{Metadata: t.Metadata, Spec: t.Spec} // without a status, since its init containers run again, too
	}
	c.add(c.missingOn(n, t, rivals)...)
}

// onAnyNode reports what the first of some nodes lacks, if each of them lacks something.
func (c *requirementChecker) onAnyNode(template *v1.TaskTemplate, nodes []*v1.Node) {
	if len(nodes) == 0 || !DependsOnNode(template) {
		return
	}
	t := &v1.Task{Spec: v1.TaskSpec{TaskTemplate: *template}}
	if !slices.ContainsFunc(nodes, func(n *v1.Node) bool { return len(c.missingOn(n, t, nil)) == 0 }) {
		c.add(c.missingOn(nodes[0], t, nil)...)
	}
}

func (c *requirementChecker) missingOn(n *v1.Node, t *v1.Task, rivals []*v1.Task) (missing []Requirement) {
	node := n.Metadata.Name
	if path := t.Spec.RefusedHostPath(n); path != "" {
		missing = append(missing, Requirement{NeedsHostPath, path, node})
	}
	hasReported := n.Status.OS != ""
	if lacks := v1.LacksDevice(n, t, rivals); lacks != nil && hasReported {
		missing = append(missing, Requirement{NeedsDevice, lacks.Class, node})
	}
	if label := t.Spec.MissingNodeLabel(n.Metadata.Labels); label != "" {
		missing = append(missing, Requirement{NeedsNodeLabel, label, node})
	}
	return missing
}

// placement checks that some node still meets the constraints of a service that runs. Usually that of its first task
// does, which spares a look at all nodes.
func (c *requirementChecker) placement(p v1.Placement, tasks []*v1.Task) {
	first := slices.IndexFunc(tasks, isRunning)
	if len(p.Constraints) == 0 || first < 0 {
		return
	}
	n, ok := c.in.Object(meta.Key{Kind: v1.NodeKind.Name, Name: tasks[first].Spec.Node}).(*v1.Node)
	if !ok || p.ParseConstraints().FirstUnmet(n) != "" {
		c.candidates(p, "")
	}
}

// candidates returns the nodes that meet a placement, and have a name unless that is "". It reports if there are none.
func (c *requirementChecker) candidates(p v1.Placement, name string) (nodes []*v1.Node) {
	rules, unmet := p.ParseConstraints(), ""
	for _, n := range c.in.Nodes() {
		if v1.IsWitness(n) || name != "" && n.Metadata.Name != name {
			continue
		}
		if unmet = rules.FirstUnmet(n); unmet == "" {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 && unmet != "" {
		c.add(Requirement{Type: NeedsPlacement, Name: strings.Join(p.Constraints, " and ")})
	}
	return nodes
}

// controller finds that the controller which has reported on an object is gone. A kind without a grant may have a
// controller outside the cluster, of which nothing is known.
func (c *requirementChecker) controller(r *v1.CustomResource) {
	hadController := len(r.Metadata.Finalizers)+len(r.Status.Conditions) > 0 || r.Status.ObservedGeneration != 0
	if granted, active := ControllersOf(c.in, r.Key().Unwrap().Kind); hadController && len(granted) > 0 && len(active) == 0 {
		c.add(Requirement{Type: NeedsController, Name: granted[0]})
	}
}
