package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
)

// ignored is a key without effect, and without which the programs work. Unlike those in minorWarnings, it depends on its
// value or on other keys whether that is worth a word.
type ignored struct {
	key     string // with dots, below some path
	matters bool
	why     string
}

func (c *converter) warnIgnored(here []string, all []ignored) {
	for _, x := range all {
		if x.matters {
			c.warnMinor(slices.Concat(here, strings.Split(x.key, ".")), "is left out: %s", x.why)
		}
	}
}

func isFalse(b *bool) bool { return b != nil && !*b }

// ignoredKeys reports what the conversion of a service has not used.
func (c *serviceConverter) ignoredKeys() {
	s, here := c.in, at("services", c.in.Name)
	health := cmp.Or(s.HealthCheck, &types.HealthCheckConfig{})
	c.warnIgnored(here, []ignored{
		{"attach", isFalse(s.Attach), "compose up shows the logs of all services"},
		{"ports", len(s.Ports) > 0 && c.spec.HostNetwork, "the task listens in the network of its node, as in Docker"},
		{"network_mode", s.NetworkMode == "bridge" || s.NetworkMode == "default", "the service joins the network of its project"},
		{"develop", s.Develop != nil, "nothing watches files here"},
		{"pull_refresh_after", s.PullRefreshAfter != "", "tags are not pulled on a schedule: warrenctl help images"},
		{"healthcheck.start_interval", health.StartInterval != nil, "a task that is not ready yet is checked often anyway"},
	})
	c.unknownValues()
	for _, m := range s.Volumes {
		c.ignoredMountKeys(m)
	}
	for _, name := range meta.SortedKeys(s.Networks) {
		c.ignoredNetworkKeys(name)
	}
}

// unknownValues reports what the schema lets pass, and means nothing.
func (c *serviceConverter) unknownValues() {
	check := func(key, value, known string) {
		if value != "" && !slices.Contains(strings.Split(known, ", "), value) {
			c.warn(slices.Concat(at("services", c.in.Name), strings.Split(key, ".")), "is left out: %q is not one of %s", value, known)
		}
	}
	for _, p := range c.in.Ports {
		check(fmt.Sprint("ports.", p.Target, ".mode"), p.Mode, "ingress, host")
	}
	d := cmp.Or(c.in.Deploy, &types.DeployConfig{})
	check("deploy.mode", d.Mode, "replicated, global, replicated-job, global-job")
	check("deploy.endpoint_mode", d.EndpointMode, "vip, dnsrr")
	if u := d.UpdateConfig; u != nil {
		check("deploy.update_config.failure_action", u.FailureAction, "continue, pause, rollback")
	}
	if r := d.RestartPolicy; r != nil {
		check("deploy.restart_policy.condition", r.Condition, "none, no, on-failure, any, always, unless-stopped")
	}
}

func (c *serviceConverter) ignoredMountKeys(m types.ServiceVolumeConfig) {
	bind := cmp.Or(m.Bind, &types.ServiceVolumeBind{CreateHostPath: true})
	here, isShared := at("services", c.in.Name, "volumes", m.Target), strings.HasSuffix(bind.Propagation, "shared")
	if isShared {
		c.warn(slices.Concat(here, at("bind", "propagation")), "is left out: what the task mounts reaches neither the node nor other tasks")
	}
	if bind.Recursive != "" && bind.Recursive != "enabled" {
		c.warn(slices.Concat(here, at("bind", "recursive")), "is left out: what is mounted below is always included")
	}
	c.warnIgnored(here, []ignored{
		{"bind.selinux", bind.SELinux != "", "files keep their labels"},
		{"bind.propagation", bind.Propagation != "" && !isShared, "mounts of the node reach the task, unless it is read-only"},
		{"volume.labels", m.Volume != nil && len(m.Volume.Labels) > 0, "write them where the volume is declared"},
	})
}

func (c *serviceConverter) ignoredNetworkKeys(name string) {
	const single = "a task has one interface, regardless of its networks"
	if n := c.in.Networks[name]; n != nil {
		c.warnIgnored(at("services", c.in.Name, "networks", name), []ignored{
			{"driver_opts", len(n.DriverOpts) > 0, "they are for Docker's networks"},
			{"gw_priority", n.GatewayPriority != 0 && len(c.spec.LAN) == 0, single},
			{"interface_name", n.InterfaceName != "", single},
			{"priority", n.Priority != 0 && len(c.spec.LAN) == 0, single},
			{"link_local_ips", len(n.LinkLocalIPs) > 0, "the cluster assigns the addresses"},
			{"use_service_name_alias", isFalse(n.UseServiceNameAlias), "the project always finds a service by its name"},
		})
	}
	n := c.project.Networks[name]
	c.warnIgnored(at("networks", name), []ignored{
		{"driver", !slices.Contains([]string{"", "bridge", "overlay", "macvlan", "ipvlan"}, n.Driver), "all networks are Warren's own"},
		{"labels", len(n.Labels) > 0, "a network is only a name here"},
		{"enable_ipv4", isFalse(n.EnableIPv4), "tasks reach each other over IPv4"},
		{"enable_ipv6", n.EnableIPv6 != nil && *n.EnableIPv6, "tasks reach each other over IPv4"},
	})
}

// annotate turns labels into annotations.
func (c *converter) annotate(m *meta.Metadata, here []string, labels types.Labels) {
	for _, name := range meta.SortedKeys(labels) {
		if isAnnotationName(name) {
			m.Annotate(name, labels[name])
		} else {
			c.warnMinor(slices.Concat(here, at(name)), "is left out: it is not a valid annotation name")
		}
	}
}
