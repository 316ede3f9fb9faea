package kubernetes

import (
	"crypto/sha256"
	"fmt"
	"path"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const defaultNamespace = "default"

var namespaceName = meta.Pattern(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// origin is what an object is in Kubernetes.
type origin struct{ namespace, kind, name string }

func (o origin) String() string { return o.namespace + "/" + o.kind + "/" + o.name }

// originOf returns what an object was converted from. Its namespace is "" if that is not recorded.
func originOf(o meta.Object) origin {
	parts := strings.Split(o.Meta().Annotations[v1.AnnotationKubernetes]+"//", "/")
	return origin{parts[0], parts[1], parts[2]}
}

func namespaceOf(o meta.Object) string { return originOf(o).namespace }

// writtenName returns the name in the manifests that an object is called after. For a workload that may be the name of its Service, which
// then follows its origin in the annotation.
func writtenName(o meta.Object) string {
	return path.Base(o.Meta().Annotations[v1.AnnotationKubernetes])
}

// isConverted reports whether an object has the name that Convert has given it. A copy under another name is an object of its own.
func isConverted(o meta.Object) bool {
	from := originOf(o)
	return from.name != "" && o.Key().Name == ownName(o.Key().Kind, from.namespace, writtenName(o))
}

// ownName returns the name that an object of a namespace has here, within the limit of its kind.
func ownName(kind, namespace, name string) string {
	switch kind {
	case v1.ServiceKind.Name, v1.JobKind.Name, v1.CronJobKind.Name:
		return serviceName(namespace, name)
	}
	return qualify(namespace, name)
}

// qualify returns the name that an object of a namespace has here. As in a Compose project, web of staging is staging-web.
func qualify(namespace, name string) string {
	if name == "" {
		return name
	}
	return shorten(namespace, name, meta.MaxName)
}

// serviceName is qualify for services, whose names are shorter and have no dots.
func serviceName(namespace, name string) string {
	name = shorten(namespace, name, v1.MaxServiceName)
	if strings.Contains(name, ".") {
		return withHash(strings.ReplaceAll(name, ".", "-"), name, v1.MaxServiceName)
	}
	return name
}

func shorten(namespace, name string, limit int) string {
	if namespace != defaultNamespace {
		name = namespace + "-" + name
	}
	if len(name) <= limit {
		return name
	}
	return withHash(name, name, limit)
}

// withHash returns as much of a name as fits into a limit, followed by the hash of a text.
func withHash(name, text string, limit int) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%s-%x", strings.TrimRight(name[:min(len(name), limit-9)], "-."), sum[:4])
}

// containerName returns the name that a container has here, where it is shorter and has no two dashes in a row.
func containerName(name string) string {
	const limit = 40
	if len(name) <= limit && !strings.Contains(name, "--") {
		return name
	}
	words := strings.FieldsFunc(name, func(r rune) bool { return r == '-' })
	return withHash(strings.Join(words, "-"), name, limit)
}

// alias returns the alias by which a name is found in its namespace, and only there.
func alias(namespace, name string) string {
	if namespace == defaultNamespace {
		return name
	}
	return name + "." + namespace
}

// mayBeAlias reports whether tasks may find a workload by a name. One like example.org would hide that host.
func mayBeAlias(namespace, name string) bool {
	return !strings.Contains(name, ".") && v1.IsAlias(alias(namespace, name))
}

// resolvesByItself reports whether a service of that name needs no alias to be found by a name of a namespace.
func resolvesByItself(service, namespace, name string) bool {
	return namespace == defaultNamespace && service == name || namespace != defaultNamespace && service == namespace+"-"+name
}

// reference returns a handler that decodes the name of another object of the namespace.
func (c *converter) reference(to *string) handler {
	return func(n *yaml.Node, path string) {
		into(c, to)(n, path)
		*to = qualify(c.at.namespace, *to)
	}
}
