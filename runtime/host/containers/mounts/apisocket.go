package mounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// This file is the node's side of the sockets through which a task reaches Warren's API and Docker's.

// These limits keep a task from using up the node's files, or its streams to a manager. Further connections wait.
const (
	maxConns       = 8
	maxDockerConns = 256 // a viewer of logs has one for each container
)

// apiSocketDir returns what a task mounts, below the directory of its files. A mount of the socket itself would not show the
// one of the next warren.
func apiSocketDir(files string) string { return filepath.Join(files, "api", "mount") }

// ListenForAPI creates or replaces the socket in apiSocketDir, and calls serve for each connection until ctx ends.
func ListenForAPI(ctx context.Context, files string, serve func(context.Context, net.Conn)) error {
	l, err := listen(apiSocketDir(files), filepath.Base(v1.APISocketPath))
	if err != nil {
		return fmt.Errorf("create the API socket: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	go accept(ctx, l, serve)
	return nil
}

// listen opens the socket to every user of the task. The parent of its directory keeps the machine's users out.
func listen(dir, base string) (*net.UnixListener, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	// The full path may exceed the 108 bytes of a socket's address.
	name := fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), base)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: name, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // by then the name means another directory
	if err := errors.Join(os.Chmod(name, 0o666), d.Chmod(0o755)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func accept(ctx context.Context, l net.Listener, serve func(context.Context, net.Conn)) {
	slots := make(chan struct{}, maxConns)
	for ctx.Err() == nil && chans.Send(ctx, slots, struct{}{}) {
		conn, err := l.Accept()
		if err != nil { // nothing signals free file descriptors
			<-slots
			delay.Sleep(ctx, time.Second)
			continue
		}
		go func() {
			serve(ctx, conn)
			_ = conn.Close()
			<-slots
		}()
	}
}
