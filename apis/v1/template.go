package v1

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// TaskTemplate describes the tasks of a service. The Service has one, and each task a copy.
type TaskTemplate struct {
	// Image is an image reference, such as registry.example.org/web:1.2 or web@sha256:...
	Image string `json:"image"`
	// ImageCredentials is the name of a Secret with a login for the registry of the image.
	ImageCredentials string `json:"imageCredentials,omitempty"`
	// Platform chooses the variant of the image, like linux/arm/v7 or linux/amd64/v3. Tasks run only on nodes that can run
	// it. Default: the variant that suits the node.
	Platform string `json:"platform,omitempty" project:"confined"`
	// Command replaces the entrypoint of the image.
	Command []string `json:"command,omitempty" project:"confined"`
	// Args replaces the command (CMD) of the image.
	Args []string `json:"args,omitempty" project:"confined"`
	// Env adds variables to the environment of the image. Write a map, or a list of NAME=value or {name, value}. {secret, key} takes the value
	// from a Secret.
	Env Env `json:"env,omitempty" project:"confined"`
	// EnvFrom takes variables from Secrets, Configs and the task itself. Later entries override earlier ones, and Env overrides them all.
	EnvFrom []EnvSource `json:"envFrom,omitempty" project:"confined"`
	// ExpandEnv expands $(NAME) in Command, Args and the values of Env when the task starts. NAME is a variable from EnvFrom or an earlier one in
	// Env. $$ stands for $. An unknown name is left as written.
	ExpandEnv bool `json:"expandEnv,omitempty" project:"confined"`
	// EnvTemplates replaces templates such as {{.Node.Labels.till}} and {{.Task.Slot}} in the values of Env.
	EnvTemplates bool `json:"envTemplates,omitempty" project:"confined"`
	// WorkingDir is the working directory, an absolute path. Default: that of the image.
	WorkingDir string `json:"workingDir,omitempty" project:"confined"`
	// User is "user", "uid", "user:group" or "uid:gid". Names are looked up in the image.
	User string `json:"user,omitempty" project:"confined"`
	// RunAsGroup is the numeric primary group, which replaces that of the user.
	RunAsGroup *int64 `json:"runAsGroup,omitempty" project:"confined"`
	// RunAsNonRoot rejects a task that would run as root, whether by User or by its image.
	RunAsNonRoot bool `json:"runAsNonRoot,omitempty" project:"confined"`
	// FSGroup is an additional group of all containers. The local volumes that they write, and their emptyDirs, are changed to that group, unless
	// the top directory already belongs to it.
	FSGroup *int64 `json:"fsGroup,omitempty" project:"confined"`
	// SupplementalGroups are additional groups of the user, by name or number. Names are looked up in the image. Only the numeric ones apply to
	// init containers and sidecars.
	SupplementalGroups []Group `json:"supplementalGroups,omitempty" project:"confined"`
	// Hostname is the host name inside the container. It may have templates such as {{.Node.Hostname}} and
	// {{.Task.Slot}}. Default: the name of the task.
	Hostname string `json:"hostname,omitempty" project:"confined"`
	// HostnameOrdinal appends the number of the replica, counted from 0, to hostname: db-0, db-1.
	HostnameOrdinal bool `json:"hostnameOrdinal,omitempty" project:"confined"`
	// Domainname is the domain that follows the host name in the task's fully qualified name, which hostname -f prints.
	Domainname string `json:"domainname,omitempty" project:"confined"`
	// Resources are the limits and reservations.
	Resources Resources `json:"resources,omitzero" project:"confined"`
	// Restart configures what happens when the process exits.
	Restart Restart `json:"restart,omitzero" project:"confined"`
	// Readiness is a check of whether a task can take requests. Default: a task is ready while its process runs.
	Readiness *Readiness `json:"readiness,omitempty" project:"confined"`
	// Startup is a check that must pass once before the other checks begin. A task that has not passed it by the end of its startPeriod is
	// restarted as if it had crashed.
	Startup *Readiness `json:"startup,omitempty" project:"confined"`
	// Liveness is a check whose failure restarts the task as if it had crashed.
	Liveness *Readiness `json:"liveness,omitempty" project:"confined"`
	// StopSignal is the signal that asks the process to exit, such as SIGTERM. Default: that of the image, else SIGTERM.
	StopSignal string `json:"stopSignal,omitempty" project:"confined"`
	// StopGracePeriod is how long the process has to exit before it is killed. Default 10s.
	StopGracePeriod *meta.Duration `json:"stopGracePeriod,omitempty" project:"confined"`
	// ReadOnlyRootFilesystem allows writing only to /dev, /proc and mounts.
	ReadOnlyRootFilesystem bool `json:"readOnlyRootFilesystem,omitempty" project:"confined"`
	// AllowPrivilegeEscalation lets programs like sudo, su and ping gain privileges that the user of the task does not have.
	AllowPrivilegeEscalation bool `json:"allowPrivilegeEscalation,omitempty" project:"confined"`
	// Mounts adds volumes, secrets, configs, memory and files of the node to the file system of the task.
	Mounts []Mount `json:"mounts,omitempty" project:"confined"`
	// Init runs a small init process as the parent of the program. It forwards signals and reaps zombies.
	Init bool `json:"init,omitempty" project:"confined"`
	// ShmSize is the size of /dev/shm. Databases need more than the default of 64Mi.
	ShmSize meta.Bytes `json:"shmSize,omitempty" project:"confined"`
	// Ulimits limits what each process may use, such as nofile: 65536 or nproc: {soft: 100, hard: 200}. Default: 524288 open files, and no core
	// files for tasks with secrets.
	Ulimits Ulimits `json:"ulimits,omitempty"`
	// PreStop runs after the task has stopped getting new connections, and before it gets its stop signal.
	PreStop *PreStop `json:"preStop,omitempty" project:"confined"`
	// UpdateLock lets the program defer updates, moves and reboots by creating /run/updates/lock.
	UpdateLock *UpdateLock `json:"updateLock,omitempty"`
	// APISocket serves the API at /run/warren/warren.sock, as far as the cluster's apiAccess allows.
	APISocket bool `json:"apiSocket,omitempty"`
	// DockerSocket is a path, such as /var/run/docker.sock, at which the main container gets a socket that serves the reading
	// part of Docker's API. The cluster's dockerAccess must list the service.
	DockerSocket string `json:"dockerSocket,omitempty"`
	// InitContainers are containers that run to completion, one after the other, before the task starts: the first time, and again after its
	// machine was off. A failed one is restarted like the task.
	InitContainers []Container `json:"initContainers,omitempty" project:"confined"`
	// Sidecars are containers that start before the task and stop after it. The task is ready only while all of them run.
	Sidecars []Container `json:"sidecars,omitempty" project:"confined"`
	// Capabilities are the Linux capabilities of the programs. Default: those of Docker.
	Capabilities Capabilities `json:"capabilities,omitzero" project:"confined"`
	// Privileged gives the task all rights of root on its node, and all devices. The cluster must allow it; see warrenctl help devices.
	Privileged bool `json:"privileged,omitempty"`
	// HostNetwork runs the task in the network namespace of its node. The cluster must allow it; see warrenctl help devices.
	HostNetwork bool `json:"hostNetwork,omitempty"`
	// Internal blocks the task's traffic out of the cluster: it can only reach tasks, services and nodes.
	Internal bool `json:"internal,omitempty" project:"confined"`
	// NetworkOf is the name of another service. The tasks run in the network namespace of that service's first task, on the same node, and are
	// replaced whenever that task is.
	NetworkOf string `json:"networkOf,omitempty"`
	// LAN gives the task addresses of its own on local networks. The cluster must allow HostNetwork.
	LAN []LANInterface `json:"lan,omitempty"`
	// HostIPC shares the node's shared memory and message queues. The cluster must allow Privileged.
	HostIPC bool `json:"hostIPC,omitempty"`
	// HostPID lets the task see and signal the node's processes. The cluster must allow Privileged.
	HostPID bool `json:"hostPID,omitempty"`
	// IPCOf is like networkOf, for shared memory and message queues.
	IPCOf string `json:"ipcOf,omitempty"`
	// PIDOf is like networkOf, for processes.
	PIDOf string `json:"pidOf,omitempty"`
	// Devices requests devices of the node for the task, such as [{class: serial}].
	Devices []DeviceRequest `json:"devices,omitempty" project:"confined"`
	// DeviceCgroupRules let the task open devices by their numbers, such as "c 188:* rw". The cluster must allow
	// Privileged.
	DeviceCgroupRules []string `json:"deviceCgroupRules,omitempty"`
	// Sysctls are kernel settings for this task only, such as net.core.somaxconn: 1024.
	Sysctls Sysctls `json:"sysctls,omitempty" project:"confined"`
	// ExtraHosts are additional entries of /etc/hosts, as a list of NAME:ADDRESS or a map. The address host-gateway stands for the node.
	ExtraHosts ExtraHosts `json:"extraHosts,omitempty" project:"confined"`
	// DNS configures how the task resolves names. Default: through its node, which knows the names of services and tasks.
	DNS DNS `json:"dns,omitzero" project:"confined"`
	// TTY allocates a terminal, which some programs need for colours or prompts.
	TTY bool `json:"tty,omitempty" project:"confined"`
	// Stdin keeps standard input open, without any data. Some programs exit when it is closed.
	Stdin bool `json:"stdin,omitempty" project:"confined"`
	// Logging limits the size and the rate of each container's log.
	Logging Logging `json:"logging,omitzero" project:"confined"`
	// Labels are labels to add to the tasks and their containers.
	Labels map[string]string `json:"labels,omitempty"`
}

// Resources are the limits and reservations of a container.
type Resources struct {
	// Limits are the most that the task may use. Zero means no limit.
	Limits Limits `json:"limits,omitzero" project:"confined"`
	// Reservations are the amounts that the scheduler sets aside on a node. The CPU reservation is also the task's weight under contention.
	Reservations ResourceList `json:"reservations,omitzero" project:"confined"`
	// CPUSet lists the processors on which the task may run, such as "0-2,5". Default: all.
	CPUSet string `json:"cpuset,omitempty" project:"confined"`
	// CPUShares is the task's weight under contention, from 2 to 262144, where a reservation of one core has 1024.
	// It reserves nothing.
	CPUShares int64 `json:"cpuShares,omitempty"`
}

// Limits are the most that a container may use of each resource.
type Limits struct {
	ResourceList
	// Disk limits the files and logs of the task, such as 500Mi. Volumes and memory do not count. A task that exceeds it loses those files and is
	// restarted as if it had crashed.
	Disk meta.Bytes `json:"disk,omitempty" project:"confined"`
}

// ResourceList is an amount of each resource. Zero means not set.
type ResourceList struct {
	// CPU is processor time: cores like 2 or 0.5, or thousandths of a core like 500m.
	CPU meta.CPU `json:"cpu,omitempty" project:"confined"`
	// Memory is a number of bytes like 64Mi, 1Gi or 500k.
	Memory meta.Bytes `json:"memory,omitempty" project:"confined"`
	// Pids is a number of processes and threads.
	Pids int64 `json:"pids,omitempty" project:"confined"`
	// Disk is space in the data directory of the node, like 5Gi.
	Disk meta.Bytes `json:"disk,omitempty" project:"confined"`
}

// Plus returns the sum.
func (r ResourceList) Plus(o ResourceList) ResourceList {
	return ResourceList{CPU: r.CPU + o.CPU, Memory: r.Memory + o.Memory, Pids: r.Pids + o.Pids, Disk: r.Disk + o.Disk}
}

// Minus returns the difference. It may be negative.
func (r ResourceList) Minus(o ResourceList) ResourceList {
	return ResourceList{CPU: r.CPU - o.CPU, Memory: r.Memory - o.Memory, Pids: r.Pids - o.Pids, Disk: r.Disk - o.Disk}
}

// FitsInto reports whether free has at least each amount that r sets.
func (r ResourceList) FitsInto(free ResourceList) bool {
	fits := func(want, have int64) bool { return want == 0 || want <= have }
	return fits(int64(r.CPU), int64(free.CPU)) && fits(int64(r.Memory), int64(free.Memory)) &&
		fits(r.Pids, free.Pids) && fits(int64(r.Disk), int64(free.Disk))
}

// RestartPolicy says when a process is restarted.
type RestartPolicy string

// The restart policies.
const (
	RestartAlways    RestartPolicy = "Always"
	RestartOnFailure RestartPolicy = "OnFailure"
	RestartNever     RestartPolicy = "Never"
)

// Restart says how a process is restarted on the same node.
type Restart struct {
	// Policy is Always, OnFailure (exit code other than 0) or Never. Default Always.
	Policy RestartPolicy `json:"policy,omitempty" project:"confined"`
	// Delay is the wait before the first restart. It doubles with each consecutive failure, up to MaxDelay. Default 1s.
	Delay *meta.Duration `json:"delay,omitempty" project:"confined"`
	// MaxDelay is the longest wait before a restart. Default 1m.
	MaxDelay *meta.Duration `json:"maxDelay,omitempty" project:"confined"`
	// MaxAttempts is how many restarts in a row may fail before Warren gives up on the task. 0 means no limit.
	MaxAttempts int `json:"maxAttempts,omitempty" project:"confined"`
	// Window is how long a process must run to count as healthy, which resets the number of failures. Default 10s.
	Window *meta.Duration `json:"window,omitempty" project:"confined"`
}

// EnvVar is an environment variable.
type EnvVar struct {
	// Name is the name of the variable.
	Name string `json:"name" project:"confined"`
	// Value is the value of the variable.
	Value string `json:"value" manifest:"optional" project:"confined"`
	// Secret is the name of a Secret that holds the value.
	Secret string `json:"secret,omitempty"`
	// Key is the key under which the value is stored.
	Key string `json:"key,omitempty" project:"confined"`
}

// Env is a list of variables with unique names, in the written order; a map is sorted by name.
type Env []EnvVar

// Limits of a template.
const (
	MaxReplicas = 10000
	MaxArgs     = 1000
	MinDisk     = meta.Bytes(1 << 20) // for its logs
	MinMemory   = meta.Bytes(4 << 20) // runc itself does not start with less
	MinTmpfs    = meta.Bytes(4 << 10) // one page; a smaller number probably lacks a unit
	MinCPU      = meta.CPU(10)        // the kernel's smallest CFS quota is 1 ms in 100 ms

	maxHostname    = 64 // the kernel's limit
	maxGracePeriod = meta.Duration(maxJobSeconds * time.Second)
)

var (
	imageForm    = meta.Pattern(`^[a-zA-Z0-9][-a-zA-Z0-9._]*(:[0-9]+)?(/[a-z0-9]+([._-]+[a-z0-9]+)*)*(:[A-Za-z0-9_][A-Za-z0-9_.-]{0,127})?(@sha256:[a-f0-9]{64})?$`)
	userForm     = meta.Pattern(`^[A-Za-z0-9_][A-Za-z0-9_.-]*(:[A-Za-z0-9_][A-Za-z0-9_.-]*)?$`)
	domainForm   = meta.Pattern(`^[A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?$`)
	hostnameForm = meta.Pattern(`^[-A-Za-z0-9_.]+$`)
)

// Signals are the usual signals, which a mount can send.
var Signals = []string{"SIGABRT", "SIGALRM", "SIGCONT", "SIGHUP", "SIGINT", "SIGKILL", "SIGPWR", "SIGQUIT", "SIGTERM",
	"SIGUSR1", "SIGUSR2", "SIGWINCH", "SIGRTMIN+3"}

// stopSignals are all the signals of Linux, by the names that Docker and Kubernetes have for them.
var stopSignals = func() []string {
	all := slices.Concat(Signals, []string{"SIGBUS", "SIGCHLD", "SIGCLD", "SIGFPE", "SIGILL", "SIGIO", "SIGIOT",
		"SIGPIPE", "SIGPOLL", "SIGPROF", "SIGSEGV", "SIGSTKFLT", "SIGSTOP", "SIGSYS", "SIGTRAP", "SIGTSTP", "SIGTTIN",
		"SIGTTOU", "SIGURG", "SIGVTALRM", "SIGXCPU", "SIGXFSZ", "SIGRTMIN", "SIGRTMIN+15", "SIGRTMAX"})
	for n := 1; n <= 14; n++ {
		all = append(all, fmt.Sprint("SIGRTMIN+", n), fmt.Sprint("SIGRTMAX-", n))
	}
	slices.Sort(all)
	return slices.Compact(all)
}()

func duration(d time.Duration) *meta.Duration {
	m := meta.Duration(d)
	return &m
}

// Default sets the defaults.
func (t *TaskTemplate) Default() {
	if t.Restart.Policy == "" {
		t.Restart.Policy = RestartAlways
	}
	if t.Restart.Delay == nil {
		t.Restart.Delay = duration(time.Second)
	}
	if t.Restart.MaxDelay == nil {
		t.Restart.MaxDelay = duration(max(time.Minute, time.Duration(*t.Restart.Delay)))
	}
	if t.Restart.Window == nil {
		t.Restart.Window = duration(10 * time.Second)
	}
	if t.StopGracePeriod == nil {
		t.StopGracePeriod = duration(10 * time.Second)
	}
	t.UpdateLock.setDefaults()
	t.Readiness.Default()
	t.Liveness.Default()
	t.Startup.defaults(5 * time.Minute)
}

// Validate checks everything that does not depend on a machine.
func (t *TaskTemplate) Validate(p *meta.Problems, at string) {
	switch {
	case t.Image == "":
		p.Add(at+".image", "is required, e.g. registry.example.org/web:1.2")
	default:
		checkImageReference(p, at+".image", t.Image)
	}
	if why := meta.CheckName(t.ImageCredentials); t.ImageCredentials != "" && why != "" {
		p.Add(at+".imageCredentials", "%s; it is the name of a Secret", why)
	}
	checkPlatform(p, at+".platform", t.Platform)
	checkWords(p, at+".command", t.Command)
	checkWords(p, at+".args", t.Args)
	t.Env.validate(p, at+".env")
	validateEnvFrom(p, at+".envFrom", t.EnvFrom)
	t.checkIdentity(p, at)
	if t.WorkingDir != "" && (!path.IsAbs(t.WorkingDir) || strings.ContainsRune(t.WorkingDir, 0)) {
		p.Add(at+".workingDir", "%q is not absolute; it must begin with '/'", t.WorkingDir)
	}
	if t.User != "" && !userForm().MatchString(t.User) {
		p.Add(at+".user", "%q is not a valid user; write name, uid, name:group or uid:gid", t.User)
	}
	t.checkHostname(p, at+".hostname")
	checkGroups(p, at+".supplementalGroups", t.SupplementalGroups)
	t.Resources.validate(p, at+".resources")
	t.Restart.validate(p, at+".restart")
	t.checkMounts(p, at+".mounts")
	checkMemorySize(p, at+".shmSize", t.ShmSize)
	t.Ulimits.validate(p, at+".ulimits")
	t.Logging.validate(p, at+".logging")
	t.checkOptions(p, at)
	t.checkUpdateLock(p, at)
	t.checkAPISocket(p, at)
	t.checkDockerSocket(p, at+".dockerSocket")
	for _, name := range meta.SortedKeys(t.Checks()) {
		t.Checks()[name].Validate(p, at+"."+name)
	}
	if t.StopSignal != "" && !slices.Contains(stopSignals, t.StopSignal) {
		p.Add(at+".stopSignal", "%s", notAllowed(t.StopSignal, stopSignals))
	}
	if g := t.StopGracePeriod; g != nil && *g > maxGracePeriod {
		p.Add(at+".stopGracePeriod", "%s is too long; at most 100 years are allowed", *g)
	}
	t.checkContainers(p, at)
	meta.CheckLabels(p, at+".labels", t.Labels)
}

func checkWords(p *meta.Problems, at string, words []string) {
	if len(words) > MaxArgs {
		p.Add(at, "has %d entries; at most %d are allowed", len(words), MaxArgs)
	}
	for i, w := range words {
		if strings.ContainsRune(w, 0) {
			p.Add(at+index(i), "contains a zero byte")
		}
	}
	if strings.HasSuffix(at, "command") && len(words) > 0 && words[0] == "" {
		p.Add(at+"[0]", "is empty; it must name the program to run")
	}
}

func (r *Resources) validate(p *meta.Problems, at string) {
	r.checkCPUs(p, at)
	l, v := r.Limits, r.Reservations
	if l.CPU != 0 && l.CPU < MinCPU {
		p.Add(at+".limits.cpu", "%s is too small; at least %s is needed", l.CPU, MinCPU)
	}
	if l.Memory != 0 && l.Memory < MinMemory {
		p.Add(at+".limits.memory", "%s is too small; at least %s is needed", l.Memory, MinMemory)
	}
	if l.Disk != 0 && l.Disk < MinDisk {
		p.Add(at+".limits.disk", "%s is too small; at least %s is needed", l.Disk, MinDisk)
	}
	if v.Disk != 0 && v.Disk < MinDisk {
		p.Add(at+".reservations.disk", "%s is too small; at least %s is needed", v.Disk, MinDisk)
	}
	if l.Pids < 0 || v.Pids < 0 {
		p.Add(at, "pids is negative; write a number of processes from 1, or leave it out")
	}
	if l.CPU != 0 && v.CPU > l.CPU {
		p.Add(at+".reservations.cpu", "%s is above the limit of %s", v.CPU, l.CPU)
	}
	if l.Memory != 0 && v.Memory > l.Memory {
		p.Add(at+".reservations.memory", "%s is above the limit of %s", v.Memory, l.Memory)
	}
	if l.Pids > 0 && v.Pids > l.Pids {
		p.Add(at+".reservations.pids", "%d is above the limit of %d", v.Pids, l.Pids)
	}
}

func (r *Restart) validate(p *meta.Problems, at string) {
	policies := []string{string(RestartAlways), string(RestartOnFailure), string(RestartNever)}
	if !slices.Contains(policies, string(r.Policy)) {
		p.Add(at+".policy", "%s", notAllowed(string(r.Policy), policies))
	}
	if r.MaxAttempts < 0 {
		p.Add(at+".maxAttempts", "%d is negative; write 0 for no limit, or the number of consecutive failures to allow", r.MaxAttempts)
	}
	if r.Delay != nil && r.MaxDelay != nil && *r.Delay > *r.MaxDelay {
		p.Add(at+".maxDelay", "%s is below delay (%s)", *r.MaxDelay, *r.Delay)
	}
}

func notAllowed(got string, allowed []string) string {
	for _, a := range allowed {
		if strings.EqualFold(a, got) || a == "SIG"+strings.ToUpper(got) {
			return fmt.Sprintf("%q is not allowed; did you mean %q?", got, a)
		}
	}
	if s := meta.Suggest(got, allowed); s != "" {
		return fmt.Sprintf("%q is not allowed; did you mean %q?", got, s)
	}
	return fmt.Sprintf("%q is not allowed; use one of %s", got, strings.Join(allowed, ", "))
}

// ImageName returns the canonical name of an image: hello, hello:latest and docker.io/library/hello are all hello:latest. It only
// looks at the text, since it is called for each task and node.
func ImageName(ref string) string {
	for _, host := range []string{"index.docker.io/", "docker.io/", "library/"} {
		ref = strings.TrimPrefix(ref, host)
	}
	if strings.ContainsAny(ref[strings.LastIndexByte(ref, '/')+1:], ":@") {
		return ref
	}
	return ref + ":latest"
}

// ImageDigest returns the digest in a reference, or "".
func ImageDigest(ref string) string {
	_, digest, _ := strings.Cut(ref, "@")
	return digest
}

// NamesImage reports whether a task runs or mounts an image, given by its full name or its digest.
func NamesImage(t *Task, image string) bool {
	names := func(ref string) bool {
		return ref != "" && (ImageDigest(ref) == image || ImageName(ref) == ImageName(image))
	}
	return t.Spec.ImageDigest == image || slices.ContainsFunc(t.Spec.AllImages(), names) || pinsImage(t, image)
}

// HasImage reports whether a node has the image of a task.
func HasImage(n *Node, t *Task) bool {
	_, has := slices.BinarySearch(n.Status.Images, cmp.Or(t.Spec.ImageDigest, ImageDigest(t.Spec.Image), ImageName(t.Spec.Image)))
	return has
}
