package compose

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/nodesettings"
)

// serviceConverter converts the service in of a file to spec.
type serviceConverter struct {
	*converter
	in   *types.ServiceConfig
	spec *v1.ServiceSpec
	// anonymousVolumes are those of which each replica has its own.
	anonymousVolumes []string
}

func (all *converter) service(s *types.ServiceConfig) *v1.Service {
	o := meta.New[v1.Service](all.name(s.Name))
	x := &o.Spec
	c := serviceConverter{converter: all, in: s, spec: x}
	x.Image = c.image()
	c.command()
	x.Env = c.env()
	x.WorkingDir, x.User, x.Hostname = s.WorkingDir, s.User, s.Hostname
	x.ReadOnlyRootFilesystem, x.Privileged, x.TTY, x.Stdin = s.ReadOnly, s.Privileged, s.Tty, s.StdinOpen
	x.Init = s.Init != nil && *s.Init
	x.StopSignal, x.ShmSize = signal(s.StopSignal), meta.Bytes(s.ShmSize)
	if s.StopGracePeriod != nil {
		x.StopGracePeriod = duration(*s.StopGracePeriod)
	}
	x.Capabilities = v1.Capabilities{Add: capitals(s.CapAdd), Drop: capitals(s.CapDrop)}
	for _, name := range meta.SortedKeys(s.Sysctls) {
		meta.SetEntry(&x.Sysctls, sysctlName(name), v1.Sysctl(s.Sysctls[name]))
	}
	for _, name := range meta.SortedKeys(s.Ulimits) {
		u := s.Ulimits[name]
		meta.SetEntry(&x.Ulimits, name, v1.Ulimit{Soft: int64(cmp.Or(u.Soft, u.Single)), Hard: int64(cmp.Or(u.Hard, u.Single))})
	}
	if policy, _, _ := strings.Cut(s.Restart, ":"); !slices.Contains(policies, policy) {
		c.refuse(at("services", s.Name, "restart"), "%q is not one of no, always, on-failure or unless-stopped", s.Restart)
	}
	x.Restart = restart(s)
	c.letComplete()
	c.health(o)
	c.hook()
	c.security()
	c.groups()
	c.network()
	c.allPorts(o)
	c.platform()
	deploy(s, x)
	c.priority()
	c.mounts()
	c.createHostPaths(o)
	c.devices()
	c.respell()
	c.namespaces()
	c.processors()
	c.diskLimit()
	c.deviceAccess()
	c.logging()
	c.templates()
	c.addresses()
	c.egress()
	c.startFirst()
	c.aliasLongName()
	c.ignoredKeys()
	c.noteDifferences()
	labels := maps.Clone(s.Labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return c.traefik && strings.HasPrefix(strings.ToLower(key), "traefik.") })
	c.dockerLabels(o, labels)
	if s.Deploy != nil {
		ours := maps.Clone(s.Deploy.Labels)
		maps.DeleteFunc(ours, func(key, _ string) bool { return !isForPrometheus(key) })
		c.annotate(&o.Metadata, at("services", s.Name, "deploy", "labels"), ours)
	}
	o.Metadata.Annotate(v1.AnnotationAnonymousVolumes, strings.Join(c.anonymousVolumes, " "))
	o.Metadata.Annotate(v1.AnnotationCompose, mode(s))
	if runsOnce(s) {
		o.Metadata.Annotate(v1.AnnotationRunsOnce, "true")
	}
	c.describeContainers(o)
	if policy := c.pullPolicy(); policy != "" {
		o.Metadata.Annotate(v1.AnnotationPullPolicy, string(policy))
	}
	c.warnLabels()
	return o
}

// isForPrometheus reports whether a label says how a service is scraped.
func isForPrometheus(label string) bool { return strings.HasPrefix(label, "prometheus.io/") }

// warnLabels reports the labels that nothing here reads.
func (c *serviceConverter) warnLabels() {
	isRoute := func(key string) bool { return strings.HasPrefix(strings.ToLower(key), "traefik.") }
	_, hasChosen := c.project.Extensions[warrenKey]
	for _, s := range c.project.Services {
		hasChosen = hasChosen || slices.ContainsFunc(s.Volumes, isDockerSocket)
	}
	if !hasChosen && slices.ContainsFunc(meta.SortedKeys(c.in.Labels), isRoute) {
		c.warn(at("services", c.in.Name, "labels"), "to make Ingresses of Traefik's labels, add %s: {traefik: true}; "+
			"if Traefik runs in another project, write false: warrenctl help docker-socket", warrenKey)
	}
	if c.in.Deploy == nil {
		return
	}
	here, keys := at("services", c.in.Name, "deploy", "labels"), meta.SortedKeys(c.in.Deploy.Labels)
	switch {
	case !c.traefik && slices.ContainsFunc(keys, isRoute):
		c.warn(here, "is left out: programs that read them from Docker, like Traefik, do not find them; "+
			"to make Ingresses of Traefik's, add %s: {traefik: true}", warrenKey)
	case slices.ContainsFunc(keys, func(key string) bool { return !isRoute(key) && !isForPrometheus(key) }):
		c.warnMinor(here, "is left out: programs that read them from Docker do not find them")
	}
}

// pullPolicy converts pull_policy. Without one, v1.PullPolicyOf has the default of Compose.
func (c *serviceConverter) pullPolicy() v1.PullPolicy {
	switch policy := c.in.PullPolicy; {
	case policy == types.PullPolicyAlways:
		return v1.PullAlways
	case policy == types.PullPolicyNever:
		return v1.PullNever
	case policy == types.PullPolicyMissing, policy == types.PullPolicyIfNotPresent:
		return v1.PullIfNotPresent
	case policy == types.PullPolicyRefresh, policy == "daily", policy == "weekly", strings.HasPrefix(policy, "every_"):
		c.warnMinor(at("services", c.in.Name, "pull_policy"), "counts as always: each apply asks the registry, however recent the last one is")
		return v1.PullAlways
	}
	return ""
}

func duration(d types.Duration) *meta.Duration {
	out := meta.Duration(d)
	return &out
}

// command converts entrypoint and command to command and args. With an empty entrypoint the command runs alone.
func (c *serviceConverter) command() {
	c.spec.Command, c.spec.Args = c.in.Entrypoint, c.in.Command
	if c.in.Entrypoint == nil || len(c.in.Entrypoint) > 0 {
		return
	}
	if c.spec.Command, c.spec.Args = c.in.Command, nil; len(c.in.Command) == 0 {
		c.refuse(at("services", c.in.Name, "entrypoint"), "is emptied, so write in command what the image is to run")
	}
}

func (c *serviceConverter) env() (all v1.Env) {
	for _, name := range meta.SortedKeys(c.in.Environment) {
		if value := c.in.Environment[name]; value != nil {
			all = append(all, v1.EnvVar{Name: name, Value: *value})
		} else {
			c.warnMinor(at("services", c.in.Name, "environment", name), "has no value in the environment, so the tasks do not have it")
		}
	}
	return all
}

// signals are the signals of Linux from number 1. Other systems number them differently.
var signals = strings.Fields(`HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT
	STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS`)

// signalName returns the name of the signal with a number, or "".
func signalName(n int) string {
	const rtMin, rtMax = 34, 64
	switch {
	case n >= 1 && n <= len(signals):
		return "SIG" + signals[n-1]
	case n < rtMin || n > rtMax:
		return ""
	case n <= (rtMin+rtMax)/2:
		return strings.TrimSuffix("SIGRTMIN+"+strconv.Itoa(n-rtMin), "+0")
	}
	return strings.TrimSuffix("SIGRTMAX-"+strconv.Itoa(rtMax-n), "-0")
}

// signal returns the name of a signal, which may be written in lower case, without SIG, or as a number.
func signal(text string) string {
	name := strings.ToUpper(text)
	if n, err := strconv.Atoi(text); err == nil {
		return cmp.Or(signalName(n), text)
	}
	if name != "" && !strings.HasPrefix(name, "SIG") {
		name = "SIG" + name
	}
	if name == "SIGIOT" {
		return "SIGABRT"
	}
	return name
}

func capitals(all []string) (out []string) {
	for _, name := range all {
		out = append(out, strings.ToUpper(name))
	}
	return out
}

// policies are the values of restart.
var policies = []string{"", types.RestartPolicyNo, types.RestartPolicyAlways, types.RestartPolicyOnFailure, types.RestartPolicyUnlessStopped}

// restart converts the restart policy. The default of Swarm is to always restart a container. For that of Compose, see
// runsOnce.
func restart(s *types.ServiceConfig) v1.Restart {
	policy, attempts, _ := strings.Cut(s.Restart, ":")
	r := v1.Restart{}
	r.MaxAttempts, _ = strconv.Atoi(attempts)
	d := s.Deploy
	switch {
	case d != nil && d.RestartPolicy != nil:
		return swarmRestart(d.RestartPolicy)
	case policy == types.RestartPolicyNo:
		r.Policy = v1.RestartNever
	case policy == types.RestartPolicyOnFailure, runsOnce(s):
		r.Policy = v1.RestartOnFailure
	case policy == "" && strings.HasSuffix(d.Mode, "-job"):
		r.Policy = v1.RestartOnFailure
	}
	return r
}

// runsOnce reports whether a service has the default of Compose, which is not to restart a container. Its task still
// comes back after a reboot, which Never would prevent.
func runsOnce(s *types.ServiceConfig) bool {
	hasPolicy := s.Restart != "" || s.Deploy != nil && s.Deploy.RestartPolicy != nil
	return !hasPolicy && mode(s) == v1.ComposeStandalone
}

func swarmRestart(p *types.RestartPolicy) v1.Restart {
	r := v1.Restart{}
	switch p.Condition {
	case "none", types.RestartPolicyNo:
		r.Policy = v1.RestartNever
	case "on-failure":
		r.Policy = v1.RestartOnFailure
	}
	if p.MaxAttempts != nil {
		r.MaxAttempts = int(min(*p.MaxAttempts, 1<<30))
	}
	if p.Delay != nil {
		r.Delay = duration(*p.Delay)
	}
	if p.Window != nil {
		r.Window = duration(*p.Window)
	}
	return r
}

// healthTime is the default interval and timeout of Compose.
const healthTime = types.Duration(30 * time.Second)

// health converts the health check of a service. Without a test it has that of its image. The image may have none,
// unless another service waits for it. An annotation says so, which is no part of the template.
func (c *serviceConverter) health(o *v1.Service) {
	h := cmp.Or(c.in.HealthCheck, &types.HealthCheckConfig{})
	switch {
	case h.Disable, len(h.Test) > 0 && h.Test[0] == "NONE":
		o.Metadata.Annotate(v1.AnnotationHealthcheck, "none")
	case len(h.Test) > 0, c.healthAwaited[c.in.Name]:
		c.spec.Readiness = c.readiness(h)
		if len(h.Test) > 0 && h.StartPeriod == nil {
			o.Metadata.Annotate(v1.AnnotationHealthcheck, composename.NoStartPeriod)
		}
	default:
		text, _ := json.Marshal(c.readiness(h)) // plain data can always be encoded
		o.Metadata.Annotate(v1.AnnotationHealthcheck, string(text))
	}
}

func (c *serviceConverter) readiness(h *types.HealthCheckConfig) *v1.Readiness {
	r := &v1.Readiness{}
	interval, timeout := nonZero(h.Interval), nonZero(h.Timeout)
	switch {
	case len(h.Test) == 0:
		r.Image = true
	case h.Test[0] == "CMD-SHELL":
		r.Exec = &v1.ExecCheck{Command: append([]string{"/bin/sh", "-c"}, h.Test[1:]...)}
	default:
		r.Exec = &v1.ExecCheck{Command: h.Test[1:]}
	}
	if r.Exec != nil {
		usual := healthTime
		interval, timeout = cmp.Or(interval, &usual), cmp.Or(timeout, &usual)
	}
	if interval != nil {
		r.Interval = duration(*interval)
	}
	if timeout != nil {
		r.Timeout = duration(*timeout)
	}
	if h.StartPeriod != nil {
		r.StartPeriod = duration(*h.StartPeriod)
	}
	if h.Retries != nil {
		r.Retries = int(min(*h.Retries, v1.MaxRetries))
		if *h.Retries > v1.MaxRetries {
			c.warnMinor(at("services", c.in.Name, "healthcheck", "retries"), "is lowered to %d", v1.MaxRetries)
		}
	}
	return r
}

// hook converts pre_stop.
func (c *serviceConverter) hook() {
	for i, h := range c.in.PreStop {
		if i > 0 || h.User != "" || h.WorkingDir != "" || h.Privileged || len(h.Environment) > 0 {
			c.refuse(at("services", c.in.Name, "pre_stop"), "is one command, which runs as the task does")
			return
		}
		c.spec.PreStop = &v1.PreStop{Exec: &v1.ExecCheck{Command: h.Command}}
	}
}

// likeDefault are the values in security_opt that ask for Docker's default, or only lift the rules of SELinux.
var likeDefault = []string{"builtin", "docker-default", "disable", "type:spc_t", "type:container_runtime_t"}

func (c *serviceConverter) security() {
	here := at("services", c.in.Name, "security_opt")
	for _, option := range c.in.SecurityOpt {
		switch name, value, _ := strings.Cut(strings.Replace(option, "=", ":", 1), ":"); {
		case name == "no-new-privileges":
			isDenied, err := strconv.ParseBool(cmp.Or(value, "true"))
			if c.spec.AllowPrivilegeEscalation = !isDenied; err != nil {
				c.refuse(append(here, option), "is neither true nor false")
			}
		case slices.Contains(likeDefault, value):
			c.warnMinor(append(here, option), "%s is left out: tasks have the profiles that Docker has by default", option)
		case value == "unconfined" || name == "writable-cgroups":
			c.warn(append(here, option), "%s is left out: tasks have the profiles that Docker has by default", option)
		default:
			c.refuse(append(here, option), "cannot be enforced here; remove it to run with the profiles that Docker has by default")
		}
	}
	if c.in.Runtime != "" && !slices.Contains([]string{"runc", "nvidia", "io.containerd.runc.v2"}, c.in.Runtime) {
		c.refuse(at("services", c.in.Name, "runtime"), "%s is not available here; tasks are run by runc", c.in.Runtime)
	}
	if c.in.Privileged {
		c.askPermission(v1.AllowPrivileged, at("services", c.in.Name, "privileged"))
	}
}

// devices converts devices, which nodes offer by class.
func (c *serviceConverter) devices() {
	for _, d := range c.in.Devices {
		if d.Source == d.Target && !strings.HasPrefix(d.Source, "/") {
			c.spec.Devices = append(c.spec.Devices, v1.DeviceRequest{Class: d.Source})
			continue
		}
		class := truncateName(label(strings.TrimPrefix(d.Source, "/dev/")))
		c.ask(manifest.Grant{DeviceClass: class, DevicePath: d.Source}, at("services", c.in.Name, "devices", d.Source),
			"a node has to give it to tasks: %s", nodesettings.CommandFor(nodesettings.Device, class+"="+d.Source))
		c.spec.Devices = append(c.spec.Devices, v1.DeviceRequest{Class: class})
	}
	all := c.in.Gpus
	if c.in.Deploy != nil && c.in.Deploy.Resources.Reservations != nil {
		all = append(all, c.in.Deploy.Resources.Reservations.Devices...)
	}
	if c.in.Runtime == "nvidia" && len(all)+len(c.in.Devices) == 0 {
		c.warn(at("services", c.in.Name, "runtime"), "gives the task no GPU here; add gpus: [{count: 1}]")
	}
	for _, d := range all {
		if len(d.Options) > 0 || slices.ContainsFunc(d.Capabilities, func(name string) bool { return name != "gpu" }) {
			c.warn(at("services", c.in.Name, "gpus"), "options and capabilities are left out: the task gets what the node offers with the device")
		}
		class := cmp.Or(d.Driver, "nvidia") + ".com/gpu"
		if d.Driver == "cdi" {
			class = ""
		}
		for _, id := range d.IDs {
			one := id
			if class != "" {
				one = class + "=" + id
			}
			c.spec.Devices = append(c.spec.Devices, v1.DeviceRequest{Class: one})
		}
		if d.Count < 0 {
			c.warn(at("services", c.in.Name, "gpus"), "all is not supported as a count; the task gets one")
		}
		if len(d.IDs) == 0 {
			c.spec.Devices = append(c.spec.Devices, v1.DeviceRequest{Class: class, Count: max(int(d.Count), 0)})
		}
	}
}

// extraHosts converts extra_hosts to a sorted list. An entry may have several names, like a line of /etc/hosts.
func extraHosts(hosts types.HostsList) (all []string) {
	for names, addresses := range hosts {
		for name := range strings.FieldsSeq(names) {
			if len(all) > v1.MaxExtraHosts { // enough for a refusal
				break
			}
			for _, address := range addresses {
				all = append(all, name+":"+address)
			}
		}
	}
	slices.Sort(all)
	return all
}
