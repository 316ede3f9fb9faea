package kubernetes

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// nameOther makes a Job, CronJob or Ingress refer to the names that objects have in the cluster.
// Their own names always have the namespace. renamed has the services of the files, by their names of Convert.
func (k *keeper) nameOther(o meta.Object, renamed map[string]*v1.Service) {
	namespace := originOf(o).namespace
	if there := k.get(o.Key().Kind, o.Key().Name); there != nil {
		if k.checkNamespace(o, there); namespace != defaultNamespace && namespaceOf(there) == "" {
			k.refuseForeign(o, there)
		}
	}
	if t := v1.TemplateOf(o); t != nil {
		k.renameReferences(namespace, t)
	}
	if in, ok := o.(*v1.Ingress); ok {
		for i := range in.Spec.TLS {
			if t := &in.Spec.TLS[i]; t.Secret != "" {
				t.Secret = k.dataName(namespace, v1.SecretKind.Name, t.Secret)
			}
		}
		for i := range in.Spec.Rules {
			r := &in.Spec.Rules[i]
			k.nameAuthentication(namespace, r, renamed)
			if s := renamed[r.Service]; s != nil {
				r.Service = s.Metadata.Name
			} else {
				r.Service = k.backendName(namespace, r.Service)
			}
			k.checkReference(o, meta.Key{Kind: v1.ServiceKind.Name, Name: r.Service})
		}
	}
	if spec, ok := o.SpecOf().(meta.Referrer); ok {
		for _, key := range spec.References() {
			if key.Kind != v1.ServiceKind.Name {
				k.checkReference(o, key)
			}
		}
	}
}

// backendName returns the service of the cluster that a Kubernetes Service outside of the files has become a part of.
func (k *keeper) backendName(namespace, name string) string {
	if k.get(v1.ServiceKind.Name, name) != nil {
		return name
	}
	plain := plainName(namespace, name)
	if s := k.get(v1.ServiceKind.Name, plain); s != nil && hasPlainName(s, namespace) {
		return plain
	}
	if s := k.byAlias[alias(namespace, plain)]; s != nil && namespaceOf(s) == namespace {
		return s.Metadata.Name
	}
	return name
}

// indexAliases notes the names by which a service of the cluster is found.
func (k *keeper) indexAliases(s *v1.Service) {
	for _, a := range slices.Concat(s.Spec.Aliases, s.Spec.TaskAliases) {
		k.byAlias[a] = s
	}
}
