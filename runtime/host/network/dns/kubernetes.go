package dns

import "strings"

// clusterDomain is the domain of services in Kubernetes.
const clusterDomain = "svc.cluster.local."

// defaultNamespace is the namespace whose services have no prefix.
const defaultNamespace = "default"

// findInCluster looks up [PREFIX.]SERVICE.NAMESPACE.svc[.cluster.local]. Names that it does not know may belong to a real cluster of
// Kubernetes.
func (t *table) findInCluster(name string) (found target, ok bool) {
	for _, domain := range []string{clusterDomain, "svc."} {
		if short, in := strings.CutSuffix(name, "."+domain); in && t.findInNamespace(short, &found) {
			found.zone = domain
			return found, true
		}
	}
	return target{}, false
}

// findInNamespace looks up [PREFIX.]SERVICE.NAMESPACE. A namespace is a project. An alias with both labels goes first, since it leaves no
// doubt about the namespace.
func (t *table) findInNamespace(name string, found *target) bool {
	labels := strings.Split(name, ".")
	n := len(labels) - 2
	if n < 0 {
		return false
	}
	own := labels[n] + "." + labels[n+1]
	inProject, _ := t.projectService(own)
	candidates := []*service{t.firstAliased(own), inProject, t.aliased(own)}
	if labels[n+1] == defaultNamespace {
		candidates = append(candidates, t.services[labels[n]], t.firstAliased(labels[n]))
	}
	for _, s := range candidates {
		if s != nil {
			return found.parse(s, name, strings.Join(labels[:n], "."))
		}
	}
	return false
}

// leavesNamespace reports whether a name that says no namespace has found a service outside that of a client to whom
// such names mean only its own.
func (t *table) leavesNamespace(c client, name string, found target) bool {
	isQualified := found.zone == zone || found.zone == clusterDomain || strings.HasSuffix(name, ".svc.")
	if found.service == nil || isQualified || !c.task().OnlyDomain {
		return false
	}
	namespace, _, _ := strings.Cut(c.task().Domain, ".")
	var named target
	isNamed := t.findInNamespace(strings.TrimSuffix(name, "."), &named) && named.service == found.service
	return !isNamed && !strings.HasPrefix(found.service.name, namespace+"-")
}
