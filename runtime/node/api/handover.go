package api

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"syscall"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/pki"
)

// Variables that one process of a node sets for the next, which may be of another release.
const (
	// KeyVariable is the end of a pipe with the unlock key. An environment can be read as long as the process lives,
	// a pipe once.
	KeyVariable = "WARREN_HANDOVER"
	// SocketVariable is the node's socket, which stays open between the two processes: a command waits, and is not
	// told that warren is not running.
	SocketVariable = "WARREN_SOCKET_LEFT"
	// RestartedVariable says that this process is not the first one: a machine that has joined does not join again.
	RestartedVariable = "WARREN_STARTED_ANEW"
)

// Handover passes to the process that replaces this one what is on no disk: the node's socket and the unlock key.
type Handover struct {
	Log             logr.Logger
	RunDir, KeysDir string

	listener net.Listener
	socket   *os.File // of the listener, once it is detached
}

// Listen opens the node's socket, or takes over that of the process before.
func (h *Handover) Listen() (net.Listener, error) {
	fd, err := strconv.Atoi(os.Getenv(SocketVariable))
	if err == nil {
		_ = os.Unsetenv(SocketVariable)
		h.listener, err = server.AttachUnix(h.RunDir, os.NewFile(uintptr(fd), SocketVariable))
	}
	if err != nil {
		h.listener, err = server.ListenUnix(h.RunDir)
	}
	return h.listener, err
}

// KeepSocket keeps the socket open when the API stops.
func (h *Handover) KeepSocket() {
	var err error
	if h.socket, err = server.Detach(h.listener); err != nil {
		h.Log.Error(err, "commands will not find this node until it has restarted")
	}
}

// UnlockKey returns the unlock key, or "" if this process has none.
func (h *Handover) UnlockKey() string { return pki.UnlockKeyInMemory(h.KeysDir) }

// Environment returns the variables for the next process.
func (h *Handover) Environment() (variables []string) {
	if h.socket != nil {
		if fd, err := unix.Dup(int(h.socket.Fd())); err == nil { // a copy that the next process inherits
			variables = append(variables, SocketVariable+"="+strconv.Itoa(fd))
		}
	}
	key := h.UnlockKey()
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
		h.Log.Error(err, "cannot hand over the unlock key; the next process starts locked")
		return variables
	}
	return append(variables, KeyVariable+"="+strconv.Itoa(pipe[0]))
}

// TakeUnlockKey takes the unlock key from the process before, and from a file if one is named. Without a key this process starts locked.
func (h *Handover) TakeUnlockKey(file string) error {
	if key := TakeKey(); key != "" {
		if err := pki.SetUnlockKey(h.KeysDir, key); err != nil {
			h.Log.Error(err, "the unlock key was not handed over")
		}
	}
	if file == "" {
		return nil
	}
	text, err := textfile.Read(file)
	if err == nil {
		err = pki.SetUnlockKey(h.KeysDir, string(text))
	}
	if err != nil {
		return part.UsageError{Err: fmt.Errorf("--unlock-key-file %s: %w", file, err)}
	}
	return nil
}

// TakeKey returns the unlock key that the process before has left, or "".
func TakeKey() string {
	fd, err := strconv.Atoi(os.Getenv(KeyVariable))
	if err != nil {
		return ""
	}
	_ = os.Unsetenv(KeyVariable)
	f := os.NewFile(uintptr(fd), KeyVariable)
	defer f.Close()
	key, _ := io.ReadAll(io.LimitReader(f, 1<<10)) // without it, the node says that it is locked
	return string(key)
}
