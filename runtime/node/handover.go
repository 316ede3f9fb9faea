package node

import (
	"errors"
	"net"
	"os"
	"strconv"
	"syscall"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/upgrade/guard"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/server"
)

// handover passes to the process that replaces this one what is on no disk: the node's socket and the unlock key.
type handover struct {
	log             logr.Logger
	runDir, keysDir string
	listener        net.Listener
	socket          *os.File // of the listener, once it is detached
}

// listen opens the node's socket, or takes over that of the process before.
func (h *handover) listen() (net.Listener, error) {
	fd, err := strconv.Atoi(os.Getenv(guard.SocketVariable))
	if err == nil {
		_ = os.Unsetenv(guard.SocketVariable)
		h.listener, err = server.AttachUnix(h.runDir, os.NewFile(uintptr(fd), guard.SocketVariable))
	}
	if err != nil {
		h.listener, err = server.ListenUnix(h.runDir)
	}
	return h.listener, err
}

// keepSocket keeps the socket open when the API stops.
func (h *handover) keepSocket() {
	var err error
	if h.socket, err = server.Detach(h.listener); err != nil {
		h.log.Error(err, "commands will not find this node until it has restarted")
	}
}

// environment returns the variables for the next process.
func (h *handover) environment() (variables []string) {
	if h.socket != nil {
		if fd, err := unix.Dup(int(h.socket.Fd())); err == nil { // a copy that the next process inherits
			variables = append(variables, guard.SocketVariable+"="+strconv.Itoa(fd))
		}
	}
	key := pki.UnlockKeyInMemory(h.keysDir)
	if key == "" {
		return variables
	}
	var pipe [2]int
	err := syscall.Pipe(pipe[:])
	if err == nil {
		_, err = syscall.Write(pipe[1], []byte(key))
		err = errors.Join(err, syscall.Close(pipe[1]))
	}
	if err != nil {
		h.log.Error(err, "cannot hand over the unlock key; the next process starts locked")
		return variables
	}
	return append(variables, guard.KeyVariable+"="+strconv.Itoa(pipe[0]))
}

// takeUnlockKey takes the unlock key from the process before. Without it this one starts locked.
func (h *handover) takeUnlockKey() {
	key := guard.TakeKey()
	if key == "" {
		return
	}
	if err := pki.SetUnlockKey(h.keysDir, key); err != nil {
		h.log.Error(err, "the unlock key was not handed over")
	}
}
