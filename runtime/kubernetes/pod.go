package kubernetes

import (
	"cmp"
	"maps"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func (c *converter) pod(w *workload, n *yaml.Node, path string) {
	x := &w.service.Spec
	w.account = cmp.Or(text(n, "serviceAccountName"), text(n, "serviceAccount"), "default")
	x.Priority = c.priorityOf(n, path)
	readFirst(n, path, "hostNetwork", into(c, &x.HostNetwork))
	readFirst(n, path, "securityContext", c.podSecurity(w))
	readFirst(n, path, "volumes", c.each(func(_ int, n *yaml.Node, path string) { c.volume(w, n, path) }))
	known := fields{"hostNetwork": readBefore, "securityContext": readBefore, "volumes": readBefore,
		"containers": c.each(func(i int, n *yaml.Node, path string) {
			if i == 0 {
				c.mainContainer(w, n, path)
			} else {
				x.Sidecars = append(x.Sidecars, c.container(w, n, path, c.laterProbes(w, n)))
			}
		}),
		"hostIPC":        into(c, &x.HostIPC),
		"hostPID":        into(c, &x.HostPID),
		"initContainers": c.initContainers(w),
		"restartPolicy":  into(c, &x.Restart.Policy),
		"terminationGracePeriodSeconds": func(n *yaml.Node, path string) {
			x.StopGracePeriod = new(meta.Duration)
			seconds(c, &x.StopGracePeriod)(n, path)
		},
		"imagePullSecrets": c.each(func(i int, n *yaml.Node, path string) {
			if i == 0 {
				c.read(n, path, fields{"name": c.reference(&x.ImageCredentials)})
			} else {
				c.warn(n, path, "has no effect here: only the first one is used")
			}
		}),
		"serviceAccountName": c.ignored(noRights, "default"), "serviceAccount": c.ignored(noRights, "default"),
		"automountServiceAccountToken": c.ignored(noRights, "false"),
		"enableServiceLinks":           c.ignored(noServiceLinks, "false"),
		"hostUsers":                    c.only("true"),
		"os":                           c.nested(fields{"name": c.only("linux")}),
	}
	maps.Copy(known, c.placement(w))
	maps.Copy(known, c.podNames(w, text(n, "dnsPolicy")))
	c.read(n, path, known)
	if w.namespace != defaultNamespace && len(x.DNS.Nameservers) == 0 {
		x.DNS.Searches = append([]string{w.namespace + ".warren", v1.SearchOwnNamespace}, x.DNS.Searches...)
	}
	keepCapabilities(&x.TaskTemplate)
}

// initContainers converts init containers. Those that keep running are sidecars, which start after all the others here.
func (c *converter) initContainers(w *workload) handler {
	x, sidecar := &w.service.Spec, ""
	return c.each(func(_ int, n *yaml.Node, path string) {
		more := c.ignoredProbes()
		more["restartPolicy"] = c.only("Always")
		one := c.container(w, n, path, more)
		switch {
		case text(n, "restartPolicy") == "Always":
			x.Sidecars, sidecar = append(x.Sidecars, one), one.Name
		case sidecar != "":
			c.refuse(n, path, "would run before the sidecar %s here; put it first if it does not need that", sidecar)
		default:
			x.InitContainers = append(x.InitContainers, one)
		}
	})
}

// nodeAttributes are what constraints call the well-known labels of nodes.
var nodeAttributes = map[string]string{
	"kubernetes.io/arch": "node.arch", "kubernetes.io/os": "node.platform.os", "kubernetes.io/hostname": "node.name",
	"beta.kubernetes.io/arch": "node.arch", "beta.kubernetes.io/os": "node.platform.os",
}

// placement returns the fields of a pod that say where it runs.
func (c *converter) placement(w *workload) fields {
	p := &w.service.Spec.Placement
	const spread = "the tasks of a service are spread over the nodes"
	preferences := c.nested(fields{"preferredDuringSchedulingIgnoredDuringExecution": c.ignored(spread)})
	return fields{
		"nodeSelector": func(n *yaml.Node, path string) {
			var selector map[string]string
			into(c, &selector)(n, path)
			for _, key := range meta.SortedKeys(selector) {
				p.Constraints = append(p.Constraints, cmp.Or(nodeAttributes[key], "node.labels."+key)+" == "+selector[key])
			}
		},
		"nodeName": c.unless(oneOf(), func(n *yaml.Node, _ string) { p.Constraints = append(p.Constraints, onNode+n.Value) }),
		"affinity": c.nested(fields{"nodeAffinity": preferences, "podAffinity": preferences, "podAntiAffinity": preferences}),
		"topologySpreadConstraints": c.each(func(_ int, n *yaml.Node, path string) {
			if text(n, "whenUnsatisfiable") == "ScheduleAnyway" {
				c.ignored(spread)(n, path)
			} else {
				c.refuse(n, path, "has no equivalent here, unless it has whenUnsatisfiable: ScheduleAnyway; see also: warrenctl help placement")
			}
		}),
		"tolerations":       c.ignored("nodes have no taints"),
		"schedulerName":     c.ignored("there is one scheduler", "default-scheduler"),
		"priorityClassName": readBefore,
		"priority":          readBefore,
		"preemptionPolicy":  c.unless(func(*yaml.Node) bool { return w.service.Spec.Priority == 0 }, c.preemptionPolicy),
	}
}

// podNames returns the fields of a pod that say what it is called, and how it resolves names.
func (c *converter) podNames(w *workload, dnsPolicy string) fields {
	x := &w.service.Spec
	dns := fields{"searches": into(c, &x.DNS.Searches), "options": c.each(func(_ int, n *yaml.Node, path string) {
		var name, value string
		c.read(n, path, fields{"name": into(c, &name), "value": into(c, &value)})
		x.DNS.Options = append(x.DNS.Options, strings.TrimSuffix(name+":"+value, ":"))
	})}
	if dnsPolicy == "None" {
		dns["nameservers"] = into(c, &x.DNS.Nameservers)
	}
	return fields{
		"hostname": into(c, &x.Hostname), "subdomain": into(c, &w.subdomain), "dnsConfig": c.nested(dns),
		"dnsPolicy": c.ignored("the names of services resolve, too", "ClusterFirst", "ClusterFirstWithHostNet", "None"),
		"hostAliases": c.each(func(_ int, n *yaml.Node, path string) {
			var address string
			var names []string
			c.read(n, path, fields{"ip": into(c, &address), "hostnames": into(c, &names)})
			for _, name := range names {
				x.ExtraHosts = append(x.ExtraHosts, name+":"+address)
			}
		}),
	}
}

// keepCapabilities keeps containers that say nothing about capabilities from losing those that the first one drops, as they would here.
func keepCapabilities(t *v1.TaskTemplate) {
	for _, list := range [][]v1.Container{t.InitContainers, t.Sidecars} {
		for i := range list {
			if own := &list[i].Capabilities; len(t.Capabilities.Drop) > 0 && len(own.Add)+len(own.Drop) == 0 {
				own.Add = []string{"CHOWN"} // one of the default ones
			}
		}
	}
}
