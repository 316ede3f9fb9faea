package containerd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/typeurl/v2"
	"github.com/moby/sys/signal"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/cgroups"
	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/internal/logstore"
	"warren.io/warren/runtime/host/containerd/internal/mounts"
	"warren.io/warren/runtime/host/containerd/internal/shims"
	"warren.io/warren/runtime/host/containerd/runtimespec"
	"warren.io/warren/runtime/host/internal/fulldisk"
)

// container has what containerd and the machine have of a task. Only its worker uses it.
type container struct {
	h    *Host
	name string
	rec  *record // of the attempt that is or was there; nil if there is nothing
	// shimUnknown: a run that was killed was making the container, so there may be a shim that containerd does not know; or the shim was killed while
	// the task was being stopped, so there may be a process without one.
	shimUnknown      bool
	exit             <-chan exitStatus // of the running process; nil if none runs
	pid              int               // of the running process
	reportedOOMKills int
	hasLogOrigin     bool
	hotplug          hotplug
	stopAPI          context.CancelFunc // nil unless its API socket is served
	supervision
}

// createTimeout is far more than a start takes.
const createTimeout = 2 * time.Minute

// create makes the container and starts it. It does not stop half-way when the host is closed: a start is short, and then nothing has to be cleaned
// up.
func (c *container) create(want host.Task, img *images.Image) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.h.ctx), createTimeout)
	defer cancel()
	c.h.orphans.sweeping.RLock()
	defer c.h.orphans.sweeping.RUnlock()
	defer c.h.room.Borrow(fulldisk.PurposeOf(want)).EndAfter(fulldisk.SettleTime) // not before the lock: a sweep borrows, too
	spec, rootfs, made, err := c.prepare(ctx, want, img)
	if err != nil {
		return err
	}
	defer made.Close()
	defer mounts.UnmountShm(c.h.paths.SharedShm(c.name))
	if err := c.shareNamespaces(want, spec); err != nil {
		return err
	}
	c.supervision = supervision{}
	c.h.shims.Forget(c.name)
	if !c.needsOwnShim(want, spec) {
		c.h.shims.Assign(want, spec, c.h.programs.Shim)
	}
	if err := c.putContainer(ctx, want, img.Name, spec); err != nil {
		return err
	}
	c.setLogOrigin(&want)
	if err := c.h.logs.BeginAttempt(c.name, c.rec.attempt); err != nil {
		c.h.log.Error(err, "cannot record the start of an attempt in its log", "task", c.name)
	}
	c.reportedOOMKills = cgroups.OOMKills(c.h.groups.Group(c.name)) // of an earlier attempt, if its group was left
	if err := c.start(ctx, rootfs, spec.Process, want, made); err != nil {
		return err
	}
	c.h.reserveMemory()
	_ = os.Remove(c.h.paths.Marker(c.name)) // if it stays, a restarted node sees all the same that the task runs
	return nil
}

// prepare makes everything that the container refers to.
func (c *container) prepare(ctx context.Context, want host.Task, img *images.Image) (*specs.Spec, []mount.Mount, *mounts.Set, error) {
	if err := expandTemplates(&want, c.h.cfg.NodeName); err != nil {
		return nil, nil, nil, err
	}
	if err := c.h.groups.CheckCPUSet(want.Template.Resources.CPUSet); err != nil {
		return nil, nil, nil, fmt.Errorf("%w: %w", errInvalid, err)
	}
	// The signal is stored, so that a restarted node can stop the task without the image.
	if s := cmp.Or(want.Template.StopSignal, img.Config.StopSignal); s != "" {
		if _, err := signal.ParseSignal(s); err != nil {
			return nil, nil, nil, fmt.Errorf("%w: unknown stop signal %q", errInvalid, s)
		}
		c.rec.signal = s
	}
	network, err := c.attachNetwork(ctx, want)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("attach to network: %w", err)
	}
	c.rec.address = network.Address.Addr()
	err = c.h.etc.WriteHosts(want, runtimespec.Hostname(want), network)
	if err := cmp.Or(err, c.h.etc.WriteResolvConf(want, &network)); err != nil {
		return nil, nil, nil, err
	}
	rootfs, err := c.h.roots.Make(ctx, c.root(), img)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("create root file system: %w", err)
	}
	found, err := c.h.users.Find(ctx, &want.Template, img, rootfs, c.rec.keepFiles && c.rec.attempt > 1)
	if err != nil {
		return nil, nil, nil, err
	}
	usr := found.User
	env, err := c.h.sources.Environment(want, network)
	if err != nil {
		return nil, nil, nil, err
	}
	c.closeAPISocket() // its files may be gone
	if err := c.openAPISocket(&want); err != nil {
		return nil, nil, nil, err
	}
	made, err := c.h.mounts.Make(ctx, want, usr, rootfs)
	if err != nil {
		return nil, nil, nil, err
	}
	want.Template = env.Template
	if limits := &want.Template.Resources.Limits; limits.Pids == 0 {
		limits.Pids = c.h.short.DefaultPIDLimit()
	}
	secretEnv, secretArgs := env.HasSecrets()
	spec, err := runtimespec.Build(runtimespec.Input{
		Task: want, Image: img.Config, User: usr, Attachment: network, Node: c.h.cfg.NodeName, Cgroup: c.h.groups.NewGroup(c.name),
		Files: c.h.paths.TaskFiles(c.name), Secrets: c.h.sources.Path(c.name), SecretEnv: secretEnv, SecretArgs: secretArgs,
		Init: c.h.programs.Init, Mounts: made.List,
		Support: c.h.support, AppArmor: c.h.appArmor.Load(), Limits: runtimespec.ReadProcessLimits(),
	})
	if err == nil && c.h.cfg.EvictionOff {
		spec.Process.OOMScoreAdj = new(0)
	}
	if err == nil && found.UnreadablePasswd {
		runtimespec.SetDefaultHome(spec.Process)
	}
	if err == nil {
		err = c.h.mounts.CopySharedFiles(want, spec, c.h.programs.Init)
	}
	if err == nil {
		err = c.h.mounts.MakeWritable(want, spec)
	}
	if err == nil {
		err = c.h.sources.WriteEnvironment(c.name, env, usr)
	}
	if err == nil {
		err = c.allocateDevices(ctx, want, spec)
	}
	if err != nil {
		made.Close()
	}
	return spec, rootfs, made, err
}

// allocateDevices gives the container the devices that the task asks for. It has them until its attempt is removed.
func (c *container) allocateDevices(ctx context.Context, want host.Task, s *specs.Spec) error {
	if len(want.Template.Devices) == 0 {
		return nil
	}
	given, err := c.h.cfg.Devices.Allocate(c.name, want.Template.Devices, c.h.namedDevices(c.name)...)
	if err != nil {
		return err
	}
	for _, d := range given {
		c.rec.devices = append(c.rec.devices, d.ID)
	}
	c.rec.heldDevices = c.h.cfg.Devices.Held(c.name)
	return c.h.cfg.Devices.Inject(ctx, s, given)
}

// putContainer writes the container's record. That of an earlier attempt is changed in place, so that there is always one.
func (c *container) putContainer(ctx context.Context, want host.Task, image string, spec *specs.Spec) error {
	data, err := typeurl.MarshalAny(spec)
	if err != nil {
		return fmt.Errorf("write specification: %w", err)
	}
	runc, err := typeurl.MarshalAny(&options.Options{BinaryName: c.h.programs.Runc, Root: c.h.paths.Runc, ShimCgroup: c.h.shims.Group()})
	if err != nil {
		return fmt.Errorf("write runtime options: %w", err)
	}
	next := containers.Container{
		ID: c.name, Image: image, Labels: c.rec.labels(want.Labels), Spec: data, Snapshotter: images.Snapshotter, SnapshotKey: c.h.roots.Key(c.root()),
		Runtime: containers.RuntimeInfo{Name: c.h.programs.Shim, Options: runc},
	}
	if err := c.h.copyRecord(next); err != nil {
		return fmt.Errorf("copy the container's record: %w", err)
	}
	store := c.h.client.ContainerService()
	if old, err := store.Get(ctx, c.name); err == nil {
		same := old.Runtime.Name == next.Runtime.Name && old.Snapshotter == next.Snapshotter
		if same && old.Runtime.Options != nil && bytes.Equal(old.Runtime.Options.GetValue(), runc.GetValue()) {
			if _, err := store.Update(ctx, next, "labels", "spec", "image", "snapshotkey"); err != nil {
				return fmt.Errorf("change container: %w", err)
			}
			return nil
		}
		// It is from an earlier release, or has only the result of an attempt that did not get this far.
		if err := store.Delete(ctx, c.name); err != nil {
			return fmt.Errorf("remove container of an earlier attempt: %w", err)
		}
	}
	if _, err = store.Create(ctx, next); err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	return nil
}

// start makes the task's process and lets it run.
func (c *container) start(ctx context.Context, rootfs []mount.Mount, process *specs.Process, want host.Task, mounted *mounts.Set) error {
	q := logstore.ShimQuery(&want, c.h.paths.TaskFiles(c.name))
	if want.Template.Stdin {
		q.Set("stdin", "open")
	}
	if _, leased := c.h.shares.Leases().Get(c.name); leased {
		q.Set("lease", c.h.shares.Leases().Path(c.name))
	}
	out := (&url.URL{Scheme: "warrenlog", Path: c.h.paths.TaskLogs(c.name), RawQuery: q.Encode()}).String()
	request := &tasks.CreateTaskRequest{ContainerID: c.name, Stdout: out, Stderr: out, Terminal: process.Terminal}
	for _, m := range rootfs {
		request.Rootfs = append(request.Rootfs, &types.Mount{Type: m.Type, Source: m.Source, Target: m.Target, Options: m.Options})
	}
	defer c.h.shims.CheckIfSlow(c.name)()
	pid, err := c.h.shims.Create(ctx, request)
	if err != nil {
		if ctx.Err() != nil { // a shared shim may still be at work on it
			c.h.shims.Retire(c.name)
		}
		return shims.StartError(err)
	}
	made := host.State{Name: c.name, PID: pid}
	if err := mounted.Verify(c.h.exec, made); err != nil {
		return err
	}
	if err := c.h.exec.CheckProgram(made, process); err != nil {
		return shims.CommandError(err.Error())
	}
	if err := c.checkNotForced(); err != nil {
		return err
	}
	if err := c.h.shares.GuardLease(&want, pid, c.h.programs.Shim); err != nil {
		return err
	}
	c.awaitExit(pid)
	r, err := c.h.client.TaskService().Start(ctx, &tasks.StartRequest{ContainerID: c.name})
	if err != nil {
		c.exit = nil
		return shims.StartError(err)
	}
	c.pid = int(r.Pid)
	c.rec.started = time.Now()
	return nil
}

// prepareFiles makes the directories of the task before it has a container. A marker says that there is none yet.
func (e *env) prepareFiles(t host.Task) error {
	p := e.paths
	if err := p.Make(); err != nil { // somebody may have removed them
		return err
	}
	for _, dir := range []string{p.TaskLogs(t.Name), p.TaskFiles(t.Name)} {
		if err := os.MkdirAll(dir, 0o755); err != nil && !fulldisk.IsNoSpace(err) { // create tries again, with the reserve
			return fmt.Errorf("create directory: %w", err)
		}
	}
	if err := os.WriteFile(p.Marker(t.Name), nil, 0o600); err != nil {
		return fmt.Errorf("create marker: %w", err)
	}
	return nil
}

// needsOwnShim reports whether a container must not depend on others, or could hold them up.
func (c *container) needsOwnShim(want host.Task, spec *specs.Spec) bool {
	if c.h.cfg.Socket != "" { // the shims and bundles of an existing containerd are not ours
		return true
	}
	if want.Template.HostPID || want.Namespaces.PID { // its shim kills what is left of it, and has to wait for that
		return true
	}
	if _, leased := c.h.shares.Leases().Get(c.name); leased { // nothing may delay its end
		return true
	}
	mayBlockInKernel := c.h.shares.HasShares(c.name) || len(want.Template.Devices) > 0
	return mayBlockInKernel || spec.Process.Terminal
}

// maxHostname is the kernel's limit.
const maxHostname = 64

// expandTemplates replaces the templates in the host name and the variables of a task that is about to start.
func expandTemplates(t *host.Task, node string) error {
	var machine unix.Utsname
	if err := unix.Uname(&machine); err != nil {
		return fmt.Errorf("read the machine's host name: %w", err)
	}
	ofNode := map[string]string{
		"Node.Hostname":              unix.ByteSliceToString(machine.Nodename[:]),
		"Node.Name":                  node,
		"Node.ID":                    node,
		"Node.Platform.Architecture": unix.ByteSliceToString(machine.Machine[:]), // x86_64, as in Swarm
		"Node.Platform.OS":           runtime.GOOS,
	}
	expand := func(text string) string {
		return v1.ExpandTemplates(t.ExpandTemplates(text), func(name string) string { return ofNode[name] })
	}
	name := expand(t.Template.Hostname)
	if len(name) > maxHostname {
		return fmt.Errorf("%w: hostname %s becomes %s, which is longer than %d characters",
			errInvalid, t.Template.Hostname, name, maxHostname)
	}
	t.Template.Hostname = name
	if t.Template.EnvTemplates {
		t.Template.Env = slices.Clone(t.Template.Env) // the desired state shares the list
		for i, v := range t.Template.Env {
			t.Template.Env[i].Value = expand(v.Value)
		}
	}
	return nil
}
