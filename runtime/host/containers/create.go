package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/moby/sys/signal"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/logstore"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/host/volumes/shares"
	"warren.io/warren/runtime/internal/chans"
)

// errInvalid marks a task that cannot run as it is written, on any node.
var errInvalid = ociarchive.ErrInvalid

// Start implements lifecycle.Driver.
func (w *worker) Start() error {
	if !chans.Send(w.h.ctx, w.h.createSlots, struct{}{}) {
		return lifecycle.ErrStartOver
	}
	defer func() { <-w.h.createSlots }()
	if now := w.desired(); now == nil || now.Ended {
		return lifecycle.ErrStartOver
	}
	want, since := *w.life.Task, time.Now()
	want.Template.ImageCredentials = "" // they do not get into the container
	if err := w.create(want, w.image); err != nil {
		return err
	}
	w.isGuarded = true
	w.h.hostPaths.Remember(&want)
	w.noteRunning()
	w.h.cfg.OnMeasurement(host.Measurement{Kind: host.TaskStart, Outcome: "started", Restart: want.Attempt > 1, Duration: time.Since(since)})
	w.warnOnce(want)
	return nil
}

// classify tells the lifecycle what an error of a start means.
func (w *worker) classify(err error) error {
	f := lifecycle.Failure{Phase: host.Rejected, Message: err.Error()}
	switch {
	case errors.Is(err, shares.ErrNoLease) && mayNeedLease(w.life.Task):
		return lifecycle.ErrStartOver
	case errors.Is(err, errOwnerEnded), w.hasLost(w.life.Task.Namespaces.Owner):
		f.Phase, f.Reason = host.Failed, host.ReasonNamespaceLost
	case errors.Is(err, errInvalid):
		f.Reason = host.ReasonInvalidSpec
	default:
		return err
	}
	if command, ok := errors.AsType[shims.CommandError](err); ok {
		f.ExitCode = command.ExitCode()
	}
	return f
}

// warnOnce reports what a task has to run without, when this run of warren first starts it.
// The number of the attempt does not tell, since the earlier ones may have failed to start.
func (w *worker) warnOnce(want host.Task) {
	if w.warnedUID == want.UID {
		return
	}
	w.warnedUID = want.UID
	if ignored := w.h.support.Ignored(want.Template.Resources); len(ignored) > 0 {
		w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonNotEnforced, Message: strings.Join(ignored, "; ")})
	}
	if len(w.life.Unmounted) > 0 {
		w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonUnmounted, Message: "nothing is mounted at " +
			strings.Join(w.life.Unmounted, " and ") + ", which the image declares as a volume; data written there is lost with the container"})
	}
}

// createTimeout is far more than a start takes.
const createTimeout = 2 * time.Minute

// unpackTimeout is the same for a task with a large directory, on a slow disk.
const unpackTimeout = time.Hour

// create makes the container and starts it. It does not stop half-way when the host is closed: a start is short, and then nothing has to be cleaned
// up.
func (w *worker) create(want host.Task, img *images.Image) error {
	limit := createTimeout
	if len(want.Template.ArchiveImages()) > 0 {
		limit = unpackTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.h.ctx), limit)
	defer cancel()
	w.h.orphans.sweeping.RLock()
	defer w.h.orphans.sweeping.RUnlock()
	defer w.h.room.Borrow(reserve.PurposeOf(want)).EndAfter(reserve.SettleTime) // not before the lock: a sweep borrows, too
	spec, rootfs, made, err := w.prepare(ctx, want, img)
	if err != nil {
		return err
	}
	defer made.Close()
	defer mounts.UnmountShm(w.h.paths.SharedShm(w.name))
	if err := w.shareNamespaces(want, spec); err != nil {
		return err
	}
	w.h.shims.Forget(w.name)
	if !w.needsOwnShim(want, spec) {
		w.h.shims.Assign(want, spec, w.h.programs.Shim)
	}
	if err := w.putContainer(ctx, want, img.Name, spec); err != nil {
		return err
	}
	w.setLogOrigin(&want)
	if err := w.h.logs.BeginAttempt(w.name, w.life.Attempt); err != nil {
		w.h.log.Error(err, "cannot record the start of an attempt in its log", "task", w.name)
	}
	w.reportedOOMKills = cgroups.OOMKills(w.h.groups.Group(w.name)) // of an earlier attempt, if its group was left
	if err := w.start(ctx, rootfs, spec.Process, want, made); err != nil {
		return err
	}
	w.h.reserveMemory()
	return nil
}

// prepare makes everything that the container refers to.
func (w *worker) prepare(ctx context.Context, want host.Task, img *images.Image) (*specs.Spec, []mount.Mount, *mounts.Set, error) {
	if err := expandTemplates(&want, w.h.cfg.NodeName); err != nil {
		return nil, nil, nil, err
	}
	if err := w.h.groups.CheckCPUSet(want.Template.Resources.CPUSet); err != nil {
		return nil, nil, nil, fmt.Errorf("%w: %w", errInvalid, err)
	}
	// The signal is stored, so that a restarted node can stop the task without the image.
	if s := cmp.Or(want.Template.StopSignal, img.Config.StopSignal); s != "" {
		if _, err := signal.ParseSignal(s); err != nil {
			return nil, nil, nil, fmt.Errorf("%w: unknown stop signal %q", errInvalid, s)
		}
		w.life.StopSignal = s
	}
	network := w.attachment
	err := w.h.etc.WriteHosts(want, runtimespec.Hostname(want), network)
	if err := cmp.Or(err, w.h.etc.WriteResolvConf(want, &network)); err != nil {
		return nil, nil, nil, err
	}
	rootfs, err := w.h.roots.Make(ctx, w.root(), img)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("create root file system: %w", err)
	}
	found, err := w.h.users.Find(ctx, &want.Template, img, rootfs, w.life.KeepFiles && w.life.Attempt > 1)
	if err != nil {
		return nil, nil, nil, err
	}
	usr := found.User
	env, err := w.h.sources.Environment(want, network)
	if err != nil {
		return nil, nil, nil, err
	}
	made, err := w.h.mounts.Make(ctx, want, usr, rootfs)
	if err != nil {
		return nil, nil, nil, err
	}
	want.Template = env.Template
	want.Template.Readiness = cmp.Or(want.Template.Readiness, w.life.Readiness) // the image's check needs init, too
	if limits := &want.Template.Resources.Limits; limits.Pids == 0 {
		limits.Pids = w.h.short.DefaultPIDLimit()
	}
	secretEnv, secretArgs := env.HasSecrets()
	spec, err := runtimespec.Build(runtimespec.Input{
		Task: want, Image: img.Config, User: usr, Attachment: network, Node: w.h.cfg.NodeName, Cgroup: w.h.groups.NewGroup(w.name),
		Files: w.h.paths.TaskFiles(w.name), Secrets: w.h.sources.Path(w.name), SecretEnv: secretEnv, SecretArgs: secretArgs,
		Uploads: w.h.mounts.UploadsOf(want), Init: w.h.programs.Init, Mounts: made.List,
		Support: w.h.support, AppArmor: w.h.appArmor.Load(), Limits: runtimespec.ReadProcessLimits(),
	})
	if err == nil && w.h.short.IsOff() {
		spec.Process.OOMScoreAdj = new(0)
	}
	if err == nil && found.UnreadablePasswd {
		runtimespec.SetDefaultHome(spec.Process)
	}
	if err == nil {
		err = w.h.mounts.CopySharedFiles(want, spec, w.h.programs.Init)
	}
	if err == nil {
		err = w.h.mounts.MakeWritable(want, spec)
	}
	if err == nil {
		err = w.h.sources.WriteEnvironment(w.name, env, usr)
	}
	if err == nil && len(w.devices) > 0 {
		err = w.h.cfg.Devices.Inject(ctx, spec, w.devices)
	}
	if err != nil {
		made.Close()
	}
	return spec, rootfs, made, err
}

// start makes the task's process and lets it run.
func (w *worker) start(ctx context.Context, rootfs []mount.Mount, process *specs.Process, want host.Task, mounted *mounts.Set) error {
	q := logstore.ShimQuery(&want, w.h.paths.TaskFiles(w.name))
	if want.Template.Stdin {
		q.Set("stdin", "open")
	}
	if _, leased := w.h.shares.Leases().Get(w.name); leased {
		q.Set("lease", w.h.shares.Leases().Path(w.name))
	}
	out := (&url.URL{Scheme: "warrenlog", Path: w.h.paths.TaskLogs(w.name), RawQuery: q.Encode()}).String()
	request := &tasks.CreateTaskRequest{ContainerID: w.name, Stdout: out, Stderr: out, Terminal: process.Terminal}
	for _, m := range rootfs {
		request.Rootfs = append(request.Rootfs, &types.Mount{Type: m.Type, Source: m.Source, Target: m.Target, Options: m.Options})
	}
	defer w.h.shims.CheckIfSlow(w.name)()
	pid, err := w.h.shims.Create(ctx, request)
	if err != nil {
		if ctx.Err() != nil { // a shared shim may still be at work on it
			w.h.shims.Retire(w.name)
		}
		return shims.StartError(err)
	}
	made := host.State{Name: w.name, PID: pid}
	if err := mounted.Verify(w.h.exec, made); err != nil {
		return err
	}
	if err := w.h.exec.CheckProgram(made, process); err != nil {
		return shims.CommandError(err.Error())
	}
	if err := w.checkNotForced(); err != nil {
		return err
	}
	if err := w.h.shares.GuardLease(&want, pid, w.h.programs.Shim); err != nil {
		return err
	}
	_ = os.Remove(w.h.paths.VolumeStop(w.name)) // one that is left is about an earlier process
	w.awaitExit(pid)
	r, err := w.h.client.TaskService().Start(ctx, &tasks.StartRequest{ContainerID: w.name})
	if err != nil {
		w.exit = nil
		return shims.StartError(err)
	}
	w.life.PID = int(r.Pid)
	w.life.Started = time.Now()
	return nil
}

// needsOwnShim reports whether a container must not depend on others, or could hold them up.
func (w *worker) needsOwnShim(want host.Task, spec *specs.Spec) bool {
	if w.h.cfg.Socket != "" { // the shims and bundles of an existing containerd are not ours
		return true
	}
	if want.Template.HostPID || want.Namespaces.PID { // its shim kills what is left of it, and has to wait for that
		return true
	}
	if _, leased := w.h.shares.Leases().Get(w.name); leased { // nothing may delay its end
		return true
	}
	mayBlockInKernel := w.h.shares.HasShares(w.name) || len(want.Template.Devices) > 0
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
