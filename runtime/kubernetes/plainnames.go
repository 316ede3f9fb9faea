package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// An object of the cluster may have the name of one in the manifests without its namespace, and no record of where it
// belongs. Adopting it could overwrite what another namespace runs. Ignoring it could run a workload twice, the second
// time on empty volumes. So the user decides, with an annotation.

// plainService returns the service that has the name of s without its namespace, or nil. One without an origin may also
// be named after the workload, or after another one of its Services.
func (k *keeper) plainService(s *v1.Service) *v1.Service {
	from := originOf(s)
	if plain, ok := k.get(v1.ServiceKind.Name, writtenName(s)).(*v1.Service); ok {
		return plain
	}
	for _, name := range slices.Concat(s.Spec.Aliases, s.Spec.TaskAliases, []string{from.name}) {
		plain, ok := k.get(v1.ServiceKind.Name, strings.TrimSuffix(name, "."+from.namespace)).(*v1.Service)
		if ok && originOf(plain).name == "" && mayBeConverted(plain) && maps.Equal(plain.Spec.Labels, s.Spec.Labels) {
			return plain
		}
	}
	return nil
}

// mayBeConverted reports whether a service without an origin may stand for a workload.
func mayBeConverted(s *v1.Service) bool {
	return s.Metadata.Annotations[v1.AnnotationCompose] == "" && len(s.Spec.Labels) > 0
}

// resembles reports whether a service may be some version of the workload of s. The selector of a workload never
// changes, so all versions have a label in common.
func resembles(plain, s *v1.Service) bool {
	if plain.Metadata.Annotations[v1.AnnotationCompose] != "" {
		return false
	}
	for key, value := range s.Spec.Labels {
		if has, ok := plain.Spec.Labels[key]; ok && has == value {
			return true
		}
	}
	mayBePod := len(s.Spec.Labels)+len(plain.Spec.Labels) == 0
	return mayBePod && repository(plain.Spec.Image) == repository(s.Spec.Image)
}

func repository(image string) string {
	name, _, _ := strings.Cut(image, "@")
	name = v1.ImageName(name)
	return name[:strings.LastIndexByte(name, ':')]
}

// ask refuses an object until the user has said whether one of the cluster is the same.
func (k *keeper) ask(o, plain meta.Object) {
	from := originOf(o)
	k.refusals = append(k.refusals, fmt.Errorf("%s may be %s without its namespace. If it is: %s. "+
		"If not, name the namespace that it belongs to, as in: %s",
		refName(plain), from, markAs(plain, from.namespace), markAs(plain, defaultNamespace)))
}

// checkKeptData refuses a new volume if one that had its name without the namespace has left data.
func (k *keeper) checkKeptData(o meta.Object) {
	v, ok := o.(*v1.Volume)
	if !ok {
		return
	}
	from := originOf(v)
	plain, own := from.name, v.Metadata.Name
	if v.Spec.PerSlot {
		plain, own = v1.SlotVolumeName(plain, 1, ""), v1.SlotVolumeName(own, 1, "")
	}
	if node := k.keptData[plain]; node != "" && k.keptData[own] == "" {
		k.refusals = append(k.refusals, fmt.Errorf("%s would start empty as %s, while node %s keeps the data of a "+
			"deleted volume %s. If that is its data: warrenctl create volume %s && warrenctl annotate volume/%s %s=%s. "+
			"If not: warrenctl create volume %s",
			from, refName(v), node, plain, from.name, from.name, v1.AnnotationKubernetes, from.namespace, v.Metadata.Name))
	}
}
