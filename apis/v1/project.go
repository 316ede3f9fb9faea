package v1

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Project holds what an admin allows the users who are limited to the project of that name. A project exists without
// it, and then has no grants and no ceiling.
type Project = meta.Resource[ProjectSpec, ProjectStatus]

// ProjectSpec binds the workloads of the project, whoever writes them.
type ProjectSpec struct {
	// Limits is the ceiling for the sum of the limits of all tasks. With one, each container needs a limit. Default: none.
	Limits ProjectLimits `json:"limits,omitzero"`
	// Grants are what the project may use beyond its own objects. Default: nothing.
	Grants ProjectGrants `json:"grants,omitzero"`
}

// ProjectLimits is the ceiling of a project.
type ProjectLimits struct {
	// CPU is processor time, like 2 or 500m.
	CPU meta.CPU `json:"cpu,omitempty"`
	// Memory is a number of bytes, like 512Mi.
	Memory meta.Bytes `json:"memory,omitempty"`
}

// ProjectGrants are lists of names. Except in ports and hostPaths, a * stands for any text.
type ProjectGrants struct {
	// Secrets are Secrets that the project's tasks and Ingresses may use, and so read.
	Secrets []string `json:"secrets,omitempty"`
	// Configs are Configs that they may use.
	Configs []string `json:"configs,omitempty"`
	// Volumes are volumes that its tasks may mount, also for writing.
	Volumes []string `json:"volumes,omitempty"`
	// Services are services and jobs that it may depend on, and send the requests of its Ingresses to.
	Services []string `json:"services,omitempty"`
	// Namespaces are services whose network, processes and shared memory its tasks may join.
	Namespaces []string `json:"namespaces,omitempty"`
	// Networks are networks that its tasks may join, such as default.
	Networks []string `json:"networks,omitempty"`
	// Names are names for its objects that do not begin with the project's name.
	Names []string `json:"names,omitempty"`
	// Hosts are hosts of Ingresses that it may serve although they are wildcards, or others serve them too.
	// "*" includes rules without a host.
	Hosts []string `json:"hosts,omitempty"`
	// Ports are ports that it may publish, like "80" or "500-520", although they are below 1024, from 7070 to 7073, or
	// ports on which a node serves the API, Ingresses or WireGuard.
	Ports []string `json:"ports,omitempty"`
	// Images are images without their tag, like registry.example.org/shop/*, that it may run although they are private to
	// others, or need the cluster's login.
	Images []string `json:"images,omitempty"`
	// HostPaths are files and directories of the nodes, with all below them. The node has to allow them, too.
	HostPaths []string `json:"hostPaths,omitempty"`
	// Shares are the sources of NFS and CIFS volumes, like nas:/shop.
	Shares []string `json:"shares,omitempty"`
	// Devices are classes of devices.
	Devices []string `json:"devices,omitempty"`
	// Capabilities are Linux capabilities beyond the default ones, like NET_ADMIN, and NET_RAW.
	Capabilities []string `json:"capabilities,omitempty"`
	// Allow has any of Privileged, HostNetwork, Priority, APISocket and DockerSocket. The cluster has to allow the first two as well.
	// Each but Priority and DockerSocket is a way out of the project.
	Allow []string `json:"allow,omitempty"`
}

// ProjectStatus is empty in this release.
type ProjectStatus struct{}

// The entries of ProjectGrants.Allow beside the permissions of a cluster.
const (
	GrantPriority     = "Priority"
	GrantAPISocket    = "APISocket"
	GrantDockerSocket = "DockerSocket"
)

// AnnotationProject is the project of an object, as the server has recorded it. Only an admin changes it.
const AnnotationProject = "warren.io/project"

// AnnotationLimited marks a workload that a limited user has written. Applying a manifest then keeps what the server has
// added to hold it within its project.
const AnnotationLimited = "warren.io/limited"

// AnnotationBounds is on each workload that the grants and the ceiling of its project bind. Only the server writes it.
const AnnotationBounds = "warren.io/bounds"

// ByProject is the index of the workloads that have AnnotationBounds. Under "" are those that may wait for the ceiling.
const ByProject = "project"

// ReasonCeiling is the reason of the condition Updated of a service that waits until others leave room under the ceiling.
const ReasonCeiling = "Ceiling"

func projectIndex(m *meta.Metadata, mayWait bool) (out []meta.IndexEntry) {
	isBound := m.Annotations[AnnotationBounds] != ""
	if project := m.Annotations[AnnotationProject]; isBound && project != "" {
		out = append(out, meta.IndexEntry{Index: ByProject, Value: project})
	}
	if mayWait && (isBound || m.Owner.Kind == "CronJob") { // its jobs have no record
		out = append(out, meta.IndexEntry{Index: ByProject})
	}
	return out
}

// ProjectKind is the kind Project.
var ProjectKind = meta.Define[ProjectSpec, ProjectStatus](meta.Kind{Columns: projectColumns, UserWrites: true})

// Kind implements meta.Spec.
func (*ProjectSpec) Kind() string { return "Project" }

// Default implements meta.Spec.
func (*ProjectSpec) Default() {}

// Validate implements meta.Spec.
func (s *ProjectSpec) Validate(p *meta.Problems, at string) {
	if s.Limits.CPU < 0 || s.Limits.Memory < 0 {
		p.Add(at+".limits", "must not be negative")
	}
	allowed := append(slices.Clone(permissions), GrantPriority, GrantAPISocket, GrantDockerSocket)
	for i, a := range s.Grants.Allow {
		if !slices.Contains(allowed, a) {
			p.Add(at+".grants.allow"+index(i), "%s", notAllowed(a, allowed))
		}
	}
	for i, text := range s.Grants.Ports {
		if _, _, ok := parsePortRange(text); !ok {
			p.Add(at+".grants.ports"+index(i), `%q is neither a port nor a range; write one like "80" or "500-520"`, text)
		}
	}
	for i, dir := range s.Grants.HostPaths {
		if !path.IsAbs(dir) || strings.Contains(dir, "*") {
			p.Add(at+".grants.hostPaths"+index(i), "%q is not an absolute path without *, like /srv/shop", dir)
		}
	}
}

// HasPort reports whether a port is among the granted ones.
func (g *ProjectGrants) HasPort(port int) bool {
	return slices.ContainsFunc(g.Ports, func(text string) bool {
		first, last, ok := parsePortRange(text)
		return ok && first <= port && port <= last
	})
}

func parsePortRange(text string) (first, last int, ok bool) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, _ = strconv.Atoi(from)
	last, _ = strconv.Atoi(to)
	return first, last, 1 <= first && first <= last && last <= 65535
}

var projectColumns = []meta.Column{
	column("CPU", func(p *Project, _ time.Time) string {
		if p.Spec.Limits.CPU == 0 {
			return "-"
		}
		return p.Spec.Limits.CPU.String()
	}),
	column("MEMORY", func(p *Project, _ time.Time) string {
		if p.Spec.Limits.Memory == 0 {
			return "-"
		}
		return Size(p.Spec.Limits.Memory)
	}),
	column("AGE", func(p *Project, now time.Time) string { return Age(p.Metadata.Created, now) }),
}
