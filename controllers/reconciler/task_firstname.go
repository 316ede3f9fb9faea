package reconciler

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/ties"
)

// annotationHostnames on a Service has the result of keptHostnames as JSON, for the time when a slot has no task.
const annotationHostnames = "warren.io/hostnames"

// keptHostnames returns the names of the first tasks by slot, for a service in the host's network that sets no host
// name. Its program may keep data under that name if it writes a volume, or was written for Compose or Kubernetes,
// where the name stays.
func (o *observed) keptHostnames() map[string]string {
	annotations := o.svc.Metadata.Annotations
	isConverted := annotations[v1.AnnotationCompose] != "" || annotations[v1.AnnotationKubernetes] != ""
	if !o.svc.Spec.HostNetwork || o.svc.Spec.Hostname != "" {
		return nil
	}
	if !isConverted && ties.Of(o.svc, nil).Hostname == ties.None {
		return nil
	}
	var names map[string]string
	if json.Unmarshal([]byte(annotations[annotationHostnames]), &names) != nil || names == nil {
		names = map[string]string{}
	}
	byStart := func(a, b *v1.Task) int { return a.Status.StartedAt.Compare(b.Status.StartedAt) }
	for _, t := range slices.SortedStableFunc(slices.Values(o.all), byStart) {
		if t.Metadata.Owner.UID != o.svc.Metadata.UID || !t.Spec.HostNetwork {
			continue
		}
		// A task with another name than the recorded one is of an update that has been rolled back.
		if key := hostnameKey(t); t.Spec.Hostname == "" || names[key] == "" {
			names[key] = cmp.Or(t.Spec.Hostname, t.Metadata.Name)
		}
	}
	return names
}

func hostnameKey(t *v1.Task) string { return cmp.Or(t.Spec.OnlyNode, strconv.Itoa(t.Spec.Slot)) }

func (o *observed) inheritHostname(t *v1.Task) {
	t.Spec.Hostname = cmp.Or(t.Spec.Hostname, o.keptHostnames()[hostnameKey(t)])
}

func (o *observed) recordHostnames(svc *v1.Service) {
	if names := o.keptHostnames(); len(names) > 0 {
		text, _ := json.Marshal(names) // strings can always be encoded
		svc.Metadata.Annotate(annotationHostnames, string(text))
	}
}
