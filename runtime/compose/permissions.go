package compose

import (
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// optionalField is a field that needs a permission of the cluster, and without which a service only gets less access.
type optionalField struct {
	name       string
	permission v1.Permission
	isSet      func(*v1.ServiceSpec) bool
	remove     func(*v1.ServiceSpec)
}

var optionalFields = []optionalField{
	{"hostIPC", v1.AllowPrivileged,
		func(x *v1.ServiceSpec) bool { return x.HostIPC }, func(x *v1.ServiceSpec) { x.HostIPC = false }},
	{"hostPID", v1.AllowPrivileged,
		func(x *v1.ServiceSpec) bool { return x.HostPID }, func(x *v1.ServiceSpec) { x.HostPID = false }},
	{"deviceCgroupRules", v1.AllowPrivileged,
		func(x *v1.ServiceSpec) bool { return len(x.DeviceCgroupRules) > 0 },
		func(x *v1.ServiceSpec) { x.DeviceCgroupRules = nil }},
	{"lan", v1.AllowHostNetwork,
		func(x *v1.ServiceSpec) bool { return len(x.LAN) > 0 }, func(x *v1.ServiceSpec) { x.LAN = nil }},
}

// Cluster is what LeaveOutForbidden asks about the cluster, and only for a service that has an optional field.
type Cluster interface {
	Allows(v1.Permission) bool
	// Service returns nil if there is none.
	Service(meta.Key) *v1.Service
}

// LeaveOutForbidden removes the optional fields that the cluster does not allow from a service of the project, and warns
// of each. A service that has one already keeps it, since withdrawing a permission replaces no task.
func (p *Project) LeaveOutForbidden(s *v1.Service, in Cluster) (warnings []manifest.Problem) {
	name, hadHostIPC := p.written[s.Metadata.Name], s.Spec.HostIPC
	for _, f := range optionalFields {
		if !f.isSet(&s.Spec) || in.Allows(f.permission) {
			continue
		}
		if stored := in.Service(s.Key()); stored != nil && f.isSet(&stored.Spec) {
			continue
		}
		f.remove(&s.Spec)
		w := manifest.Problem{Asks: manifest.Grant{Permission: f.permission, LeftOutOf: s.Key()}}
		w.File, w.Line = p.sources.find(at("services", name, keys[f.name]))
		w.Reason = fmt.Sprintf("%s of service %s is left out, since the cluster does not allow it; an administrator can: "+
			"warrenctl cluster set allow=%s; then apply again", f.name, s.Metadata.Name, f.permission)
		warnings = append(warnings, w)
	}
	if size := meta.Bytes(p.project.Services[name].ShmSize); hadHostIPC && !s.Spec.HostIPC && size > 0 {
		s.Spec.ShmSize = max(size, v1.MinTmpfs) // it has its own after all
	}
	return warnings
}
