package shares

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/delay"
)

// childName is the name under which this program serves as a child.
const childName = "warren-shares"

// child is a process for the system calls that wait for a file server. Some of these waits ignore SIGKILL. In
// this process they would hold on to its locks and ports, so that the node could not start again without the server.
//
// Each call has a connection of its own, which reaches the child through the control socket.
type child struct {
	executable string
	linger     time.Duration // after the last call
	restart    time.Duration // until a held file goes to the successor of a child that has died

	mu          sync.Mutex
	log         logr.Logger
	control     *os.File // nil if no child runs
	pid         int
	calls       int
	idle        *time.Timer
	cannotStart bool // as was logged
}

var defaultChild = &child{executable: "/proc/self/exe", linger: time.Minute, restart: 5 * time.Second}

func (c *child) setLog(log logr.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = log
}

// errChildExited leaves open whether a call was made.
var errChildExited = errors.New("the process " + childName + " has exited")

type operation int

const (
	opMount operation = iota + 1
	opUnmount
	opStatfs
	opSyncfs
)

// request is a system call.
type request struct {
	Op                operation
	Dir, Source, Type string
	Flags             uintptr
	Data              []byte // may contain a password
	file              *os.File
}

func (r request) run() error {
	switch r.Op {
	case opMount:
		return unix.Mount(r.Source, r.Dir, r.Type, r.Flags, string(r.Data))
	case opUnmount:
		return unix.Unmount(r.Dir, int(r.Flags))
	case opStatfs:
		return unix.Statfs(r.Dir, new(unix.Statfs_t))
	case opSyncfs:
		return unix.Syncfs(int(r.file.Fd()))
	}
	return unix.ENOSYS
}

// call makes a system call in the child, or in this process if no child can be started.
func (c *child) call(r request) error {
	conn, pid, err := c.connect(r.file)
	if err != nil {
		return r.run()
	}
	defer c.disconnect(conn)
	var errno unix.Errno
	if json.NewEncoder(conn).Encode(r) != nil || !awaitReply(conn, pid) || json.NewDecoder(conn).Decode(&errno) != nil {
		return errChildExited
	}
	if errno != 0 {
		return errno
	}
	return nil
}

// hold keeps a file open in the child, or in its successors, until release is called or this process exits.
// Whoever closes the last file of a detached mount completes its unmount.
func (c *child) hold(file *os.File) (release func()) {
	held, release := context.WithCancel(context.Background())
	conn, _, err := c.connect(file)
	go func() {
		for ; ; conn, _, err = c.connect(file) {
			if err == nil {
				awaitClose(held, conn)
				c.disconnect(conn)
			}
			if !delay.Sleep(held, c.restart) {
				return
			}
		}
	}()
	return release
}

// awaitClose returns when the child has closed a connection on which it sends nothing, or ctx is done.
func awaitClose(ctx context.Context, conn *os.File) {
	// Close would not interrupt the read, since the socket is blocking.
	stop := context.AfterFunc(ctx, func() {
		_ = withDescriptor(conn, func(fd int) error { return unix.Shutdown(fd, unix.SHUT_RDWR) })
	})
	defer stop()
	_, _ = io.Copy(io.Discard, conn)
}

// withDescriptor calls f unless the file is closed. The descriptor stays valid until f returns.
func withDescriptor(file *os.File, f func(fd int) error) error {
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	if err := raw.Control(func(fd uintptr) { result = f(int(fd)) }); err != nil {
		return err
	}
	return result
}

// connect passes a new connection to the child, with a file unless that is nil.
func (c *child) connect(file *os.File) (conn *os.File, pid int, _ error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, 0, err
	}
	defer theirs.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if file == nil {
		err = c.send(int(theirs.Fd()))
	} else {
		err = withDescriptor(file, func(fd int) error { return c.send(int(theirs.Fd()), fd) })
	}
	if err != nil {
		c.stopIfIdle()
		return nil, 0, errors.Join(err, ours.Close())
	}
	c.calls++
	return ours, c.pid, nil
}

// send starts a child if there is none, or if it has died. The caller holds the lock.
func (c *child) send(fds ...int) error {
	try := func() error {
		return unix.Sendmsg(int(c.control.Fd()), []byte{0}, unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL)
	}
	if c.control != nil && !isZombie(c.pid) {
		if err := try(); !isAny(err, unix.EPIPE, unix.ECONNRESET) {
			return err
		}
	}
	c.stop()
	err := c.start()
	if err != nil && !c.cannotStart {
		c.log.Error(err, "cannot start "+childName+"; a silent file server may keep this node from restarting")
	}
	if c.cannotStart = err != nil; c.cannotStart {
		return err
	}
	return try()
}

func (c *child) disconnect(conn *os.File) {
	conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls--
	if c.idle != nil {
		c.idle.Stop()
	}
	c.idle = time.AfterFunc(c.linger, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.stopIfIdle()
	})
}

func (c *child) stopIfIdle() {
	if c.calls == 0 {
		c.stop()
	}
}

func (c *child) stop() {
	if c.control != nil {
		c.control.Close()
		c.control = nil
	}
}

func (c *child) start() error {
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer theirs.Close()
	cmd := &exec.Cmd{Path: c.executable, Args: []string{childName}, Stdin: theirs, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := cmd.Start(); err != nil {
		return errors.Join(err, ours.Close())
	}
	c.control, c.pid = ours, cmd.Process.Pid
	log := c.log
	go func() {
		if err := cmd.Wait(); err != nil {
			log.Error(err, childName+" has died; file servers count as silent until its successor has probed them")
		}
	}()
	return nil
}

// awaitReply waits until conn is readable. It returns false if the child was killed but cannot exit: a thread that
// hangs keeps its sockets open, and nothing reports that state.
func awaitReply(conn *os.File, pid int) bool {
	const intervalMillis = 2000
	for {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(conn.Fd()), Events: unix.POLLIN}}, intervalMillis); n > 0 {
			return true
		}
		if isZombie(pid) {
			return false
		}
	}
}

// isZombie reports whether the first thread of a process has exited. In the child, that one makes no calls to servers.
func isZombie(pid int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return bytes.Contains(stat, []byte(") Z "))
}

func socketPair() (a, b *os.File, _ error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(fds[0]), childName), os.NewFile(uintptr(fds[1]), childName), nil
}

// init makes every program that mounts shares serve as its own child, until the control socket is closed.
func init() {
	if len(os.Args) != 1 || os.Args[0] != childName {
		return
	}
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) // a core file would have passwords
	for {
		fds, err := receiveFiles(unix.Stdin)
		if err != nil {
			os.Exit(0) //nolint:forbidigo // this is the main function of the child
		}
		go serveCall(fds)
	}
}

func receiveFiles(control int) ([]int, error) {
	rights := make([]byte, len(unix.UnixRights(0, 0)))
	_, n, flags, _, err := unix.Recvmsg(control, make([]byte, 1), rights, 0)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(rights[:n])
	if err != nil || len(messages) == 0 || flags&unix.MSG_CTRUNC != 0 {
		return nil, io.EOF
	}
	return unix.ParseUnixRights(&messages[0])
}

func serveCall(fds []int) {
	conn := os.NewFile(uintptr(fds[0]), "call")
	defer conn.Close()
	var r request
	if len(fds) > 1 {
		r.file = os.NewFile(uintptr(fds[1]), "share")
		defer r.file.Close()
	}
	if json.NewDecoder(conn).Decode(&r) != nil {
		return // as at the end of hold
	}
	errno, _ := errors.AsType[unix.Errno](r.run())
	_ = json.NewEncoder(conn).Encode(errno) // fails if the parent is gone
}
