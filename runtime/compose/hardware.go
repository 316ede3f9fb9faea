package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// The range to which the kernel clamps CPU shares.
const minCPUShares, maxCPUShares = 2, 1 << 18

// The shares of a container, and of a task, that sets none.
const dockerCPUShares, taskCPUShares = 1024, 10

// defaultCPUPeriod is the kernel's, in microseconds.
const defaultCPUPeriod = 100_000

// cpuQuota converts cpu_quota and cpu_period to the share of time that they allow.
func (c *serviceConverter) cpuQuota() {
	limit := &c.spec.Resources.Limits.CPU
	switch {
	case c.in.CPUQuota <= 0:
	case *limit > 0:
		c.refuse(at("services", c.in.Name, "cpu_quota"), "conflicts with cpus, as in Docker; keep one")
	default:
		*limit = max(cores(float32(c.in.CPUQuota)/float32(cmp.Or(c.in.CPUPeriod, defaultCPUPeriod))), v1.MinCPU)
	}
}

// diskLimit converts storage_opt.
func (c *serviceConverter) diskLimit() {
	for _, name := range meta.SortedKeys(c.in.StorageOpt) {
		size, err := units.RAMInBytes(c.in.StorageOpt[name])
		if err != nil || !strings.EqualFold(name, "size") {
			c.refuse(at("services", c.in.Name, "storage_opt", name), "the only option here is a size, like size: 10G")
			return
		}
		c.spec.Resources.Limits.Disk = meta.Bytes(size)
	}
}

// processors converts cpu_quota, cpuset and cpu_shares.
func (c *serviceConverter) processors() {
	c.cpuQuota()
	if c.in.CPUSet != "" {
		c.setIfValid(at("cpuset"), func(x *v1.ServiceSpec) { x.Resources.CPUSet = c.in.CPUSet })
	}
	if c.in.CPUShares == 0 {
		return
	}
	// Shares only count in proportion to those of other tasks, also of other projects.
	unit := c.cpuSharesUnit()
	shares := (min(c.in.CPUShares, maxCPUShares)*taskCPUShares + unit/2) / unit
	if shares < minCPUShares || unit != dockerCPUShares {
		shares = max(shares, minCPUShares)
		c.warnMinor(at("services", c.in.Name, "cpu_shares"), "counts as %d, since 200 is the least here; use larger numbers", shares*100)
	}
	c.setIfValid(at("cpu_shares"), func(x *v1.ServiceSpec) { x.Resources.CPUShares = shares })
}

// cpuSharesUnit returns the cpu_shares that get the usual weight of a task. A project whose numbers are too small to
// differ is scaled up, but not so far that it outweighs other projects.
func (c *converter) cpuSharesUnit() int64 {
	var all []int64
	for _, s := range c.project.Services {
		all = append(all, min(cmp.Or(s.CPUShares, dockerCPUShares), dockerCPUShares))
	}
	fitsSmallest := max(slices.Min(all), 1) * taskCPUShares / minCPUShares
	return min(max(fitsSmallest, slices.Max(all)), dockerCPUShares)
}

// deviceAccess converts the paths of devices, and device_cgroup_rules.
func (c *serviceConverter) deviceAccess() {
	paths := make([]string, len(c.in.Devices))
	for i, d := range c.in.Devices {
		if d.Target != d.Source {
			paths[i] = d.Target
		}
		isRestricted := d.Permissions != "" && !(strings.Contains(d.Permissions, "r") && strings.Contains(d.Permissions, "w"))
		if isRestricted && !c.in.Privileged { // which lifts that in Docker, too
			c.refuse(at("services", c.in.Name, "devices", d.Source, "permissions"),
				"cannot be enforced here: a task may read and write its devices; if that is right, write rw")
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
