package compose

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

const nodeHostname = "{{.Node.Hostname}}"

// namespaces converts ipc, pid and uts.
func (c *serviceConverter) namespaces() {
	if onHost, owner := c.namespaceOf("ipc", func(s *types.ServiceConfig) string { return s.Ipc }); onHost || owner != "" {
		c.setIfValid(at("ipc"), func(x *v1.ServiceSpec) {
			x.HostIPC, x.IPCOf = onHost, owner
			x.ShmSize = 0 // Docker ignores it, too
		})
	}
	if onHost, owner := c.namespaceOf("pid", func(s *types.ServiceConfig) string { return s.Pid }); onHost || owner != "" {
		c.setIfValid(at("pid"), func(x *v1.ServiceSpec) { x.HostPID, x.PIDOf = onHost, owner })
	}
	if c.spec.Hostname == "" && (c.spec.HostNetwork || c.in.Uts == "host") {
		c.setIfValid(at("hostname"), func(x *v1.ServiceSpec) { x.Hostname = nodeHostname })
	}
	if c.in.Uts != "" {
		c.warnMinor(at("services", c.in.Name, "uts"), "is not shared; with host, the task only starts with the name of its node")
	}
}

// namespaceOf returns whose namespace a key asks for. The service that it names may share that of another one.
func (c *serviceConverter) namespaceOf(key string, valueOf func(*types.ServiceConfig) string) (onHost bool, owner string) {
	value := valueOf(c.in)
	for range len(c.project.Services) { // the library refuses cycles
		name, isService := strings.CutPrefix(value, types.ServicePrefix)
		other, exists := c.project.Services[name]
		if !isService || !exists {
			break
		}
		owner, value = c.name(name), valueOf(&other)
	}
	if value == "host" {
		return true, ""
	}
	if owner == "" && isSet(value) {
		c.warn(at("services", c.in.Name, key), "is left out: write host, or service:NAME for a service of the project")
	}
	return false, owner
}
