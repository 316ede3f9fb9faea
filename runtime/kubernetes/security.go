package kubernetes

import (
	"maps"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	v1 "warren.io/warren/apis/v1"
)

// runAs says as whom a container runs. It takes each value from its pod unless it has its own.
type runAs struct {
	user, group *int64
	nonRoot     bool
}

// sharedSecurity returns the fields that the securityContexts of pods and containers have in common.
func (c *converter) sharedSecurity(r *runAs) fields {
	id := func(to **int64) handler {
		return func(n *yaml.Node, path string) {
			*to = nil // or the value of the pod would be overwritten
			into(c, to)(n, path)
		}
	}
	profile := c.nested(fields{"type": func(n *yaml.Node, path string) {
		if n.Value == "Unconfined" {
			c.warn(n, path, "has no effect here: the default profile applies, unless the task is privileged")
		} else {
			c.only("RuntimeDefault")(n, path)
		}
	}})
	return fields{"runAsUser": id(&r.user), "runAsGroup": id(&r.group), "runAsNonRoot": into(c, &r.nonRoot),
		"seccompProfile": profile, "appArmorProfile": profile}
}

func (c *converter) podSecurity(w *workload) handler {
	x := &w.service.Spec
	known := c.sharedSecurity(&w.runAs)
	maps.Copy(known, fields{
		"fsGroup":                  into(c, &x.FSGroup),
		"fsGroupChangePolicy":      c.ignored("a volume is changed only if its top directory does not belong to the group", "OnRootMismatch"),
		"supplementalGroupsPolicy": c.only("Merge"),
		"supplementalGroups": c.each(func(_ int, n *yaml.Node, path string) {
			var id uint32
			into(c, &id)(n, path)
			x.SupplementalGroups = append(x.SupplementalGroups, v1.Group(strconv.FormatUint(uint64(id), 10)))
		}),
		"sysctls": c.each(func(_ int, n *yaml.Node, path string) {
			var name, value string
			if c.read(n, path, fields{"name": into(c, &name), "value": into(c, &value)}); x.Sysctls == nil {
				x.Sysctls = v1.Sysctls{}
			}
			if !strings.Contains(name, ".") { // it may be written as a path
				name = strings.ReplaceAll(name, "/", ".")
			}
			x.Sysctls[name] = v1.Sysctl(value)
		}),
	})
	return c.nested(known)
}

// security converts the securityContext of a container. Only the first one, for which task is not nil, can have privileges.
func (c *converter) security(out *v1.Container, r *runAs, task *v1.TaskTemplate) handler {
	known := c.sharedSecurity(r)
	maps.Copy(known, fields{
		"readOnlyRootFilesystem": into(c, &out.ReadOnlyRootFilesystem),
		"capabilities":           c.capabilities(&out.Capabilities),
		"procMount":              c.only("Default"),
		"privileged":             c.only("false"), "allowPrivilegeEscalation": c.only("false"),
	})
	if task != nil {
		known["privileged"], known["allowPrivilegeEscalation"] = into(c, &task.Privileged), into(c, &task.AllowPrivilegeEscalation)
	}
	return c.nested(known)
}

// capabilities converts capabilities, whose case does not matter to the runtimes of Kubernetes.
func (c *converter) capabilities(to *v1.Capabilities) handler {
	list := func(names *[]string) handler {
		return func(n *yaml.Node, path string) {
			into(c, names)(n, path)
			for i, name := range *names {
				(*names)[i] = strings.ToUpper(name)
			}
		}
	}
	return c.nested(fields{"add": list(&to.Add), "drop": list(&to.Drop)})
}

// setUser says as whom a container runs. What is left to its image is checked on the node.
func (c *converter) setUser(out *v1.Container, r runAs, n *yaml.Node, path string) {
	if r.user == nil {
		out.RunAsGroup, out.RunAsNonRoot = r.group, r.nonRoot
		return
	}
	if *r.user == 0 && r.nonRoot {
		c.refuse(n, path, "has runAsUser 0, which runAsNonRoot forbids")
	}
	if out.User = strconv.FormatInt(*r.user, 10); r.group != nil {
		out.User += ":" + strconv.FormatInt(*r.group, 10)
	}
}
