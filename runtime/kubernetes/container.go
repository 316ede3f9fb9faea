package kubernetes

import (
	"time"

	"go.yaml.in/yaml/v3"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// container converts a container of a pod. The first one becomes the task itself, which has more fields than the others.
func (c *converter) container(w *workload, n *yaml.Node, path string, first bool) v1.Container {
	var out v1.Container
	var policy v1.PullPolicy
	x := &w.service.Spec
	if ports := manifest.Child(n, "ports"); ports != nil { // probes refer to them by name
		c.each(func(_ int, n *yaml.Node, path string) {
			name, port := "", 0
			c.read(n, path, fields{"name": into(c, &name), "containerPort": into(c, &port), "protocol": nil})
			w.ports[name] = port
		})(ports, path+".ports")
	}
	known := fields{"name": into(c, &out.Name), "image": into(c, &out.Image), "command": into(c, &out.Command), "args": into(c, &out.Args), "workingDir": into(c, &out.WorkingDir),
		"tty": into(c, &out.TTY), "ports": nil, "imagePullPolicy": into(c, &policy), "terminationMessagePath": nil, "terminationMessagePolicy": nil,
		"env":          c.each(func(_ int, n *yaml.Node, path string) { out.Env = append(out.Env, c.env(n, path)) }),
		"envFrom":      c.each(func(_ int, n *yaml.Node, path string) { out.Env = append(out.Env, c.envFrom(n, path)...) }),
		"volumeMounts": c.each(func(_ int, n *yaml.Node, path string) { out.Mounts = append(out.Mounts, c.mount(w, n, path)) }),
		"resources": func(n *yaml.Node, path string) {
			requests := &v1.ResourceList{}
			if first {
				requests = &x.Resources.Reservations
			}
			c.read(n, path, fields{"limits": func(n *yaml.Node, path string) {
				c.read(n, path, fields{"cpu": quantity(c, &out.Limits.CPU), "memory": quantity(c, &out.Limits.Memory), "ephemeral-storage": quantity(c, &out.Limits.Disk)})
			}, "requests": func(n *yaml.Node, path string) {
				c.read(n, path, fields{"cpu": quantity(c, &requests.CPU), "memory": quantity(c, &requests.Memory), "ephemeral-storage": nil})
			}})
		},
		"securityContext": func(n *yaml.Node, path string) { c.security(w, &out, n, path, first) },
	}
	if first {
		known["stdin"] = into(c, &x.Stdin)
		known["readinessProbe"], known["livenessProbe"], known["startupProbe"] = c.probe(w, &x.Readiness), c.probe(w, &x.Liveness), c.probe(w, &x.Startup)
		known["lifecycle"] = func(n *yaml.Node, path string) {
			c.read(n, path, fields{"preStop": func(n *yaml.Node, path string) {
				x.PreStop = &v1.PreStop{Exec: &v1.ExecCheck{}}
				c.read(n, path, fields{"exec": func(n *yaml.Node, path string) { c.read(n, path, fields{"command": into(c, &x.PreStop.Exec.Command)}) }})
			}})
		}
	}
	c.read(n, path, known)
	name := out.Name
	if first {
		name = ""
	}
	switch policy {
	case "", v1.PullAlways: // the default here: as in Kubernetes, applying the same manifest again pulls nothing
	case v1.PullIfNotPresent, v1.PullNever:
		w.service.Metadata.Annotate(v1.PullPolicyKey(name), string(policy))
	default:
		c.refuse(n, path+".imagePullPolicy", "%q is not allowed; use one of Always, IfNotPresent, Never", policy)
	}
	return out
}

func (c *converter) security(w *workload, out *v1.Container, n *yaml.Node, path string, first bool) {
	var user, group *int64
	known := fields{"runAsUser": into(c, &user), "runAsGroup": into(c, &group), "runAsNonRoot": nil, "seccompProfile": nil,
		"readOnlyRootFilesystem": into(c, &out.ReadOnlyRootFilesystem), "capabilities": func(n *yaml.Node, path string) {
			c.read(n, path, fields{"add": into(c, &out.Capabilities.Add), "drop": into(c, &out.Capabilities.Drop)})
		}}
	if first {
		known["privileged"], known["allowPrivilegeEscalation"] = into(c, &w.service.Spec.Privileged), into(c, &w.service.Spec.AllowPrivilegeEscalation)
	}
	c.read(n, path, known)
	out.User = userOf(user, group)
}

func (c *converter) mount(w *workload, n *yaml.Node, path string) v1.Mount {
	name, at, key, only := "", "", "", false
	c.read(n, path, fields{"name": into(c, &name), "mountPath": into(c, &at), "subPath": into(c, &key), "readOnly": into(c, &only)})
	m, ok := w.volumes[name]
	if !ok {
		c.refuse(n, path+".name", "there is no volume %s", name)
	}
	if m.Path = at; m.Tmpfs != nil {
		w.empty[name]++
	}
	if m.Config == "" && m.Secret == "" {
		if m.ReadOnly = m.ReadOnly || only; key != "" {
			c.refuse(n, path+".subPath", "volumes are mounted as a whole; make one for %s", key)
		}
	} else {
		m.Key = key
	}
	return m
}

func (c *converter) env(n *yaml.Node, path string) (v v1.EnvVar) {
	reference := func(name, key *string) func(*yaml.Node, string) {
		return func(n *yaml.Node, path string) {
			c.read(n, path, fields{"name": into(c, name), "key": into(c, key), "optional": nil})
		}
	}
	config, key := "", ""
	c.read(n, path, fields{"name": into(c, &v.Name), "value": into(c, &v.Value), "valueFrom": func(n *yaml.Node, path string) {
		c.read(n, path, fields{"secretKeyRef": reference(&v.Secret, &v.Key), "configMapKeyRef": reference(&config, &key)})
	}})
	if config == "" {
		return v
	}
	if o := c.configs[config]; o != nil {
		v.Value = o.Spec.Data[key]
	} else {
		c.refuse(n, path+".valueFrom", "the ConfigMap %s is not in these files, where its value is taken from", config)
	}
	return v
}

// envFrom converts all keys of a ConfigMap or Secret in the files to variables.
func (c *converter) envFrom(n *yaml.Node, path string) (all v1.Env) {
	config, secret, prefix := "", "", ""
	name := func(to *string) func(*yaml.Node, string) {
		return func(n *yaml.Node, path string) { c.read(n, path, fields{"name": into(c, to), "optional": nil}) }
	}
	c.read(n, path, fields{"configMapRef": name(&config), "secretRef": name(&secret), "prefix": into(c, &prefix)})
	if c.configs[config] == nil && c.secrets[secret] == nil {
		c.refuse(n, path, "what it names is not in these files, where the names of the variables are taken from")
		return nil
	}
	if o := c.configs[config]; o != nil {
		for _, key := range meta.SortedKeys(o.Spec.Data) {
			all = append(all, v1.EnvVar{Name: prefix + key, Value: o.Spec.Data[key]})
		}
		return all
	}
	o := c.secrets[secret]
	for _, keys := range [][]string{meta.SortedKeys(o.Spec.StringData.Values), meta.SortedKeys(o.Spec.Data.Values)} {
		for _, key := range keys {
			all = append(all, v1.EnvVar{Name: prefix + key, Secret: secret, Key: key})
		}
	}
	return all
}

// probe converts a probe, with the default times of Kubernetes.
func (c *converter) probe(w *workload, to **v1.Readiness) func(*yaml.Node, string) {
	return func(n *yaml.Node, path string) {
		interval, timeout := meta.Duration(10*time.Second), meta.Duration(time.Second)
		r := &v1.Readiness{Interval: &interval, Timeout: &timeout}
		port := func(to *int) func(*yaml.Node, string) {
			return func(n *yaml.Node, path string) { *to = c.port(w, n, path) }
		}
		c.read(n, path, fields{"successThreshold": nil, "initialDelaySeconds": seconds(c, &r.StartPeriod), "periodSeconds": seconds(c, &r.Interval),
			"timeoutSeconds": seconds(c, &r.Timeout), "failureThreshold": into(c, &r.Retries),
			"httpGet": func(n *yaml.Node, path string) {
				r.HTTP = &v1.HTTPCheck{}
				known := fields{"path": into(c, &r.HTTP.Path), "port": port(&r.HTTP.Port)}
				if text(n, "scheme") != "HTTPS" {
					known["scheme"] = nil
				}
				c.read(n, path, known)
			},
			"tcpSocket": func(n *yaml.Node, path string) {
				r.TCP = &v1.TCPCheck{}
				c.read(n, path, fields{"port": port(&r.TCP.Port)})
			},
			"grpc": func(n *yaml.Node, path string) {
				r.GRPC = &v1.GRPCCheck{}
				c.read(n, path, fields{"port": port(&r.GRPC.Port), "service": into(c, &r.GRPC.Service)})
			},
			"exec": func(n *yaml.Node, path string) {
				r.Exec = &v1.ExecCheck{}
				c.read(n, path, fields{"command": into(c, &r.Exec.Command)})
			}})
		if to == &w.service.Spec.Startup && r.StartPeriod == nil { // it allows so many failures
			whole := *r.Interval * meta.Duration(max(r.Retries, 3))
			r.StartPeriod, r.Retries = &whole, 0
		}
		*to = r
	}
}
