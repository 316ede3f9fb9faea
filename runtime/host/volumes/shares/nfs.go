package shares

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

// nfsMount finds the newest version of NFS at which a server has a share, by the rules of mount.nfs.
type nfsMount struct {
	host.Share
	addr, local string
	mount       func(mountCall) error
	// hasPortmapper reports whether the server can tell the kernel the ports for version 3.
	hasPortmapper func() bool
}

// run mounts the share. A version in its options is the only one that is tried.
func (m nfsMount) run() (err error) {
	if choosesVersion(m.Options) {
		return explain(m.try(), "nfs", m.Source)
	}
	for _, version := range []string{"vers=4.2", "vers=4.1", "vers=4.0"} {
		if err = m.try(version); !isAny(err, unix.EPROTONOSUPPORT, unix.EINVAL, unix.EACCES) {
			break
		}
	}
	// A server that does not export the share for version 4 gives any of these. One that refuses connections may be starting, and have
	// version 4 in a moment.
	fallBack := isAny(err, unix.EPROTONOSUPPORT, unix.EINVAL, unix.EACCES, unix.ENOENT, unix.EPERM)
	if !fallBack || !hasOption(m.Options, "mountport") && !m.hasPortmapper() {
		return explain(err, "nfs", m.Source)
	}
	older := m.tryVersion3()
	switch {
	case older == nil:
		return nil
	case errors.Is(err, unix.EPROTONOSUPPORT), errors.Is(older, err):
		return explain(older, "nfs", m.Source)
	}
	return fmt.Errorf("%w; with version 3: %w", explain(err, "nfs", m.Source), describe(older, "nfs"))
}

// errNoLocks is the error for a share with version 3 that several nodes may write, on a machine that cannot lock files at the server.
var errNoLocks = errors.New("the server offers it only with NFS version 3, whose file locks need rpcbind and rpc.statd on this node; " +
	"start them, or add nolock to the volume's options if tasks on different nodes do not rely on locks")

// tryVersion3 mounts with version 3, where locks are a protocol of their own that needs daemons on this machine. It keeps locks local only
// where that cannot let two tasks write at once.
func (m nfsMount) tryVersion3() error {
	try := func(options ...string) error {
		err := m.try(append([]string{"vers=3"}, options...)...)
		if errors.Is(err, unix.EPROTONOSUPPORT) && !hasOption(m.Options, "mountproto") { // some servers have mountd only on UDP
			err = m.try(append([]string{"vers=3", "mountproto=udp"}, options...)...)
		}
		return err
	}
	switch {
	case choosesLocks(m.Options):
		return try()
	case m.Exclusive: // the server would keep the locks of a lost node for ever, and the next writer would wait for them
		return try("nolock")
	}
	err := try()
	switch {
	case !errors.Is(err, unix.ECONNREFUSED): // by the portmapper of this machine
		return err
	case m.ReadOnly:
		return try("nolock")
	}
	return fmt.Errorf("%w (%w)", errNoLocks, err)
}

// try calls mount(2) with some options before those of the share.
func (m nfsMount) try(options ...string) error {
	c, own := parseOptions(m.Options)
	c.data = strings.Join(slices.Concat(options, own, []string{"addr=" + m.addr, "clientaddr=" + m.local}), ",")
	return m.mount(c)
}

// checkLocks fails if a share that several nodes may write was mounted with local locks, for a task that only reads. mounted are the
// options in the kernel's table.
func checkLocks(s host.Share, mounted string) error {
	if s.ReadOnly || s.Exclusive || choosesVersion(s.Options) || choosesLocks(s.Options) || !hasOption(mounted, "nolock") {
		return nil
	}
	return fmt.Errorf("mount %s: %w; for locks, first stop all tasks that use it here, since a reader mounted it without locks", s.Source, errNoLocks)
}

func choosesVersion(options string) bool {
	return hasOption(options, "vers", "nfsvers", "minorversion", "v2", "v3", "v4", "v4.0", "v4.1", "v4.2")
}

func choosesLocks(options string) bool { return hasOption(options, "lock", "nolock", "local_lock") }

func hasOption(options string, names ...string) bool {
	return slices.ContainsFunc(strings.Split(options, ","), func(o string) bool {
		name, _, _ := strings.Cut(o, "=")
		return slices.Contains(names, name)
	})
}

// hasPortmapper reports whether a server accepts connections to its portmapper. Where a firewall drops them, the kernel would try for
// minutes, and users would hear that the server does not answer instead of what it has said.
func hasPortmapper(ctx context.Context, addr string) bool {
	c, err := (&net.Dialer{Timeout: serverTimeout / 3}).DialContext(ctx, "tcp", net.JoinHostPort(addr, "111"))
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}
