package kubernetes

import (
	"go.yaml.in/yaml/v4"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// priorityClasses are those in the files. The cluster does not store them: a pod gets the value of its class.
type priorityClasses struct {
	values   map[string]int
	fallback *int // that of globalDefault
}

func newPriorityClasses() priorityClasses {
	return priorityClasses{values: map[string]int{"system-cluster-critical": v1.MaxPriority, "system-node-critical": v1.MaxPriority}}
}

// priorityClass reads a PriorityClass. Its mistakes only cause warnings, since a workload also runs without a priority.
func (c *converter) priorityClass(d document) {
	value, ok := c.priorityValue(manifest.Child(d.node, "value"), "value")
	if !ok {
		return
	}
	all := &c.priorities
	all.values[d.name] = value
	if n := manifest.Child(d.node, "globalDefault"); n != nil && canonical(n) == "true" {
		if all.fallback == nil || value < *all.fallback { // of several, Kubernetes takes the lowest
			all.fallback = &value
		}
	}
	readFirst(d.node, "", "preemptionPolicy", func(n *yaml.Node, _ string) { c.preemptionPolicy(n, "preemptionPolicy") })
	if !c.hasPods {
		c.warn(d.node, "kind", "has no effect here unless it is applied together with the workloads that name it")
	}
}

func (c *converter) preemptionPolicy(n *yaml.Node, path string) {
	c.ignored("a task displaces those with a lower priority", "PreemptLowerPriority")(n, path)
}

// priorityValue returns a priority within the limits. n is nil if it is not given.
func (c *converter) priorityValue(n *yaml.Node, path string) (value int, ok bool) {
	if n == nil || isNull(n) {
		return 0, true
	}
	var number int64
	if n.Decode(&number) != nil {
		c.warn(n, path, "has no effect here: it is not a whole number")
		return 0, false
	}
	return int(min(max(number, -v1.MaxPriority), v1.MaxPriority)), true
}

// priorityOf returns the priority of a pod: that of its class, or else its own, or else the default.
func (c *converter) priorityOf(pod *yaml.Node, path string) int {
	class := text(pod, "priorityClassName")
	if value, known := c.priorities.values[class]; known && class != "" {
		return value
	}
	if n := manifest.Child(pod, "priority"); n != nil && !isNull(n) {
		if value, ok := c.priorityValue(n, path+".priority"); ok {
			return value
		}
	}
	if class != "" {
		c.warn(manifest.Child(pod, "priorityClassName"), path+".priorityClassName",
			"has no effect here: the files have no PriorityClass %s", class)
	}
	if c.priorities.fallback != nil {
		return *c.priorities.fallback
	}
	return 0
}
