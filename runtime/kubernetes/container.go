package kubernetes

import (
	"cmp"
	"maps"

	"go.yaml.in/yaml/v4"

	v1 "warren.io/warren/apis/v1"
)

// mainContainer converts the first container of a pod. It becomes the task itself, which has more fields than the others.
func (c *converter) mainContainer(w *workload, n *yaml.Node, path string) {
	x := &w.service.Spec
	one := c.convertContainer(w, n, path, &x.TaskTemplate, fields{
		"stdin":          into(c, &x.Stdin),
		"readinessProbe": c.probe(w, n, &x.Readiness), "livenessProbe": c.probe(w, n, &x.Liveness), "startupProbe": c.probe(w, n, &x.Startup),
		"lifecycle": c.nested(fields{"stopSignal": into(c, &x.StopSignal), "preStop": c.nested(fields{"exec": func(n *yaml.Node, path string) {
			x.PreStop = &v1.PreStop{Exec: &v1.ExecCheck{}}
			c.read(n, path, fields{"command": c.words(&x.PreStop.Exec.Command)})
		}})}),
	})
	x.Image, x.Command, x.Args, x.WorkingDir, x.TTY = one.Image, one.Command, one.Args, one.WorkingDir, one.TTY
	x.Env, x.EnvFrom, x.ExpandEnv = one.Env, one.EnvFrom, one.ExpandEnv
	x.User, x.RunAsGroup, x.RunAsNonRoot = one.User, one.RunAsGroup, one.RunAsNonRoot
	x.Resources.Limits, x.Mounts, x.ReadOnlyRootFilesystem = one.Limits, one.Mounts, one.ReadOnlyRootFilesystem
	if !x.Privileged { // which has all of them
		x.Capabilities = one.Capabilities
	}
}

// container converts any container of a pod but the first.
func (c *converter) container(w *workload, n *yaml.Node, path string, more fields) v1.Container {
	return c.convertContainer(w, n, path, nil, more)
}

// convertContainer converts what all containers have, and more fields. task is nil except for the first container.
func (c *converter) convertContainer(w *workload, n *yaml.Node, path string, task *v1.TaskTemplate, more fields) (out v1.Container) {
	var policy v1.PullPolicy
	var resources v1.Resources
	as := w.runAs
	readFirst(n, path, "ports", c.each(func(_ int, n *yaml.Node, path string) { c.containerPort(w, n, path) }))
	const noMessage = "the logs of a task that has ended are kept"
	known := fields{"ports": readBefore, "env": readAfter, "envFrom": readAfter,
		"name": into(c, &out.Name), "image": into(c, &out.Image), "command": c.words(&out.Command), "args": c.words(&out.Args),
		"workingDir": into(c, &out.WorkingDir), "tty": into(c, &out.TTY),
		"imagePullPolicy":          choice(c, &policy, "Always", "IfNotPresent", "Never"),
		"terminationMessagePath":   c.ignored(noMessage, "/dev/termination-log"),
		"terminationMessagePolicy": c.ignored(noMessage, "File"),
		"resizePolicy":             c.ignored("a change of resources replaces the tasks"),
		"volumeMounts":             c.each(func(_ int, n *yaml.Node, path string) { out.Mounts = append(out.Mounts, c.mount(w, n, path)...) }),
		"resources":                c.resources(&resources),
		"securityContext":          c.security(&out, &as, task),
	}
	maps.Copy(known, more)
	c.read(n, path, known)
	c.setUser(&out, as, n, path)
	c.environment(w, &out, resources, n, path)
	out.Limits = resources.Limits
	if out.Limits.CPU > 0 { // the kubelet, too, raises it to the smallest quota of the kernel
		out.Limits.CPU = max(out.Limits.CPU, v1.MinCPU)
	}
	out.Name = containerName(out.Name)
	name := out.Name
	if task != nil {
		name, task.Resources.Reservations = "", resources.Reservations
	} else if resources.Reservations != (v1.ResourceList{}) {
		c.warn(n, path+".resources.requests", "have no effect here: only those of the first container are reserved")
	}
	if out.Image == "" {
		c.refuse(n, path+".image", "is required")
	}
	if policy == v1.PullIfNotPresent || policy == v1.PullNever { // Always is the default: applying the same manifest again pulls nothing
		w.service.Metadata.Annotate(v1.PullPolicyKey(name), string(policy))
	}
	return out
}

func (c *converter) resources(to *v1.Resources) handler {
	limits, requests := &to.Limits, &to.Reservations
	return c.nested(fields{
		"limits": c.nested(fields{
			"cpu": quantity(c, &limits.CPU), "memory": quantity(c, &limits.Memory), "ephemeral-storage": quantity(c, &limits.Disk),
		}),
		"requests": c.nested(fields{
			"cpu": quantity(c, &requests.CPU), "memory": quantity(c, &requests.Memory), "ephemeral-storage": c.ignored("disk is not reserved"),
		}),
	})
}

func (c *converter) containerPort(w *workload, n *yaml.Node, path string) {
	name, p := "", v1.NodePort{Publish: v1.PublishHost}
	c.read(n, path, fields{"name": into(c, &name), "containerPort": into(c, &p.TargetPort), "protocol": choice(c, &p.Protocol, "TCP", "UDP"),
		"hostPort": into(c, &p.HostPort), "hostIP": c.unless(oneOf("0.0.0.0"), into(c, &p.HostIP))})
	w.ports[name], w.declared = p.TargetPort, append(w.declared, port{p.TargetPort, cmp.Or(p.Protocol, v1.TCP), name})
	if x := &w.service.Spec; p.HostPort != 0 && (!x.HostNetwork || p.HostPort != p.TargetPort) {
		x.NodePorts = append(x.NodePorts, p)
	}
}
