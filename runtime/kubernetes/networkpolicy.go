package kubernetes

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// The kind is not in apiVersions, because Calico's kind of the same name has to remain a custom resource.
const (
	policyKind    = "NetworkPolicy"
	policyVersion = "networking.k8s.io/v1"
)

// networkPolicy is a NetworkPolicy. It becomes no object, but a part of those that it selects.
type networkPolicy struct {
	document
	selector  labelSelector
	in, out   direction
	allow     []v1.Destination // outside the cluster
	allowsAll bool             // of those
	isUsed    bool             // it selects a workload
	isNetwork bool             // see annotationAsNetwork
	isRefused bool
}

// Kubernetes adds these labels to pods. The values of generatedLabels are not known from the files.
var (
	jobNameLabels   = []string{"job-name", "batch.kubernetes.io/job-name"}
	generatedLabels = []string{"statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index", "pod-template-hash",
		"controller-revision-hash", "controller-uid", "batch.kubernetes.io/controller-uid"}
)

func (c *converter) networkPolicy(d document) {
	if written := text(d.node, "apiVersion"); written != policyVersion && written != "extensions/v1beta1" {
		c.refuse(d.node, "apiVersion", "%q has no %s; did you mean '%s'?", written, d.kind, policyVersion)
		return
	}
	p, spec := &networkPolicy{document: d}, manifest.Child(d.node, "spec")
	c.top(new(map[string]string), fields{"metadata": c.policyMetadata(p), "spec": c.exactly(fields{
		"podSelector": c.labelSelector(&p.selector), "policyTypes": readAfter, "ingress": readAfter, "egress": readAfter,
	})})
	p.in.isLimited, p.out.isLimited = c.policyTypes(spec)
	c.checkLabels(p.selector, spec, "spec.podSelector")
	rules := func(name, kind string, of *direction, read func(p *networkPolicy, n *yaml.Node, path string)) {
		readFirst(spec, "spec", name, func(n *yaml.Node, path string) {
			if of.isLimited {
				c.each(func(_ int, n *yaml.Node, path string) { read(p, n, path) })(n, path)
			} else {
				c.warn(n, path, "has no effect, as in Kubernetes, since policyTypes lacks %s", kind)
			}
		})
	}
	rules("ingress", "Ingress", &p.in, c.ingressRule)
	rules("egress", "Egress", &p.out, c.egressRule)
	c.policies[d.namespace] = append(c.policies[d.namespace], p)
}

func (c *converter) policyMetadata(p *networkPolicy) handler {
	ours := fields{annotationAsNetwork: func(n *yaml.Node, path string) {
		if p.isNetwork = n.Value == "true"; !p.isNetwork && n.Value != "false" {
			c.refuse(n, path, "is neither true nor false")
		}
	}}
	known := c.metadataFields(new(map[string]string))
	known["annotations"] = func(n *yaml.Node, path string) {
		readFirst(n, path, annotationAsNetwork, ours[annotationAsNetwork])
		c.otherAnnotations(n, path, ours)
	}
	return c.nested(known)
}

// checkLabels refuses a selector that needs a label whose value is not known from the files.
func (c *converter) checkLabels(s labelSelector, n *yaml.Node, path string) {
	for _, r := range s {
		if slices.Contains(generatedLabels, r.Key) {
			c.refuse(n, path, "tasks have no label %s; select by a label of the pod template", r.Key)
		}
	}
}

// policyTypes returns the directions that a policy limits. By default these are ingress, and egress if it has such rules.
func (c *converter) policyTypes(spec *yaml.Node) (ingress, egress bool) {
	readFirst(spec, "spec", "policyTypes", c.each(func(_ int, n *yaml.Node, path string) {
		switch n.Value {
		case "Ingress":
			ingress = true
		case "Egress":
			egress = true
		default:
			c.refuse(n, path, "%q is not allowed; use one of Ingress, Egress", n.Value)
		}
	}))
	if ingress || egress {
		return ingress, egress
	}
	rules := manifest.Child(spec, "egress")
	return true, rules != nil && !oneOf()(rules)
}

// policiesOf returns the policies that select the pods of a workload.
func (c *converter) policiesOf(w *workload) (selecting []*networkPolicy) {
	labels := w.labelsOfPods()
	for _, p := range c.policies[w.namespace] {
		if p.selector.matches(labels) {
			selecting, p.isUsed = append(selecting, p), true
		}
	}
	return selecting
}

// egressOf returns what the policies allow the pods of a workload outside the cluster, or nil if they set no limit.
func (c *converter) egressOf(w *workload) *v1.Egress {
	selecting := slices.DeleteFunc(c.policiesOf(w), func(p *networkPolicy) bool { return !p.out.isLimited })
	allowsAll := slices.ContainsFunc(selecting, func(p *networkPolicy) bool { return p.allowsAll })
	if len(selecting) == 0 || allowsAll || w.service.Spec.HostNetwork {
		return nil
	}
	e := &v1.Egress{}
	for _, p := range selecting {
		for _, d := range p.allow {
			e.Allow = addDestination(e.Allow, d)
		}
	}
	return meta.CloneOf(e)
}

// labelsOfPods returns the labels of the template, and those that Kubernetes adds to the pods of a job.
func (w *workload) labelsOfPods() map[string]string {
	if groups[w.kind] != "batch" {
		return w.labels
	}
	job, labels := w.name, map[string]string{}
	if w.kind == "CronJob" { // the names of its jobs end in a time
		job += "-0"
	}
	for _, key := range jobNameLabels {
		labels[key] = job
	}
	maps.Copy(labels, w.labels)
	return labels
}

// refuseUnusedPolicies refuses those that may be meant for the workloads of other files.
func (c *converter) refuseUnusedPolicies() {
	for _, namespace := range meta.SortedKeys(c.policies) {
		for _, p := range c.policies[namespace] {
			if c.at = p.document; !p.isUsed {
				c.refuse(p.node, "spec.podSelector", "selects no workload of the namespace %s in these files, and policies are "+
					"not stored; apply it together with its workloads, or remove it", namespace)
			}
		}
	}
}

// refusePluginPolicy refuses a custom resource that is the policy of a network plugin, like CiliumNetworkPolicy.
func (c *converter) refusePluginPolicy(d document) {
	if strings.HasSuffix(d.kind, policyKind) {
		c.refuse(d.node, "kind", "would not be enforced; write a NetworkPolicy of %s, or remove it", policyVersion)
	}
}
