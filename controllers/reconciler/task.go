package reconciler

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// newTask returns the next task of a slot. Its name consists of service, slot and count: web-3-7.
func (d *planner) newTask(s slot) *v1.Task {
	place := strconv.Itoa(s.number)
	if s.node != "" {
		place = strings.TrimRight(s.node[:min(len(s.node), 12)], "-.")
	}
	t := meta.New[v1.Task](fmt.Sprintf("%s-%s-%d", d.svc.Metadata.Name, place, d.status.Count))
	t.Metadata.Owner = meta.OwnerOf(d.svc)
	t.Metadata.Labels = map[string]string{}
	maps.Copy(t.Metadata.Labels, d.svc.Spec.Labels)
	t.Metadata.Annotate(v1.AnnotationRestartedAt, d.svc.Metadata.Annotations[v1.AnnotationRestartedAt])
	t.Metadata.Annotate(v1.AnnotationCompose, d.svc.Metadata.Annotations[v1.AnnotationCompose])
	if d.exact {
		t.Metadata.Annotate(v1.AnnotationExactSources, "true")
	}
	if d.history.rolledBack() && d.svc.Spec.Restart.Policy == v1.RestartNever {
		t.Metadata.Annotate(annotationRollback, "true")
	}
	t.Spec = v1.TaskSpec{
		Service: d.svc.Metadata.Name, Slot: s.number, OnlyNode: s.node,
		TemplateHash: d.hash, TaskTemplate: *meta.CloneOf(&d.svc.Spec.TaskTemplate),
		Platforms: d.image.Platforms, Sources: d.sources,
	}
	if set := setOf(d.svc, d.nodes); set != "" {
		setLabel(t, set)
	}
	t.Metadata.Annotate(v1.AnnotationCreateHostPaths, d.svc.Metadata.Annotations[v1.AnnotationCreateHostPaths])
	t.Metadata.Annotate(v1.AnnotationDisplacedBy, d.displacers[s])
	t.Metadata.Annotate(v1.AnnotationDependsOn, dependencyList(d.svc))
	d.shareNamespaces(t, s)
	d.pinImages(t)
	d.mount(t, s, d.perSlot)
	d.giveEarlier(t, s)
	d.mountImageVolumes(t, s)
	d.tieToHome(t, s)
	d.followUnlessListening(t)
	return t
}

func slotOf(t *v1.Task) slot { return slot{number: t.Spec.Slot, node: t.Spec.OnlyNode} }

// countOf returns the number at the end of a task's name.
func countOf(t *v1.Task) int64 {
	n := t.Metadata.Name
	c, _ := strconv.ParseInt(n[strings.LastIndexByte(n, '-')+1:], 10, 64)
	return c
}
