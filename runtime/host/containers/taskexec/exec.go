package taskexec

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/moby/sys/signal"
	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/prometheus/procfs"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

const (
	// stepTimeout bounds the start of a command and each step of its end.
	stepTimeout = 30 * time.Second
	// idleTimeout is how long a command that has ended may write nothing until its output counts as complete, though a process that it left holds it
	// open.
	idleTimeout = time.Second
	idlePolls   = 10 // in that time
	// reapTimeout is how long init may take to clean up after a command that was killed.
	reapTimeout = 5 * time.Second
	// retryDelay is the pause before a shim that did not answer is asked again.
	retryDelay = 100 * time.Millisecond
)

var errShimHangs = errors.New("the shim that supervises the task does not answer")

// Exec implements host.TaskExec. What the command has started and left ends with it, unless it made a session of its own.
func (t Tasks) Exec(ctx context.Context, task string, c host.Command) (int, error) {
	code := 0
	s, err := t.State(task)
	if err == nil && c.Args[0] == host.AttachProgram {
		code, err = t.attach(ctx, task, s.PID, c)
	} else if err == nil {
		code, err = t.Run(ctx, task, c)
	}
	if err != nil {
		return 0, fmt.Errorf("exec in %s: %w", task, err)
	}
	return code, nil
}

// Run is Exec for a task that may be stopping.
func (t Tasks) Run(ctx context.Context, task string, c host.Command) (int, error) {
	e, err := t.start(ctx, task, c)
	if err != nil {
		return 0, err
	}
	return e.wait(ctx)
}

// execution is a command that runs in a task.
type execution struct {
	tasks    Tasks
	task, id string
	dir      string // with its pipes; while it is there, the command may be too
	command  host.Command
	process  client.Process
	ended    <-chan client.ExitStatus
	started  chan struct{} // closed when process is set and runs
	output   activity
	reaps    bool // process is init, which ends by itself once it has reaped all that the command has started
}

// step returns a context for one step, which is finished even if the caller has gone.
func (t Tasks) step() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(t.Context), stepTimeout)
}

// start runs a command. The caller has to wait for it. After an error nothing is left of it.
func (t Tasks) start(ctx context.Context, task string, c host.Command) (*execution, error) {
	id := make([]byte, 8)
	_, _ = rand.Read(id)
	e := &execution{tasks: t, task: task, id: "exec-" + hex.EncodeToString(id), command: c, started: make(chan struct{})}
	e.dir = filepath.Join(t.Dir, task, e.id)
	if err := os.MkdirAll(e.dir, 0o700); err != nil {
		return nil, fmt.Errorf("create directory: %w", err)
	}
	if err := e.start(ctx); err != nil {
		e.removeDir()
		return nil, err
	}
	return e, nil
}

func (e *execution) removeDir() {
	_ = os.RemoveAll(e.dir)
	_ = os.Remove(filepath.Dir(e.dir)) // if it was the last one
}

// loadTask asks for the task of a container until ctx ends. containerd waits only two seconds for a shim, which a busy
// machine can exceed.
func loadTask(ctx context.Context, container client.Container) (client.Task, error) {
	for {
		switch task, err := container.Task(ctx, nil); {
		case err == nil && task.Pid() != 0: // containerd reports some failures as an empty state
			return task, nil
		case err != nil && !errdefs.IsDeadlineExceeded(err):
			return nil, fmt.Errorf("%w: %s", host.ErrNotRunning, err.Error())
		case !delay.Sleep(ctx, retryDelay):
			return nil, errShimHangs
		}
	}
}

// findTask returns the task in which the command is to run.
func (e *execution) findTask(ctx context.Context) (client.Task, error) {
	step, cancel := e.tasks.step()
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	container, err := e.tasks.Client.LoadContainer(step, e.task)
	if err != nil {
		return nil, fmt.Errorf("find container: %w", err)
	}
	defer time.AfterFunc(ReportTimeout, func() { e.tasks.Suspect(e.task) }).Stop()
	return loadTask(step, container)
}

func (e *execution) start(ctx context.Context) error {
	task, err := e.findTask(ctx) // without a slot, or a hung shim would keep other tasks from starting
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	select {
	case e.tasks.Slots <- struct{}{}:
		defer func() { <-e.tasks.Slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if errors.Is(syscall.Kill(int(task.Pid()), 0), syscall.ESRCH) { // it may have ended during the wait
		return host.ErrNotRunning
	}
	step, cancel := e.tasks.step()
	defer cancel()
	spec, err := task.Spec(step)
	if err != nil {
		return fmt.Errorf("read specification: %w", err)
	}
	command := e.command
	if runtimespec.RunsInit(command.Args) { // a probe does not know where this task has init
		command.Args = append([]string{runtimespec.InitPathOf(spec.Mounts)}, command.Args[1:]...)
	}
	process := execSpec(spec.Process, command)
	if e.id == attachID {
		if process.Args = runtimespec.AwaitedArgs(spec.Process.Args); process.Args == nil {
			return errors.New("it is not waiting for a client")
		}
		process.Args, e.reaps = runtimespec.WithReaper(spec, process.Args)
	}
	running := host.State{Name: e.task, PID: int(task.Pid())}
	if e.command.User != "" {
		if process.User, err = e.tasks.findUser(running, e.command.User); err != nil {
			return err
		}
	}
	if e.id != attachID {
		if err := passSecretEnv(process, spec.Process, command, func() ([]string, error) { return e.tasks.SecretEnv(e.task) }); err != nil {
			return err
		}
	}
	if hasUnreadablePasswd(running) {
		runtimespec.SetDefaultHome(process)
	}
	if err := e.tasks.CheckProgram(running, process); err != nil {
		return execError(err, e.command.Args[0])
	}
	if e.process, err = task.Exec(step, e.id, process, cio.NewCreator(e.streams()...)); err != nil {
		return fmt.Errorf("create process: %w", err)
	}
	if e.ended, err = e.process.Wait(e.tasks.Context); err == nil {
		err = e.process.Start(step)
	}
	if err != nil {
		_, _ = e.process.Delete(step)
		return execError(err, e.command.Args[0])
	}
	close(e.started)
	if e.command.TTY && e.command.Size.Width > 0 {
		_ = e.process.Resize(step, e.command.Size.Width, e.command.Size.Height)
	}
	return nil
}

// execSpec returns the task's own process with another command. Capabilities and limits stay, and user, directory and environment unless the command
// has its own. The seccomp profile is that of the container and holds for all its processes.
func execSpec(own *specs.Process, c host.Command) *specs.Process {
	p := *own
	p.Args, p.Terminal, p.CommandLine, p.ConsoleSize = runtimespec.WithSecretEnv(own.Args, c.Args), c.TTY, "", nil
	p.Env = runtimespec.MergeEnv(slices.Clone(own.Env), c.Env...)
	if path.IsAbs(c.Dir) {
		p.Cwd = c.Dir
	} else {
		p.Cwd = path.Join(own.Cwd, c.Dir)
	}
	if c.TTY {
		p.Env = runtimespec.MergeEnv(p.Env, "TERM="+cmp.Or(c.Term, "xterm"))
		if c.Size.Width > 0 {
			p.ConsoleSize = &specs.Box{Width: uint(c.Size.Width), Height: uint(c.Size.Height)}
		}
	}
	return &p
}

// execError tells a missing command from other failures.
func execError(err error, command string) error {
	text := err.Error()
	for _, cause := range []string{
		"executable file not found in $PATH", "no such file or directory", "permission denied", "is a directory", "exec format error",
	} {
		if strings.Contains(text, "exec: ") && strings.HasSuffix(text, cause) || strings.HasSuffix(text, "exec format error") {
			return fmt.Errorf("%w: %q: %s", host.ErrNoCommand, command, cause)
		}
	}
	if strings.Contains(text, "not running") || strings.Contains(text, "stopped state") {
		return host.ErrNotRunning
	}
	if _, short, found := strings.Cut(text, "exec failed: "); found {
		text = short
	}
	return fmt.Errorf("start process: %s", text)
}

// wait passes events on until the command has ended, or kills it when ctx ends, and waits for the last of its output.
func (e *execution) wait(ctx context.Context) (int, error) {
	defer e.delete()
	waiting, reported := context.WithCancel(e.tasks.Context)
	defer reported()
	go e.expectReport(waiting)
	done := ctx.Done()
	var overdue <-chan time.Time
	for {
		select {
		case s := <-e.ended:
			reported()
			e.killSession()
			err := e.drain(ctx)
			if s.Error() != nil {
				return 0, fmt.Errorf("%w any more: %v", host.ErrNotRunning, s.Error())
			}
			if ctx.Err() != nil {
				return 0, context.Cause(ctx)
			}
			return int(s.ExitCode()), err
		case x, ok := <-e.command.Events:
			if !ok {
				e.command.Events = nil
				continue
			}
			e.handle(x)
		case <-done:
			done = nil
			e.killSession()
			if e.reaps {
				overdue = time.After(reapTimeout)
			} else {
				e.kill(syscall.SIGKILL)
			}
		case <-overdue:
			e.kill(syscall.SIGKILL)
		}
	}
}

// expectReport suspects the shim if the command dies and ctx does not end. Until the shim has reaped the command, the
// task's first process cannot die either, so this may be the only sign that the task has ended.
func (e *execution) expectReport(ctx context.Context) {
	if proc.Find(int(e.process.Pid())).Wait(ctx) && delay.Sleep(ctx, ReportTimeout) {
		e.tasks.Suspect(e.task)
	}
}

func (e *execution) handle(x host.CommandEvent) {
	ctx, cancel := e.tasks.step()
	defer cancel()
	if x.Signal == "" {
		_ = e.process.Resize(ctx, x.Size.Width, x.Size.Height)
		return
	}
	if s, err := signal.ParseSignal(x.Signal); err == nil {
		e.kill(s)
	}
}

// kill fails only if the process has ended.
func (e *execution) kill(s syscall.Signal) {
	ctx, cancel := e.tasks.step()
	defer cancel()
	_ = e.process.Kill(ctx, s)
}

// killSession kills what the command has started: runc makes each command the leader of a session.
func (e *execution) killSession() { killSession(e.tasks.Group(e.task), int(e.process.Pid())) }

func killSession(group string, leader int) {
	pids, err := cgroups.PIDs(group)
	if err != nil || leader <= 0 {
		return
	}
	for _, pid := range pids {
		if p, err := procfs.NewProc(pid); err == nil && pid != leader {
			if stat, err := p.Stat(); err == nil && stat.Session == leader {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
	}
}

// delete removes what containerd knows of the process. The caller does not wait for long, since it takes as long as somebody holds the output open.
func (e *execution) delete() {
	deleted := make(chan struct{})
	go func() {
		defer close(deleted)
		ctx, cancel := e.tasks.step()
		defer cancel()
		if _, err := e.process.Delete(ctx); err != nil {
			e.process.IO().Cancel()
			_ = e.process.IO().Close()
		}
		e.removeDir()
	}()
	select {
	case <-deleted:
	case <-time.After(2 * idleTimeout):
	}
}

// Stale returns the directories of all commands. At the start of a host they are those of an earlier run that was killed.
func (t Tasks) Stale() []string {
	dirs, _ := filepath.Glob(t.Dir + "/*/*")
	return dirs
}

// KillStale ends commands whose output nobody reads any more.
func (t Tasks) KillStale(dirs []string) {
	retries, cancel := context.WithTimeout(t.Context, stepTimeout) // one limit for all, since no task starts meanwhile
	defer cancel()
	for _, dir := range dirs {
		e := execution{tasks: t, task: filepath.Base(filepath.Dir(dir)), id: filepath.Base(dir), dir: dir}
		err := e.killStale()
		for errdefs.IsDeadlineExceeded(err) && delay.Sleep(retries, retryDelay) { // a slow shim; see loadTask
			err = e.killStale()
		}
		if t.Context.Err() != nil {
			return // the next run finds the directories
		}
		if err != nil && !errdefs.IsNotFound(err) {
			t.Log.Error(err, "cannot stop a command left by an earlier run", "dir", dir)
		}
		e.removeDir()
	}
}

func (e *execution) killStale() error {
	ctx, cancel := context.WithTimeout(e.tasks.Context, stepTimeout)
	defer cancel()
	container, err := e.tasks.Client.LoadContainer(ctx, e.task)
	if err != nil {
		return err
	}
	task, err := container.Task(ctx, nil)
	if err != nil {
		return err
	}
	p, err := task.LoadProcess(ctx, e.id, nil)
	if err != nil {
		return err
	}
	// containerd's Process knows its PID only if it was started through it.
	r, err := e.tasks.Client.TaskService().Get(ctx, &tasks.GetRequest{ContainerID: e.task, ExecID: e.id})
	if err != nil {
		return errgrpc.ToNative(err)
	}
	if r.Process.Status == tasktypes.Status_UNKNOWN { // which is how containerd reports a timeout for a command
		return context.DeadlineExceeded
	}
	if e.id == attachID {
		defer endWaiting(int(task.Pid()))
	}
	killSession(e.tasks.Group(e.task), int(r.Process.Pid))
	if ended, err := p.Wait(ctx); err == nil && p.Kill(ctx, syscall.SIGKILL) == nil {
		chans.Wait(ctx, ended)
	}
	_, err = p.Delete(ctx)
	return err
}
