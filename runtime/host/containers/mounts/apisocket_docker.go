package mounts

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/osfile"
)

// DockerKeeperName is the name of the daemon that keeps the Docker socket of a task open while warren is gone, so that
// requests wait for the next one. caddy-docker-proxy drops all its sites when a request fails.
const DockerKeeperName = "socket-keeper"

// dockerSocketPath returns what a task mounts, below the directory of its files. Programs learn the ID of their container
// from a mount whose source has this form.
func dockerSocketPath(files, id string) string {
	return filepath.Join(files, "api", "containers", id, "docker.sock")
}

// DockerSocket is the Docker socket of a task.
type DockerSocket struct {
	RunDir string // of the node
	Files  string // the directory of the task's files
	// OnRunning, if set, is called with the process ID of the keeper.
	OnRunning func(pid int)
	Log       logr.Logger
}

// path is where every release creates the socket. So one that knows no keeper ends it, too, instead of leaving
// requests to wait there for ever.
func (d DockerSocket) path() string { return filepath.Join(d.Files, "api", "docker", "docker.sock") }

func (d DockerSocket) keeperName() string {
	sum := sha256.Sum256([]byte(filepath.Base(d.Files)))
	return fmt.Sprintf("%s-%x", DockerKeeperName, sum[:8])
}

// Open returns the socket that the keeper has. Without one, it creates a socket at dockerSocketPath, and calls mount with that.
func (d DockerSocket) Open(ctx context.Context, id string, mount func(source string) error) (net.Listener, error) {
	if kept, err := daemon.Files(d.RunDir, d.keeperName(), 1); err == nil {
		f := os.NewFile(uintptr(kept[0]), "socket")
		defer f.Close()
		return net.FileListener(f)
	}
	if err := d.Remove(ctx); err != nil {
		return nil, err
	}
	l, err := listen(filepath.Split(d.path()))
	if err != nil {
		return nil, fmt.Errorf("create the Docker socket: %w", err)
	}
	source := dockerSocketPath(d.Files, id)
	if err = errors.Join(os.MkdirAll(filepath.Dir(source), 0o700), osfile.Remove(source)); err == nil {
		err = os.Link(d.path(), source)
	}
	if err == nil {
		err = mount(source)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	// It starts last, so that a socket with a keeper is one that the task has.
	if err := d.keep(ctx, l); err != nil {
		d.Log.Error(err, "the Docker socket of a task will refuse connections while warren is stopped")
	}
	return l, nil
}

func (d DockerSocket) keep(ctx context.Context, l *net.UnixListener) error {
	fd, err := daemon.Dup(l)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	keeper := daemon.Program{Name: d.keeperName(), Command: DockerKeeperName, RunDir: d.RunDir, Args: []string{d.path()},
		Env: []string{"GOMAXPROCS=1"}, Files: []int{fd}, OnRunning: d.OnRunning}
	_, err = keeper.Ensure(ctx)
	return errors.Join(err, unix.SetNonblock(fd, true)) // passing it on has made it block
}

// Remove stops the keeper, if there is one.
func (d DockerSocket) Remove(ctx context.Context) error {
	return daemon.Remove(ctx, d.RunDir, d.keeperName())
}

// KeepDockerSocket is the keeper. It only has the socket open, until the file that its argument names is deleted.
func KeepDockerSocket(self *daemon.Process, args []string) error {
	if len(args) != 1 {
		return errors.New("needs the path of a socket")
	}
	events, err := unix.InotifyInit1(unix.IN_NONBLOCK)
	if err != nil {
		return os.NewSyscallError("inotify_init1", err)
	}
	if _, err := unix.InotifyAddWatch(events, filepath.Dir(args[0]), unix.IN_DELETE); err != nil {
		return os.NewSyscallError("inotify_add_watch", err)
	}
	if err := self.Ready(); err != nil {
		return err
	}
	_, err = os.NewFile(uintptr(events), "inotify").Read(make([]byte, unix.SizeofInotifyEvent+unix.NAME_MAX+1))
	return err
}
