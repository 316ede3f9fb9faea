package compose

import (
	"cmp"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// The range to which the kernel clamps cpu_shares, and Docker's default.
const minCPUShares, maxCPUShares, defaultCPUShares = 2, 1 << 18, 1024

// processors converts cpuset and cpu_shares.
func (c *serviceConverter) processors() {
	if c.in.CPUSet != "" {
		c.setIfValid(at("cpuset"), func(x *v1.ServiceSpec) { x.Resources.CPUSet = c.in.CPUSet })
	}
	if !c.hasCPUShares {
		return
	}
	// Tasks weigh far less by default. Without Docker's default for the others, a lower weight would be a higher one.
	shares := min(max(cmp.Or(c.in.CPUShares, defaultCPUShares), minCPUShares), maxCPUShares)
	c.setIfValid(at("cpu_shares"), func(x *v1.ServiceSpec) { x.Resources.CPUShares = shares })
	if c.in.CPUShares != 0 {
		c.warn(at("services", c.in.Name, "cpu_shares"),
			"works as in Docker within the project; services outside it weigh 10, unless they set shares or reserve CPU")
	}
}

// deviceAccess converts the paths of devices, and device_cgroup_rules.
func (c *serviceConverter) deviceAccess() {
	paths := make([]string, len(c.in.Devices))
	for i, d := range c.in.Devices {
		if d.Target != d.Source {
			paths[i] = d.Target
		}
	}
	if strings.Join(paths, "") != "" {
		c.setIfValid(at("devices"), func(x *v1.ServiceSpec) {
			x.Devices = slices.Clone(x.Devices)
			for i, path := range paths { // GPUs come after these
				x.Devices[i].Path = path
			}
		})
	}
	if rules := c.in.DeviceCgroupRules; len(rules) > 0 && !c.in.Privileged {
		c.setIfValid(at("device_cgroup_rules"), func(x *v1.ServiceSpec) { x.DeviceCgroupRules = rules })
	}
}
