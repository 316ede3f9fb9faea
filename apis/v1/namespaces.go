package v1

import (
	"cmp"
	"strings"

	"warren.io/warren/apis/meta"
)

// NamespaceOwner returns the service whose network, IPC or PID namespace the tasks share, or "".
func (t *TaskTemplate) NamespaceOwner() string { return cmp.Or(t.NetworkOf, t.IPCOf, t.PIDOf) }

// ownerField returns the field that names the NamespaceOwner, or "".
func (t *TaskTemplate) ownerField() string {
	switch {
	case t.NetworkOf != "":
		return "networkOf"
	case t.IPCOf != "":
		return "ipcOf"
	case t.PIDOf != "":
		return "pidOf"
	}
	return ""
}

// checkIPCAndPID checks the fields that share these namespaces.
func (s *ServiceSpec) checkIPCAndPID(p *meta.Problems, at string) {
	check := func(at, owner, hostField string, onHost bool) {
		switch {
		case owner == "":
		case meta.CheckName(owner) != "":
			p.Add(at, "%s; it is the name of a service", meta.CheckName(owner))
		case onHost:
			p.Add(at, "is given along with %s; write one of them", hostField)
		case owner != s.NamespaceOwner():
			p.Add(at, "names another service than %s; a task can share the namespaces of only one", s.ownerField())
		case s.Mode == Global:
			p.Add(at, "cannot be used with mode Global; use %s in both services", hostField)
		}
	}
	check(at+".ipcOf", s.IPCOf, "hostIPC", s.HostIPC)
	check(at+".pidOf", s.PIDOf, "hostPID", s.HostPID)
	if !s.HostIPC && s.IPCOf == "" {
		return
	}
	if s.ShmSize != 0 {
		p.Add(at+".shmSize", "has no effect with hostIPC or ipcOf, where /dev/shm is shared; leave it out")
	}
	for _, name := range meta.SortedKeys(s.Sysctls) {
		if !strings.HasPrefix(name, "net.") {
			p.Add(at+".sysctls."+name, "would be set for all who share the IPC namespace; set it for its owner")
		}
	}
}
