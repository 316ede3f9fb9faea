package oneoff

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	"github.com/mattn/go-shellwords"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func taskOptions() []option {
	return []option{
		{names: "image", verbs: allVerbs, usage: "`IMAGE` of the tasks", set: field(func(t flagTarget) *string { return &t.Image }, text)},
		{names: "entrypoint", verbs: forServices, usage: "`COMMAND` in place of the image's entry point", set: field(func(t flagTarget) *[]string { return &t.Command }, words)},
		{names: "entrypoint", verbs: ForRun, usage: "`PROGRAM` in place of the image's entry point", set: setProgram},
		{names: "args", verbs: ForUpdate, usage: "`ARGUMENTS` in place of the image's command", set: field(func(t flagTarget) *[]string { return &t.Args }, words)},
		{names: "env-file", verbs: forCreations, usage: "read variables from this `FILE`, one on each line, without quotes", add: addEnvFile},
		{names: "env e", verbs: allVerbs, usage: "set the variable `NAME=VALUE`, or pass NAME from this environment", add: addEnv, removes: "the variable `NAME`", remove: removeEnv},
		{names: "workdir w", verbs: allVerbs, usage: "working `DIRECTORY`", set: field(func(t flagTarget) *string { return &t.WorkingDir }, text)},
		{names: "user u", verbs: allVerbs, usage: "`USER` or UID, optionally with :GROUP", set: field(func(t flagTarget) *string { return &t.User }, text)},
		{names: "hostname", verbs: allVerbs, usage: "host `NAME` in the tasks", set: field(func(t flagTarget) *string { return &t.Hostname }, text)},
		{names: "mount", verbs: allVerbs, usage: "mount `type=volume|bind|tmpfs,source=NAME,target=PATH[,readonly][,same-on-all-nodes]`; a missing volume is created", add: addMount,
			removes: "the mount at `PATH`", remove: removeMount},
		{names: "volume v", verbs: ForRun, usage: "mount `VOLUME:PATH[:ro]`, or /DIRECTORY:PATH[:ro] of the node", add: addVolume},
		sourceOption("secret", func(m *v1.Mount) *string { return &m.Secret }, v1.SecretsDir),
		sourceOption("config", func(m *v1.Mount) *string { return &m.Config }, "/"),
		{names: "network", verbs: allVerbs, usage: "join this `NETWORK`; host is the network of the node", add: addNetwork, removes: "the `NETWORK`", remove: removeNetwork},
		list(option{names: "constraint", verbs: allVerbs, usage: "run only on nodes that meet a `CONSTRAINT` like node.labels.zone==roof", removes: "the `CONSTRAINT`"},
			func(t flagTarget) *[]string { return &t.Placement.Constraints }),
		pairs(option{names: "label l", verbs: allVerbs, usage: "set the label `KEY=VALUE`", removes: "the label `KEY`"},
			func(t flagTarget) *map[string]string { return &t.service.Metadata.Labels }),
		pairs(option{names: "container-label", verbs: forServices, usage: "set the label `KEY=VALUE` on the tasks", removes: "the label `KEY` from the tasks"},
			func(t flagTarget) *map[string]string { return &t.Labels }),
		list(option{names: "group", verbs: forServices, usage: "add the user to this `GROUP`", removes: "the `GROUP`"},
			func(t flagTarget) *[]v1.Group { return &t.SupplementalGroups }),
		{names: "host", verbs: forServices, usage: "add `NAME:ADDRESS` to /etc/hosts", add: addHost, removes: "`NAME[:ADDRESS]` from /etc/hosts", remove: removeHost},
		list(option{names: "dns", verbs: forServices, usage: "use the DNS server at `ADDRESS` for names outside the cluster", removes: "the DNS server at `ADDRESS`"},
			func(t flagTarget) *[]string { return &t.DNS.Forwarders }),
		pairs(option{names: "sysctl", verbs: forServices, usage: "set `NAME=VALUE` in the kernel, for the tasks only", removes: "the sysctl `NAME`"},
			func(t flagTarget) *v1.Sysctls { return &t.Sysctls }),
		{names: "cap-add", verbs: allVerbs, usage: "add a Linux `CAPABILITY`", add: func(t flagTarget, name string) error {
			return moveCapability(name, &t.Capabilities.Drop, &t.Capabilities.Add)
		}},
		{names: "cap-drop", verbs: allVerbs, usage: "drop a Linux `CAPABILITY`", add: func(t flagTarget, name string) error {
			return moveCapability(name, &t.Capabilities.Add, &t.Capabilities.Drop)
		}},
		{names: "privileged", verbs: ForRun, usage: "grant full root privileges on its node, if the cluster allows that", toggle: func(t flagTarget, on bool) { t.Privileged = on }},
		{names: "read-only", verbs: allVerbs, usage: "make the root file system read-only", toggle: func(t flagTarget, on bool) { t.ReadOnlyRootFilesystem = on }},
		{names: "init", verbs: allVerbs, usage: "run an init process that forwards signals and reaps zombies", toggle: func(t flagTarget, on bool) { t.Init = on }},
		{names: "tty t", verbs: allVerbs, usage: "allocate a terminal", toggle: func(t flagTarget, on bool) { t.TTY = on }},
		{names: "stop-signal", verbs: forServices, usage: "`SIGNAL` that stops a task", set: field(func(t flagTarget) *string { return &t.StopSignal }, signal)},
		{names: "stop-grace-period", verbs: forServices, usage: "`TIME` to wait for a task to stop before killing it",
			set: field(func(t flagTarget) **meta.Duration { return &t.StopGracePeriod }, pointer(meta.ParseDuration))},
		{names: "image-credentials", verbs: allVerbs, usage: "`SECRET` with a login for the registry", set: field(func(t flagTarget) *string { return &t.ImageCredentials }, text)},
	}
}

func limitOptions() []option {
	cpu := field(func(t flagTarget) *meta.CPU { return &t.Resources.Limits.CPU }, meta.ParseCPU)
	memory := field(func(t flagTarget) *meta.Bytes { return &t.Resources.Limits.Memory }, size)
	return []option{
		{names: "limit-cpu", verbs: forServices, usage: "limit each task to this many `CORES`, such as 0.5; 0 for no limit", set: cpu},
		{names: "limit-memory", verbs: forServices, usage: "limit each task to this `SIZE` of memory, such as 64m; 0 for no limit", set: memory},
		{names: "cpus", verbs: ForRun | forDebug, usage: "limit it to this many `CORES`, such as 0.5", set: cpu},
		{names: "memory m", verbs: ForRun | forDebug, usage: "limit it to this `SIZE` of memory, such as 64m", set: memory},
		{names: "limit-pids", verbs: forServices, usage: "limit each task to this `NUMBER` of processes",
			set: field(func(t flagTarget) *int64 { return &t.Resources.Limits.Pids }, number[int64])},
		{names: "reserve-cpu", verbs: forServices, usage: "reserve this many `CORES` for each task",
			set: field(func(t flagTarget) *meta.CPU { return &t.Resources.Reservations.CPU }, meta.ParseCPU)},
		{names: "reserve-memory", verbs: forServices, usage: "reserve this `SIZE` of memory for each task",
			set: field(func(t flagTarget) *meta.Bytes { return &t.Resources.Reservations.Memory }, size)},
		{names: "reserve-disk", verbs: forServices, usage: "reserve this `SIZE` of disk space for each task",
			set: field(func(t flagTarget) *meta.Bytes { return &t.Resources.Reservations.Disk }, size)},
		{names: "ulimit", verbs: forServices, usage: "limit each process by `NAME=SOFT[:HARD]`", add: addUlimit, removes: "the ulimit `NAME`",
			remove: func(t flagTarget, name string) error { delete(t.Ulimits, name); return nil }},
	}
}

func serviceOptions() []option {
	modes := map[string]v1.ServiceMode{"replicated": v1.Replicated, "global": v1.Global}
	conditions := map[string]v1.RestartPolicy{"any": v1.RestartAlways, "on-failure": v1.RestartOnFailure, "none": v1.RestartNever}
	return []option{
		{names: "replicas", verbs: forServices, usage: "`NUMBER` of tasks", set: field(func(t flagTarget) **int { return &t.Replicas }, pointer(number[int]))},
		{names: "mode", verbs: ForCreate, usage: "replicated, or global for one task on every node", set: field(func(t flagTarget) *v1.ServiceMode { return &t.Mode }, oneOf(modes))},
		{names: "publish p", verbs: forServices, usage: "publish `[ADDRESS:][PORT:]TARGET[/udp]` on every node, or published=PORT,target=PORT[,protocol=udp][,mode=host]",
			add: addPort, removes: "the published `TARGET[/udp]` port", remove: removePort},
		{names: "endpoint-mode", verbs: forServices, usage: "vip, or dnsrr for a name that resolves to the tasks", set: setEndpointMode},
		{names: "placement-pref", verbs: forServices, usage: "spread the tasks by `spread=node.labels.KEY`", add: spread(true), removes: "the preference `spread=node.labels.KEY`", remove: spread(false)},
		{names: "replicas-max-per-node", verbs: forServices, usage: "at most this `NUMBER` of tasks on a node", set: field(func(t flagTarget) *int { return &t.Placement.MaxPerNode }, number[int])},
		{names: "restart-condition", verbs: forServices, usage: "restart after any exit, on-failure, or none",
			set: field(func(t flagTarget) *v1.RestartPolicy { return &t.Restart.Policy }, oneOf(conditions))},
		{names: "restart-delay", verbs: forServices, usage: "`TIME` before the first restart", set: setRestartDelay},
		{names: "restart-max-attempts", verbs: forServices, usage: "give up on a task after this `NUMBER` of consecutive failed restarts",
			set: field(func(t flagTarget) *int { return &t.Restart.MaxAttempts }, number[int])},
		{names: "restart-window", verbs: forServices, usage: "`TIME` after which a restart counts as successful",
			set: field(func(t flagTarget) **meta.Duration { return &t.Restart.Window }, pointer(meta.ParseDuration))},
	}
}

func updateOptions() []option {
	orders := map[string]v1.UpdateOrder{"start-first": v1.StartFirst, "stop-first": v1.StopFirst}
	actions := map[string]v1.FailureAction{"pause": v1.Pause, "continue": v1.Continue, "rollback": v1.Rollback}
	return []option{
		{names: "update-parallelism", verbs: forServices, usage: "replace this `NUMBER` of tasks at a time; 0 for all",
			set: field(func(t flagTarget) *int { return &t.update().Parallelism }, parallelism)},
		{names: "update-delay", verbs: forServices, usage: "`TIME` between two replacements", set: field(func(t flagTarget) *meta.Duration { return &t.update().Delay }, meta.ParseDuration)},
		{names: "update-order", verbs: forServices, usage: "start-first or stop-first", set: field(func(t flagTarget) *v1.UpdateOrder { return &t.update().Order }, oneOf(orders))},
		{names: "update-failure-action", verbs: forServices, usage: "pause, continue or rollback",
			set: field(func(t flagTarget) *v1.FailureAction { return &t.update().FailureAction }, oneOf(actions))},
		{names: "update-monitor", verbs: forServices, usage: "`TIME` for which a new task has to stay ready",
			set: field(func(t flagTarget) **meta.Duration { return &t.update().MinHealthyTime }, pointer(meta.ParseDuration))},
		{names: "update-max-failure-ratio", verbs: forServices, usage: "`FRACTION` of tasks that may fail", set: field(func(t flagTarget) *float64 { return &t.update().MaxFailureRatio }, fraction)},
	}
}

func healthOptions() []option {
	duration := pointer(meta.ParseDuration)
	return []option{
		{names: "health-cmd", verbs: forServices, usage: "a task is ready while this shell `COMMAND` succeeds", set: setHealthCommand},
		{names: "health-interval", verbs: forServices, usage: "`TIME` between checks", set: field(func(t flagTarget) **meta.Duration { return &t.check().Interval }, duration)},
		{names: "health-timeout", verbs: forServices, usage: "maximum `TIME` for one check", set: field(func(t flagTarget) **meta.Duration { return &t.check().Timeout }, duration)},
		{names: "health-start-period", verbs: forServices, usage: "`TIME` after the start in which failures do not count",
			set: field(func(t flagTarget) **meta.Duration { return &t.check().StartPeriod }, duration)},
		{names: "health-retries", verbs: forServices, usage: "`NUMBER` of failures in a row after which a task is not ready",
			set: field(func(t flagTarget) *int { return &t.check().Retries }, number[int])},
		{names: "no-healthcheck", verbs: forServices, usage: "disable the readiness check", toggle: func(t flagTarget, on bool) {
			if on {
				t.Readiness = nil
			}
		}},
	}
}

func (t flagTarget) update() *v1.Update {
	if t.Update == nil {
		t.Update = &v1.Update{}
	}
	return t.Update
}

// check returns the readiness check. Times without a command are for the image's own, as in Docker.
func (t flagTarget) check() *v1.Readiness {
	if t.Readiness == nil {
		t.Readiness = &v1.Readiness{Image: true}
	}
	return t.Readiness
}

func setHealthCommand(t flagTarget, command string) error {
	if command == "" {
		return errors.New("is empty; to disable the check, use --no-healthcheck")
	}
	r := t.check()
	r.HTTP, r.TCP, r.GRPC, r.Image, r.Exec = nil, nil, nil, false, &v1.ExecCheck{Command: []string{"/bin/sh", "-c", command}}
	return nil
}

// words splits a text as a shell does, and expands nothing.
func words(s string) ([]string, error) {
	parser := &shellwords.Parser{}
	all, err := parser.Parse(s)
	switch {
	case err != nil:
		return nil, errors.New("has an unclosed quote or parenthesis")
	case parser.Position >= 0:
		return nil, errors.New(`contains one of ; & | < > outside of quotes; for a shell, write sh -c "..."`)
	case len(all) == 0:
		return nil, nil
	}
	return all, nil
}

func setProgram(t flagTarget, program string) error {
	if program != "" {
		t.Command = []string{program}
	} else if t.Command, t.Args = t.Args, nil; len(t.Command) == 0 {
		return errors.New("is empty, so a command has to follow the image")
	}
	return nil
}

func signal(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	return "SIG" + strings.TrimPrefix(strings.ToUpper(s), "SIG"), nil
}

func parallelism(s string) (int, error) {
	n, err := number[int](s)
	n = cmp.Or(n, v1.MaxParallelism)
	return n, err
}

func fraction(s string) (float64, error) {
	f, err := strconv.ParseFloat(s, 64)
	if err != nil || !(f >= 0 && f <= 1) {
		return 0, fmt.Errorf("%q is not a number from 0 to 1", s)
	}
	return f, nil
}

func setRestartDelay(t flagTarget, s string) error {
	d, err := meta.ParseDuration(s)
	if t.Restart.Delay = &d; t.Restart.MaxDelay != nil && *t.Restart.MaxDelay < d {
		t.Restart.MaxDelay = &d
	}
	return err
}

func setEndpointMode(t flagTarget, s string) (err error) {
	t.VIP, err = oneOf(map[string]v1.VIPMode{"vip": v1.VIPAuto, "dnsrr": v1.VIPNone})(s)
	if t.VIP == v1.VIPNone {
		t.service.Metadata.Annotate(v1.AnnotationAllPorts, "")
	} else {
		t.service.Metadata.Annotate(v1.AnnotationAllPorts, "true")
	}
	return err
}

func spread(add bool) setter {
	o := list(option{}, func(t flagTarget) *[]string { return &t.Placement.Spread })
	return func(t flagTarget, s string) error {
		label, ok := strings.CutPrefix(s, "spread=")
		switch {
		case !ok:
			return fmt.Errorf("%q is not a preference; write spread=node.labels.KEY", s)
		case add:
			return o.add(t, label)
		}
		return o.remove(t, label)
	}
}

func moveCapability(name string, from, to *[]string) error {
	name = strings.TrimPrefix(strings.ToUpper(name), "CAP_")
	is := func(other string) bool { return strings.TrimPrefix(other, "CAP_") == name }
	*from, *to = without(*from, is), replace(*to, name, is)
	return nil
}

func addUlimit(t flagTarget, s string) error {
	u, err := units.ParseUlimit(s)
	if err != nil {
		return fmt.Errorf("%q is not a ulimit; use a form like nofile=1024:4096", s)
	}
	put(&t.Ulimits, u.Name, v1.Ulimit{Soft: u.Soft, Hard: u.Hard})
	return nil
}

func addHost(t flagTarget, s string) error {
	s = strings.Replace(s, "=", ":", 1)
	t.ExtraHosts = replace(t.ExtraHosts, s, func(h string) bool { return h == s })
	return nil
}

func removeHost(t flagTarget, s string) error {
	s = strings.Replace(s, "=", ":", 1)
	t.ExtraHosts = without(t.ExtraHosts, func(h string) bool { name, _, _ := strings.Cut(h, ":"); return h == s || name == s })
	return nil
}

const hostNetwork = "host"

func addNetwork(t flagTarget, name string) error {
	switch {
	case name == hostNetwork:
		t.HostNetwork = true
	case name == "none" || name == "bridge" || strings.ContainsAny(name, ":="):
		return fmt.Errorf("%q has no equivalent here; write the name of a network, or host", name)
	default:
		t.Networks = replace(t.Networks, name, func(n string) bool { return n == name })
	}
	return nil
}

func removeNetwork(t flagTarget, name string) error {
	t.HostNetwork = t.HostNetwork && name != hostNetwork
	t.Networks = without(t.Networks, func(n string) bool { return n == name })
	return nil
}
