package kubernetes

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// port returns a handler that decodes a number, or the name of a port of the workload.
func (c *converter) port(w *workload, to *int) handler {
	return func(n *yaml.Node, path string) {
		var err error
		if *to, err = strconv.Atoi(canonical(n)); err == nil {
			return
		}
		if *to = w.ports[n.Value]; *to == 0 || n.Value == "" {
			c.refuse(n, path, "there is no port %s", n.Value)
		}
	}
}

// endless stands for longer times, which would overflow.
const endless = meta.Duration(100 * 365 * 24 * time.Hour)

// probe converts a probe of a container, with the default times of Kubernetes.
func (c *converter) probe(w *workload, container *yaml.Node, to **v1.Readiness) handler {
	return func(n *yaml.Node, path string) {
		r := &v1.Readiness{Interval: new(meta.Duration(10 * time.Second)), Timeout: new(meta.Duration(time.Second))}
		c.read(n, path, fields{
			"initialDelaySeconds": seconds(c, &r.StartPeriod), "periodSeconds": seconds(c, &r.Interval), "timeoutSeconds": seconds(c, &r.Timeout),
			"failureThreshold": into(c, &r.Retries), "successThreshold": c.ignored("one success is enough", "1"),
			"httpGet": func(n *yaml.Node, path string) { r.HTTP = c.httpGet(w, n, path) },
			"tcpSocket": func(n *yaml.Node, path string) {
				r.TCP = &v1.TCPCheck{}
				c.read(n, path, fields{"port": c.port(w, &r.TCP.Port)})
			},
			"grpc": func(n *yaml.Node, path string) {
				r.GRPC = &v1.GRPCCheck{}
				c.read(n, path, fields{"port": c.port(w, &r.GRPC.Port), "service": into(c, &r.GRPC.Service)})
			},
			"exec": func(n *yaml.Node, path string) {
				r.Exec = &v1.ExecCheck{}
				c.read(n, path, fields{"command": c.words(&r.Exec.Command)})
				c.expandProbe(r.Exec.Command, container, n, path+".command")
			}})
		if to == &w.service.Spec.Startup { // it allows so many failures after the delay
			failures := min(meta.Duration(max(r.Retries, 3)), endless / *r.Interval)
			whole := *cmp.Or(r.StartPeriod, new(meta.Duration)) + *r.Interval*failures
			r.StartPeriod, r.Retries = &whole, 0
		}
		*to = r
	}
}

// ignoredProbes returns the probes of a sidecar, which has no checks of its own here.
func (c *converter) ignoredProbes() fields {
	return fields{
		"readinessProbe": c.ignored("a task has one readiness check, and gets connections without waiting for this one"),
		"livenessProbe":  c.ignored("only the first container is restarted when it hangs"),
		"startupProbe":   c.ignored("nothing waits for this container to finish starting"),
	}
}

// laterProbes returns the probes of a container after the first. Containers share their network, so its readiness
// probe can be that of a task that has none yet. A liveness probe would restart the wrong container.
func (c *converter) laterProbes(w *workload, container *yaml.Node) fields {
	known := c.ignoredProbes()
	runsCommand := manifest.Child(manifest.Child(container, "readinessProbe"), "exec") != nil
	if x := &w.service.Spec; x.Readiness == nil && !runsCommand {
		known["readinessProbe"] = c.unless(isEmpty, c.probe(w, container, &x.Readiness))
	}
	return known
}

func (c *converter) httpGet(w *workload, n *yaml.Node, path string) *v1.HTTPCheck {
	check, scheme, headers := &v1.HTTPCheck{}, "", v1.HTTPHeaders{}
	c.read(n, path, fields{"path": into(c, &check.Path), "port": c.port(w, &check.Port), "scheme": choice(c, &scheme, "HTTP", "HTTPS"),
		"httpHeaders": c.each(func(_ int, n *yaml.Node, path string) {
			var name, value string
			c.read(n, path, fields{"name": into(c, &name), "value": into(c, &value)})
			name = http.CanonicalHeaderKey(name)
			if _, twice := headers[name]; twice {
				c.refuse(n, path, "%s is given twice; write its values as one", name)
			}
			headers[name], check.Headers = value, &headers
		})})
	if check.TLS = scheme == "HTTPS"; check.Path != "" && !strings.HasPrefix(check.Path, "/") {
		check.Path = "/" + check.Path
	}
	check.Path = strings.ReplaceAll(check.Path, " ", "%20")
	return check
}

// expandProbe replaces the references in the command of a probe. For those, Kubernetes only looks at the values as they are written.
func (c *converter) expandProbe(command []string, container, n *yaml.Node, path string) {
	written := map[string]*yaml.Node{}
	if env := manifest.Child(container, "env"); env != nil {
		for _, v := range env.Content {
			written[text(v, "name")] = v
		}
	}
	size := 0
	for i, word := range command {
		command[i] = v1.ExpandEnv(word, func(name string) (string, bool) {
			v, known := written[name]
			if !c.spend(variableCost+len(text(v, "value")), n, path) {
				return "", false
			}
			if manifest.Child(v, "valueFrom") != nil {
				c.warn(n, path, "$(%s) is empty in a probe, as in Kubernetes; have a shell replace it: sh -c '... \"$%s\"'", name, name)
			}
			known = known && size <= v1.MaxCheckCommand // beyond that it is refused anyway
			size += len(text(v, "value"))
			return text(v, "value"), known
		})
	}
}
