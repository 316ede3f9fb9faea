package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// recognize finds the namespaces of the services that release 0.2 has made from these very manifests. If the manifests of several
// namespaces fit, only the user can tell.
func (k *keeper) recognize(services []*v1.Service) {
	fits := map[string][]origin{}
	for _, s := range services {
		from, earlier := originOf(s), k.earlierService(s)
		if earlier == nil || k.namespaceOf(earlier) != "" || k.byOrigin[from] != nil {
			continue
		}
		isFree := earlier.Key() == s.Key() || k.get(v1.ServiceKind.Name, s.Metadata.Name) == nil
		if isFree && resembles(earlier, s) && k.isSame(earlier, s) {
			fits[earlier.Metadata.Name] = append(fits[earlier.Metadata.Name], from)
		}
	}
	for _, name := range meta.SortedKeys(fits) {
		if len(fits[name]) > 1 {
			continue
		}
		from := fits[name][0]
		if k.claimed[name] = from.namespace; from.namespace != defaultNamespace {
			k.notes = append(k.notes, fmt.Sprintf("service/%s is %s as release 0.2 applied it, and keeps its name", name, from))
		}
	}
}

// earlierService returns the service that has the name of s without its namespace, or nil. Release 0.2 may also have named it after its
// workload, or after another one of its Services.
func (k *keeper) earlierService(s *v1.Service) *v1.Service {
	from := originOf(s)
	if earlier, ok := k.get(v1.ServiceKind.Name, writtenName(s)).(*v1.Service); ok {
		return earlier
	}
	for _, name := range slices.Concat(s.Spec.Aliases, s.Spec.TaskAliases, []string{from.name}) {
		earlier, ok := k.get(v1.ServiceKind.Name, strings.TrimSuffix(name, "."+from.namespace)).(*v1.Service)
		if ok && originOf(earlier).name == "" && mayBeConverted(earlier) && maps.Equal(earlier.Spec.Labels, s.Spec.Labels) {
			return earlier
		}
	}
	return nil
}

// mayBeConverted reports whether release 0.2, which has left no mark, may have made a service from a workload.
func mayBeConverted(s *v1.Service) bool {
	return s.Metadata.Annotations[v1.AnnotationCompose] == "" && len(s.Spec.Labels) > 0
}

// resembles reports whether release 0.2 may have made a service from some version of the workload of s. The selector of a workload never
// changes, so all versions have a label in common.
func resembles(earlier, s *v1.Service) bool {
	if earlier.Metadata.Annotations[v1.AnnotationCompose] != "" {
		return false
	}
	for key, value := range s.Spec.Labels {
		if has, ok := earlier.Spec.Labels[key]; ok && has == value {
			return true
		}
	}
	return len(s.Spec.Labels)+len(earlier.Spec.Labels) == 0 && repository(earlier.Spec.Image) == repository(s.Spec.Image) // a Pod
}

func repository(image string) string {
	name, _, _ := strings.Cut(image, "@")
	name = v1.ImageName(name)
	return name[:strings.LastIndexByte(name, ':')]
}

// isSame reports whether release 0.2 has made a service from these very manifests, as far as its conversion agrees with today's. With any
// difference they might be those of another namespace.
func (k *keeper) isSame(earlier, s *v1.Service) bool {
	a, b := &earlier.Spec, &s.Spec
	same := slices.Equal(a.AllImages(), b.AllImages()) && maps.Equal(a.Labels, b.Labels) &&
		slices.EqualFunc(slices.Concat(a.Command, a.Args), slices.Concat(b.Command, b.Args), sameText) && sameVariables(a, b) &&
		a.Resources == b.Resources && *cmp.Or(a.Replicas, new(1)) == *cmp.Or(b.Replicas, new(1)) &&
		slices.EqualFunc(a.Ports, b.Ports, samePort)
	namespace := originOf(s).namespace
	var plain []meta.Key
	for _, key := range b.References() {
		plain = append(plain, meta.Key{Kind: key.Kind, Name: plainName(namespace, key.Name)})
		if o := k.wanted[key]; same && o != nil && key.Kind != v1.VolumeKind.Name {
			same = k.isUnchanged(o)
		}
	}
	return same && !slices.ContainsFunc(a.References(), func(key meta.Key) bool { return !slices.Contains(plain, key) })
}

// samePort compares a stored port, which has defaults, with a converted one.
func samePort(stored, p v1.ServicePort) bool {
	return stored.Port == p.Port && (p.HostPort == 0 || stored.HostPort == p.HostPort)
}

// sameText compares a text of release 0.2, which has replaced no references, with one of today.
func sameText(earlier, now string) bool {
	return earlier == now || v1.ExpandEnv(earlier, func(string) (string, bool) { return "", true }) != earlier
}

func sameVariables(a, b *v1.ServiceSpec) bool {
	was, is := map[string][]v1.EnvVar{}, map[string]bool{}
	for v := range a.AllEnv() {
		was[v.Name] = append(was[v.Name], v)
	}
	for v := range b.AllEnv() {
		is[v.Name] = true
		if !slices.ContainsFunc(was[v.Name], func(old v1.EnvVar) bool { return v.Key != "" || sameText(old.Value, v.Value) }) {
			return false
		}
	}
	looksUp := func(c v1.Container) bool { return len(c.EnvFrom) > 0 } // what release 0.2 has copied into env
	return len(is) == len(was) || len(b.EnvFrom) > 0 || slices.ContainsFunc(slices.Concat(b.InitContainers, b.Sidecars), looksUp)
}

// isUnchanged reports whether the cluster has a Secret or Config as it is, under its name without the namespace.
func (k *keeper) isUnchanged(o meta.Object) bool {
	plain := o.Clone()
	plain.Meta().Name = originOf(o).name
	plan, err := manifest.Compare(k.ctx, k.in, []meta.Object{plain}, manifest.Options{})
	if err != nil {
		k.failed = err
		return false
	}
	step := plan.Steps[0]
	return step.From != nil && !slices.ContainsFunc(step.Fields, func(f manifest.FieldChange) bool { return strings.HasPrefix(f.Path, "spec") })
}

// checkKeptData refuses a new volume if one that had its name without the namespace has left data. That would come back in release 0.2.
func (k *keeper) checkKeptData(o meta.Object) {
	v, ok := o.(*v1.Volume)
	if !ok {
		return
	}
	from, own := originOf(v), v.Metadata.Name
	earlier := from.name
	if v.Spec.PerSlot {
		earlier, own = v1.SlotVolumeName(earlier, 1, ""), v1.SlotVolumeName(own, 1, "")
	}
	if node := k.keptData[earlier]; node != "" && k.keptData[own] == "" {
		k.refusals = append(k.refusals, fmt.Errorf("%s would start empty as %s, while node %s keeps the data of a deleted volume %s. "+
			"If that is its data: warrenctl create volume %s && warrenctl annotate volume/%s %s=%s. If not: warrenctl create volume %s",
			from, refName(v), node, earlier, from.name, from.name, v1.AnnotationKubernetes, from.namespace, v.Metadata.Name))
	}
}
