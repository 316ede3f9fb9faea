package projects

import (
	"reflect"
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Lacking returns the grants that a workload needs, and neither has nor is exempt from. It asks get only for the Project
// and for what the workload names, so its cost does not grow with the cluster, and no other project can change its answer.
func Lacking(workload meta.Object, project string, b Bounds, get func(meta.Key) meta.Object) []*Refusal {
	o := workload.Clone()
	o.Meta().Owner = meta.Owner{}
	o.Meta().Annotate(v1.AnnotationProject, project)
	x := surroundings(o, get)
	nothing := func() *holdings { return &holdings{} }
	s := &survey{Index: x, project: project, fields: boundFields(), own: nothing, foreign: nothing, nodePorts: x.portsOfNodes}
	c := &check{survey: s, next: x, key: o.Key(), template: v1.TemplateOf(o), isNested: true}
	c.walk("spec", reflect.ValueOf(o.SpecOf()))
	for _, image := range c.template.AllImages() {
		if repository := Repository(image); slices.Contains(b.Images, repository) {
			c.require(v1.TemplatePath(o)+".image", "images", repository, "the image "+repository+" is not shared with the project "+project)
		}
	}
	for _, name := range meta.SortedKeys(c.template.Volumes()) { // each task mounts a file server anew
		if v, ok := x.objects[key(v1.VolumeKind, name)].(*v1.Volume); ok && v.Spec.Remote() && c.isOwn(v.Key()) {
			c.walk(v.Key().String()+": spec", reflect.ValueOf(&v1.VolumeSpec{Source: v.Spec.Source, Credentials: v.Spec.Credentials}))
		}
	}
	return slices.DeleteFunc(c.lacking, func(r *Refusal) bool { return b.exempts(r) || c.isCopyOfGranted(r) })
}

// surroundings returns an index of a workload, its Project, what it names, and what its volumes name.
func surroundings(workload meta.Object, get func(meta.Key) meta.Object) *Index {
	objects := []meta.Object{workload}
	keys := append(References(workload), key(v1.ProjectKind, Recorded(workload)))
	for i := 0; i < len(keys); i++ {
		o := get(keys[i])
		if o == nil || keys[i] == workload.Key() {
			continue
		}
		objects = append(objects, o)
		if v, ok := o.(*v1.Volume); ok && v.Spec.Credentials != "" {
			keys = append(keys, key(v1.SecretKind, v.Spec.Credentials))
		}
	}
	return NewIndex(objects)
}

// isCopyOfGranted reports whether a refusal is about the volume of a slot, which a task has in the place of a granted one.
func (c *check) isCopyOfGranted(r *Refusal) bool {
	v, ok := c.objects[key(v1.VolumeKind, r.Value)].(*v1.Volume)
	if !ok || r.Grant != "volumes" {
		return false
	}
	origin := originOf(v)
	isAllowed := matches(c.grant("volumes"), origin.Name) || c.isReserved(origin.Name)
	return origin == c.key || origin.Kind == v1.VolumeKind.Name && isAllowed
}

// boundFields is the table without the rules that need the whole cluster, or are about what complete changes.
var boundFields = sync.OnceValue(func() map[string]rules {
	all := fields()
	all["TaskTemplate"][""] = opaque
	all["TaskTemplate"]["image"] = opaque
	all["Container"]["image"] = opaque
	all["JobSpec"]["debug"] = opaque
	return all
})
