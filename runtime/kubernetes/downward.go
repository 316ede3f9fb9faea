package kubernetes

import (
	"cmp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// fieldRef converts a reference to a field of a pod: to its value, or to the field of a task if only the node knows that.
func (c *converter) fieldRef(w *workload, n *yaml.Node, path string) (value string, field v1.EnvField) {
	var name string
	c.read(n, path, fields{"apiVersion": c.only("v1"), "fieldPath": into(c, &name)})
	list, key, _ := strings.Cut(strings.TrimSuffix(name, "']"), "['")
	label, labeled := w.labels[key]
	switch {
	case name == "metadata.name" && w.kind == "Pod":
		return w.name, ""
	case w.kind == "StatefulSet" && (name == "metadata.name" || list == "metadata.labels" && key == "statefulset.kubernetes.io/pod-name"):
		return "", v1.EnvTaskHostname
	case name == "metadata.name":
		return "", v1.EnvTaskName
	case name == "metadata.namespace":
		return w.namespace, ""
	case name == "spec.serviceAccountName":
		return w.account, ""
	case name == "spec.nodeName":
		return "", v1.EnvNodeName
	case name == "status.podIP" || name == "status.podIPs":
		return "", v1.EnvTaskAddress
	case name == "status.hostIP" || name == "status.hostIPs":
		c.warn(n, path+".fieldPath", "%s is the address of the node in the network of tasks, which only the cluster reaches", name)
		return "", v1.EnvNodeAddress
	case list == "metadata.labels" && labeled:
		return label, ""
	case list == "metadata.annotations" && manifest.Child(w.annotations, key) != nil:
		return text(w.annotations, key), ""
	}
	c.refuse(n, path+".fieldPath", "%s has no equivalent here; there are metadata.name and namespace, the labels and annotations that the "+
		"pod is written with, spec.nodeName and serviceAccountName, status.podIP and hostIP", name)
	return "", ""
}

// resourceFieldRef returns the value of a reference to the resources of its container.
func (c *converter) resourceFieldRef(r v1.Resources, n *yaml.Node, path string) string {
	var cores meta.CPU
	var bytes meta.Bytes
	name, divisor := text(n, "resource"), quantity(c, &bytes)
	isCPU := strings.HasSuffix(name, ".cpu")
	if isCPU {
		divisor = quantity(c, &cores)
	}
	c.read(n, path, fields{"resource": readBefore, "divisor": divisor})
	amount := map[string]int64{
		"limits.cpu": int64(r.Limits.CPU), "requests.cpu": int64(cmp.Or(r.Reservations.CPU, r.Limits.CPU)),
		"limits.memory": int64(r.Limits.Memory), "requests.memory": int64(cmp.Or(r.Reservations.Memory, r.Limits.Memory)),
		"limits.ephemeral-storage": int64(r.Limits.Disk),
	}[name]
	if amount == 0 {
		c.refuse(n, path+".resource", "%s is not among the resources of the container; set it there", name)
	}
	unit := int64(cmp.Or(bytes, 1))
	if isCPU {
		unit = int64(cmp.Or(cores, 1000))
	}
	return strconv.FormatInt((amount+unit-1)/unit, 10)
}
