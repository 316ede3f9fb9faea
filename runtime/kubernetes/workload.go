package kubernetes

import (
	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// workload is a Service under construction.
type workload struct {
	document
	service     *v1.Service
	labels      map[string]string // of its pods
	annotations *yaml.Node        // of its pods; may be nil
	account     string
	subdomain   string
	runAs       runAs          // for containers that do not say
	ports       map[string]int // by name
	declared    []port         // by its containers
	object      meta.Object    // the Service, Job or CronJob that it becomes
	volumes     map[string]*volume
	frontends   []frontend // the Kubernetes Services that select it
}

// label is a label of pods in a namespace.
type label struct{ namespace, key, value string }

func newWorkload(d document) *workload {
	return &workload{document: d, service: meta.New[v1.Service](d.name), ports: map[string]int{}, volumes: map[string]*volume{}}
}

func (w *workload) setDomain() {
	if w.subdomain != "" {
		w.service.Spec.Domainname = w.subdomain + "." + w.namespace + ".svc.cluster.local"
	}
}

func (c *converter) podTemplate(w *workload) handler {
	return func(n *yaml.Node, path string) {
		w.peekMetadata(n)
		c.read(n, path, fields{"metadata": c.podMetadata(w, &w.labels), "spec": func(n *yaml.Node, path string) { c.pod(w, n, path) }})
	}
}

func (c *converter) workload(d document) {
	w := newWorkload(d)
	x := &w.service.Spec
	if d.kind == "Pod" {
		w.peekMetadata(d.node)
		c.top(&w.service.Metadata.Labels, fields{"metadata": c.podMetadata(w, &w.service.Metadata.Labels),
			"spec": func(n *yaml.Node, path string) { c.pod(w, n, path) }})
	} else {
		c.top(&w.service.Metadata.Labels, fields{"spec": func(n *yaml.Node, path string) { c.controller(w, n, path) }})
		x.Labels = w.labels
	}
	if x.HostNetwork && x.Hostname == "" {
		x.Hostname = "{{.Node.Hostname}}"
	}
	w.setDomain()
	if d.kind == "Pod" && len(d.hooks(hookKeys...)) > 0 {
		c.refuse(d.annotations(), "metadata.annotations", "a Pod that is a hook would run beside the release; write it as a Job")
	}
	w.object = w.service
	c.workloads, c.pods = append(c.workloads, w), append(c.pods, w)
	for key, value := range w.labels {
		l := label{d.namespace, key, value}
		c.selectable[l] = append(c.selectable[l], w)
	}
}

// peekMetadata takes what containers may refer to from the metadata of a pod. Mistakes are reported when that is read.
func (w *workload) peekMetadata(pod *yaml.Node) {
	m := manifest.Child(pod, "metadata")
	w.annotations = manifest.Child(m, "annotations")
	if labels := manifest.Child(m, "labels"); labels != nil {
		_ = labels.Decode(&w.labels)
	}
}

// controller converts the spec of a workload that has a template.
func (c *converter) controller(w *workload, n *yaml.Node, path string) {
	x := &w.service.Spec
	var update v1.Update
	known := fields{
		"selector": descriptive, // it only repeats labels of the template
		"template": c.podTemplate(w),
		"replicas": into(c, &x.Replicas), "strategy": c.strategy(&update), "updateStrategy": c.strategy(&update),
		"minReadySeconds": seconds(c, &update.MinHealthyTime), "progressDeadlineSeconds": seconds(c, &update.ProgressDeadline),
		"revisionHistoryLimit": c.ignored("all services keep the same number of revisions", "10"),
	}
	if w.kind == "StatefulSet" {
		c.statefulSet(w, n, path, known)
	} else {
		c.read(n, path, known)
	}
	switch w.kind {
	case "DaemonSet":
		x.Mode = v1.Global
	case "StatefulSet":
		update.Order = v1.StopFirst // two tasks never have the same name
	}
	if update.Order != "" || update.MinHealthyTime != nil || update.ProgressDeadline != nil {
		x.Update = &update
	}
}

func (c *converter) strategy(update *v1.Update) handler {
	oneByOne := c.ignored("tasks are replaced one at a time", "0", "0%", "1", "25%")
	return c.nested(fields{
		"type": func(n *yaml.Node, path string) {
			if c.only("RollingUpdate", "Recreate")(n, path); n.Value == "Recreate" {
				update.Order = v1.StopFirst
			}
		},
		"rollingUpdate": c.nested(fields{"maxUnavailable": oneByOne, "partition": c.only("0"), "maxSurge": func(n *yaml.Node, path string) {
			oneByOne(n, path)
			if canonical(n) == "0" || n.Value == "0%" {
				update.Order = v1.StopFirst
			}
		}}),
	})
}

// statefulSet converts the spec of a StatefulSet, given the fields that it shares with other workloads.
func (c *converter) statefulSet(w *workload, n *yaml.Node, path string, known fields) {
	readFirst(n, path, "volumeClaimTemplates", c.each(func(_ int, n *yaml.Node, path string) { c.claimTemplate(w, n, path) }))
	var governing, policy string
	kept := c.ignored("the volumes of replicas stay until they are deleted", "Retain")
	known["volumeClaimTemplates"], known["serviceName"] = readBefore, into(c, &governing)
	known["podManagementPolicy"] = choice(c, &policy, "OrderedReady", "Parallel")
	known["ordinals"] = c.nested(fields{"start": c.only("0")})
	known["persistentVolumeClaimRetentionPolicy"] = c.nested(fields{"whenDeleted": kept, "whenScaled": kept})
	c.read(n, path, known)
	x := &w.service.Spec
	x.Hostname, x.HostnameOrdinal, w.subdomain = w.name, true, governing
	x.NodeLoss = &v1.NodeLoss{Action: v1.Keep} // a task on a node that is down may still run, under the same name
	if policy != "Parallel" {
		w.service.Metadata.Annotate(v1.AnnotationOrderedReady, "true")
	}
}

// claimTemplate converts a volumeClaimTemplate.
func (c *converter) claimTemplate(w *workload, n *yaml.Node, path string) {
	name := text(manifest.Child(n, "metadata"), "name")
	d := document{origin{w.namespace, "PersistentVolumeClaim", name + "-" + w.name}, w.file, n}
	v := meta.New[v1.Volume](qualify(d.namespace, d.name))
	v.Spec.PerSlot = true
	c.read(n, path, fields{
		"apiVersion": descriptive, "kind": descriptive, "status": descriptive, "metadata": c.metadata(&v.Metadata.Labels), "spec": c.claim(v),
	})
	w.volumes[name] = &volume{Mount: v1.Mount{Volume: v.Metadata.Name}}
	c.add(d, v)
}
