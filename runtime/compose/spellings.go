package compose

import (
	"cmp"
	"regexp"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// respell rewrites what Docker accepts, and a Service says in another way. It leaves valid values as they are, since
// a change would replace running tasks.
func (c *serviceConverter) respell() {
	x := c.spec
	if x.ShmSize > 0 {
		x.ShmSize = max(x.ShmSize, v1.MinTmpfs) // the kernel rounds up to a page, too
	}
	for _, m := range x.Mounts {
		if m.Tmpfs != nil && m.Tmpfs.Size > 0 {
			m.Tmpfs.Size = max(m.Tmpfs.Size, v1.MinTmpfs)
		}
	}
	if x.Privileged {
		c.warnIgnored(at("services", c.in.Name), []ignored{
			{"cap_drop", len(x.Capabilities.Drop) > 0, "privileged grants all capabilities, as in Docker"},
		})
		x.Capabilities = v1.Capabilities{}
	}
	if x.Mode == v1.Global {
		x.Placement.Spread, x.Placement.MaxPerNode = nil, 0 // one task on each node satisfies both
		c.warnOfGlobalReplicas()
	}
	for i, text := range x.Placement.Constraints {
		x.Placement.Constraints[i] = caseless.ReplaceAllStringFunc(text, strings.ToLower)
	}
	if strings.HasPrefix(x.User, ":") {
		c.warnMinor(at("services", c.in.Name, "user"), "names no user, so the task runs as root, as in Docker")
		x.User = "0" + x.User
	}
	x.User = strings.TrimSuffix(x.User, ":")
	if r := x.Readiness; r != nil && r.Interval != nil && *r.Interval > 0 && *r.Interval < v1.MinCheckInterval {
		c.warnMinor(at("services", c.in.Name, "healthcheck", "interval"), "is raised to %s", v1.MinCheckInterval)
		*r.Interval = v1.MinCheckInterval
	}
}

// warnOfGlobalReplicas warns of what Swarm refuses.
func (c *serviceConverter) warnOfGlobalReplicas() {
	key := at("services", c.in.Name, "deploy", "replicas")
	if c.in.Scale != nil {
		key = at("services", c.in.Name, "scale")
	}
	if n := c.in.GetScale(); n != 1 {
		c.warn(key, "is ignored: a global service runs one task on every node; remove deploy.mode to run %d", n)
	}
}

// caseless matches the part of a constraint that Swarm reads in any case, and a Service only in lower case.
var caseless = regexp.MustCompile(`(?i)^\s*node\.((role|platform\.arch)\s*[=!]=.*|hostname|platform\.os|labels)`)

// architectures are the other names that Docker knows in platform.
var architectures = map[string]string{"x86-64": "amd64", "armhf": "arm", "armel": "arm", "i386": "386"}

func architecture(name string) string {
	name = strings.ToLower(name)
	return cmp.Or(architectures[name], name)
}

// sysctlName returns a name like net/ipv4/ip_forward with dots.
func sysctlName(name string) string {
	if strings.Contains(name, ".") { // beside slashes, a dot is part of the name of an interface
		return name
	}
	return strings.ReplaceAll(name, "/", ".")
}

// nonZero returns nil for a zero, with which Docker asks for its default.
func nonZero[T ~int64](n *T) *T {
	if n != nil && *n == 0 {
		return nil
	}
	return n
}
