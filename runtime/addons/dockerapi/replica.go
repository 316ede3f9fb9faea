package dockerapi

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/projects"
)

// replica is a task as a container.
type replica struct {
	*task
	*workload
	containerName string
	on            node
	networkOwner  string   // the ID of the container whose network it shares, or else the name of that task
	isHeldBack    bool     // by a blue-green update
	object        *v1.Task // nil unless the catalog keeps it
}

// task is the little of a Task that its name and its events depend on.
type task struct {
	name, id, node, image, template string
	networkTask                     string // whose network it shares
	uid                             int64
	slot                            slot
	state                           container.ContainerState
	// check is the health that the task has on a node that is up, or "" for none.
	check                      container.HealthStatus
	isLeaving                  bool
	created, started, finished time.Time
	exitCode, restarts         int
	// runs is how many processes it is known to have started.
	runs int
	// former is its workload as it was last seen, once that is deleted.
	former *workload
}

// shortID is how much of an ID people see.
const shortID = 12

func newTask(o *v1.Task) *task {
	m, st := &o.Metadata, &o.Status
	image, _, _ := strings.Cut(o.Spec.Image, "@") // docker ps would show only the digest, which each build has
	t := &task{
		name: m.Name, id: composename.ContainerID(o), uid: m.UID, restarts: st.Restarts,
		node: o.Spec.Node, image: image, template: o.Spec.TemplateHash,
		slot:      slot{v1.WorkloadOf(o), o.Spec.Slot, o.Spec.OnlyNode},
		isLeaving: !m.Deleted.IsZero() || st.Phase.Terminal(), created: m.Created, started: st.StartedAt, finished: st.FinishedAt,
	}
	if o.Spec.NetworkOf != "" {
		t.networkTask = o.Spec.NetworkTask
	}
	if !st.StartedAt.IsZero() {
		t.runs = st.Restarts + 1
	}
	if st.ExitCode != nil {
		t.exitCode = *st.ExitCode
	}
	// Proxies send requests to a container that runs, and is healthy or has no health. Only a ready task is one.
	switch hasProcess := st.PID != 0 && !st.Phase.Terminal(); {
	case hasProcess && t.isLeaving:
		t.state, t.check = container.StateRemoving, container.Unhealthy
	case hasProcess:
		t.state, t.check = container.StateRunning, healthOf(o)
	case st.StartedAt.IsZero() && !st.Phase.Terminal():
		t.state = container.StateCreated
	case t.isLeaving:
		t.state = container.StateExited
	default:
		t.state, t.check = container.StateRestarting, container.Unhealthy
	}
	return t
}

// runsAfter returns the runs of a task in view of its previous status. A node reports only where it has got to, and counts a
// restart before its process has started.
func (t *task) runsAfter(was *task) int {
	switch {
	case t.started.Equal(was.started):
		return was.runs
	case t.state == container.StateRestarting:
		return max(was.runs+1, t.restarts)
	}
	return max(was.runs+1, t.restarts+1)
}

func healthOf(running *v1.Task) container.HealthStatus {
	switch st := &running.Status; {
	case st.Ready && running.Spec.Readiness == nil:
		return ""
	case st.Ready:
		return container.Healthy
	case st.Reason == v1.ReasonStarting || st.Reason == "":
		return container.Starting
	}
	return container.Unhealthy
}

// isUp reports whether Docker would say that the container runs.
func (t *task) isUp() bool {
	return t.state == container.StateRunning || t.state == container.StateRestarting
}

func (t *task) hasProcess() bool {
	return t.state == container.StateRunning || t.state == container.StateRemoving
}

func (t *task) isReady() bool {
	return t.state == container.StateRunning && (t.check == "" || t.check == container.Healthy)
}

// takesRequests reports whether Warren's own proxy would send it any.
func (r replica) takesRequests() bool { return r.isReady() && !r.on.isDown && !r.isHeldBack }

// health is "" for a container without one. The status of a task does not change while its node is down.
func (r replica) health() container.HealthStatus {
	switch {
	case r.state != container.StateRunning:
	case r.on.isDown:
		return container.Unhealthy
	case r.isReady() && r.isHeldBack:
		return container.Starting
	}
	return r.check
}

// workload is what a service or job gives all its containers. Those of an older template show the same labels, since
// Traefik drops a router that two containers define differently.
type workload struct {
	workloadUID int64
	prefix      string // of the names of its containers
	firstName   string // of the first one, from container_name
	labels      map[string]string
	networks    []string
	aliases     []string
	published   []v1.NodePort
	exposed     []string // like 80/tcp
	serving     string   // the template that a blue-green update has chosen for requests
}

func newWorkload(o meta.Object) *workload {
	name, annotations, project := o.Key().Name, o.Meta().Annotations, projects.Declared(o)
	project = cmp.Or(composename.Label(composename.OriginOf(o).Project), project)
	w := &workload{workloadUID: o.Meta().UID, prefix: name, firstName: annotations[composename.AnnotationContainerName],
		exposed: strings.Fields(annotations[composename.AnnotationExpose])}
	// Traefik takes containers for replicas of one service only if they have both labels.
	w.labels = map[string]string{composename.ProjectLabel: cmp.Or(project, "default"),
		composename.ServiceLabel: strings.TrimPrefix(name, project+"-"), "com.docker.compose.oneoff": "False",
		"com.docker.compose.project.config_files": ""} // docker compose ls warns without it
	for key, value := range annotations {
		if !strings.Contains(key, "warren.io/") && key != composename.AnnotationProfiles {
			w.labels[key] = value
		}
	}
	maps.Copy(w.labels, v1.TemplateOf(o).Labels)
	switch o := o.(type) {
	case *v1.Service:
		maps.Copy(w.labels, o.Spec.DockerLabels)
		w.networks, w.aliases, w.published = o.Spec.Networks, o.Spec.Aliases, o.Spec.Published()
		if r := o.Status.Rollout; r != nil {
			w.serving = r.Serving
		}
		for _, p := range o.Spec.Ports {
			w.exposed = append(w.exposed, fmt.Sprint(cmp.Or(p.TargetPort, p.Port), "/", protocolOf(p.Protocol)))
		}
	case *v1.Job:
		w.networks, w.labels["com.docker.compose.oneoff"] = o.Spec.Networks, "True"
	}
	if annotations[v1.AnnotationCompose] != "" {
		w.prefix = w.labels[composename.ProjectLabel] + "-" + w.labels[composename.ServiceLabel]
	}
	switch t := v1.TemplateOf(o); {
	case t.HostNetwork:
		w.networks = []string{hostNetwork}
	case t.NetworkOf == "" && len(w.networks) == 0:
		w.networks = []string{v1.DefaultNetwork}
	}
	return w
}

func protocolOf(p v1.Protocol) string { return strings.ToLower(string(cmp.Or(p, v1.TCP))) }

// nameOf returns the name of a slot, which outlasts its tasks.
func (w *workload) nameOf(s slot) string {
	if s.number == 1 && w.firstName != "" {
		return w.firstName
	}
	return w.prefix + "-" + cmp.Or(s.node, strconv.Itoa(s.number))
}

// isNameOf compares a name with that of a slot, mostly without making that.
func (w *workload) isNameOf(name string, s slot) bool {
	return (name == w.firstName || strings.HasPrefix(name, w.prefix)) && name == w.nameOf(s)
}

// allLabels returns the labels of the container, in a new map.
func (r replica) allLabels() map[string]string {
	all := maps.Clone(r.labels)
	all["com.docker.compose.container-number"], all["com.docker.compose.config-hash"] = strconv.Itoa(max(r.slot.number, 1)), r.template
	all["io.warren.task"], all["io.warren.node"] = r.name, r.node
	return all
}
