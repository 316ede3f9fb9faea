package kubernetes

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// apiVersions are the present versions of the kinds that are converted.
var apiVersions = map[string]string{
	"Deployment": "apps/v1", "StatefulSet": "apps/v1", "DaemonSet": "apps/v1", "ReplicaSet": "apps/v1",
	"Job": "batch/v1", "CronJob": "batch/v1", "Ingress": "networking.k8s.io/v1", "PriorityClass": "scheduling.k8s.io/v1",
	"Pod": "v1", "ReplicationController": "v1", "Service": "v1", "ConfigMap": "v1", "Secret": "v1",
	"PersistentVolumeClaim": "v1", "Namespace": "v1", "CustomResourceDefinition": definitionVersion,
}

func (c *converter) unknownField(name, value *yaml.Node, path string, known fields) {
	switch near := suggest(name.Value, meta.SortedKeys(known)); {
	case near != "" && isEmpty(value):
		c.warn(name, path, "unknown field, which is ignored; did you mean '%s'?", near)
	case near != "":
		c.refuse(name, path, "unknown field; did you mean '%s'?", near)
	case isEmpty(value):
		c.warn(name, path, "has no equivalent here, and is ignored because it requests nothing")
	default:
		c.refuse(name, path, "has no equivalent here; leave it out if nothing depends on it")
	}
}

// unknownGroup refuses a document whose API group does not go with its kind.
func (c *converter) unknownGroup(d document, group string) {
	written, right := manifest.Child(d.node, "apiVersion"), apiVersions[d.kind]
	rightGroup, _, _ := strings.Cut(right, "/")
	isCustomResource := strings.Contains(group, ".") && meta.Suggest(group, []string{rightGroup}) == ""
	switch {
	case right == "":
		c.unknownKind(d)
	case isCustomResource:
		c.refuse(d.node, "kind", "%s has no equivalent here if it is of %s: warrenctl help kubectl", d.kind, group)
	default:
		c.refuse(written, "apiVersion", "%q has no %s; did you mean '%s'?", written.Value, d.kind, right)
	}
}

func (c *converter) unknownKind(d document) {
	near := suggest(d.kind, meta.SortedKeys(apiVersions))
	if near != "" && apiVersions[near] == text(d.node, "apiVersion") {
		c.refuse(d.node, "kind", "unknown kind %q; did you mean '%s'?", d.kind, near)
		return
	}
	c.refuse(d.node, "kind", "%s has no equivalent here: warrenctl help kubectl", d.kind)
}

// suggest is meta.Suggest among the names that are one slip away. Anything further may be a real name of Kubernetes:
// subPathExpr is not a mistyped subPath.
func suggest(word string, names []string) string {
	return meta.Suggest(word, slices.DeleteFunc(names, func(name string) bool { return !isSlip(word, name) }))
}

// isSlip reports whether two words differ only in case and in up to two adjacent letters.
func isSlip(a, b string) bool {
	a, b = strings.ToLower(a), strings.ToLower(b)
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return max(len(a), len(b)) <= 2
}
