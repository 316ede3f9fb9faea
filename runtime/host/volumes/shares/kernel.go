package shares

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/leases"
)

// Kernel mounts with the kernel's own NFS and CIFS clients, without mount.nfs and mount.cifs.
type Kernel struct{}

// Mount implements System.
func (Kernel) Mount(ctx context.Context, s host.Share, dir string) error {
	server := v1.ServerOf(s.Driver, s.Source)
	addr, local, err := resolveServer(ctx, s.Driver, server)
	if err != nil {
		return err
	}
	if s.Exclusive {
		s.Options += "," + map[v1.VolumeDriver]string{v1.DriverNFS: "nosharecache", v1.DriverCIFS: "nosharesock"}[s.Driver]
	}
	if s.Driver == v1.DriverCIFS {
		return explain(cifsCall(s, addr).mount(s.Source, dir, "cifs"), "cifs", s.Source)
	}
	return nfsMount{Share: s, addr: addr, local: local,
		mount:         func(c mountCall) error { return c.mount(s.Source, dir, "nfs") },
		hasPortmapper: func() bool { return hasPortmapper(ctx, addr) },
	}.run()
}

// Unmount implements System.
func (Kernel) Unmount(dir string, how UnmountMode) error {
	return unmountWith(defaultChild.call, dir, how)
}

func unmountWith(call func(request) error, dir string, how UnmountMode) error {
	flags := unix.UMOUNT_NOFOLLOW
	switch how {
	case Clean:
	case Lazy:
		flags |= unix.MNT_DETACH
	case Force:
		flags |= unix.MNT_FORCE | unix.MNT_DETACH
	}
	err := call(request{Op: opUnmount, Dir: dir, Flags: uintptr(flags)})
	if errors.Is(err, unix.EINVAL) { // nothing is mounted
		return nil
	}
	return err
}

// Sync implements System.
func (Kernel) Sync(root *os.File) {
	if err := defaultChild.call(request{Op: opSyncfs, file: root}); errors.Is(err, errChildExited) {
		leases.SyncMount(root) // the next writer relies on it
	}
}

// Abort implements System.
func (Kernel) Abort(dir string) {
	r := request{Op: opUnmount, Dir: dir, Flags: unix.MNT_FORCE | unix.UMOUNT_NOFOLLOW}
	if err := defaultChild.call(r); errors.Is(err, errChildExited) {
		leases.AbortMount(dir)
	}
}

// Probe implements System. Some clients, like cifs, return an error after a while without an answer.
func (Kernel) Probe(dir string) {
	for unanswered(defaultChild.call(request{Op: opStatfs, Dir: dir})) {
		time.Sleep(time.Second) //nolint:forbidigo // nothing reports when a server is back
	}
}

func unanswered(err error) bool {
	return isAny(err, unix.EHOSTDOWN, unix.EHOSTUNREACH, unix.ENETUNREACH, unix.ETIMEDOUT, unix.EAGAIN, unix.ECONNABORTED, unix.ECONNREFUSED,
		unix.ECONNRESET, unix.ENOTCONN, unix.EIO, unix.EINTR, errChildExited)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(e error) bool { return errors.Is(err, e) })
}

// resolveServer returns the address of a server, and the local address for connections to it. It sends packets only to name servers.
func resolveServer(ctx context.Context, driver v1.VolumeDriver, server string) (there, here string, err error) {
	port := "2049"
	if driver == v1.DriverCIFS {
		port = "445"
	}
	c, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(server, port))
	if err != nil {
		return "", "", fmt.Errorf("find server %s: %w", server, err)
	}
	defer func() { _ = c.Close() }()
	there, _, err = net.SplitHostPort(c.RemoteAddr().String())
	if err == nil {
		here, _, err = net.SplitHostPort(c.LocalAddr().String())
	}
	return there, here, err
}

// mountCall has the arguments of mount(2) besides source and target.
type mountCall struct {
	flags uintptr
	data  string
}

func (c mountCall) mount(source, dir, fsType string) error {
	return defaultChild.call(request{Op: opMount, Source: source, Dir: dir, Type: fsType, Flags: c.flags, Data: []byte(c.data)})
}

// mountFlags are the options of mount(8) that stand for flags; with false, the flag is cleared.
var mountFlags = map[string]struct {
	bit uintptr
	set bool
}{
	"ro": {unix.MS_RDONLY, true}, "rw": {unix.MS_RDONLY, false}, "sync": {unix.MS_SYNCHRONOUS, true}, "async": {unix.MS_SYNCHRONOUS, false},
	"dirsync": {unix.MS_DIRSYNC, true}, "noatime": {unix.MS_NOATIME, true}, "atime": {unix.MS_NOATIME, false}, "nodiratime": {unix.MS_NODIRATIME, true},
	"relatime": {unix.MS_RELATIME, true}, "strictatime": {unix.MS_STRICTATIME, true}, "noexec": {unix.MS_NOEXEC, true}, "exec": {unix.MS_NOEXEC, false},
	"nosuid": {unix.MS_NOSUID, true}, "suid": {unix.MS_NOSUID, false}, "nodev": {unix.MS_NODEV, true}, "dev": {unix.MS_NODEV, false},
}

// ignoredOptions are options of mount(8) and its helpers that the kernel does not know. When and how often to retry is decided here.
var ignoredOptions = map[string]bool{"defaults": true, "auto": true, "noauto": true, "user": true, "nouser": true, "users": true, "_netdev": true, "nofail": true,
	"bg": true, "fg": true, "retry": true}

// parseOptions parses options as mount(8) does. Devices and setuid programs on a share are disabled unless the options enable them.
func parseOptions(options string) (c mountCall, rest []string) {
	c.flags = unix.MS_NODEV | unix.MS_NOSUID
	for _, o := range strings.Split(options, ",") {
		name, _, _ := strings.Cut(o, "=")
		f, known := mountFlags[o]
		switch {
		case o == "" || ignoredOptions[name] || strings.HasPrefix(o, "x-"):
		case known && f.set:
			c.flags |= f.bit
		case known:
			c.flags &^= f.bit
		default:
			rest = append(rest, o)
		}
	}
	return c, rest
}

// BindOptions returns the options for the bind mounts of tasks: the kernel does not inherit those of the share.
func BindOptions(options string) (out []string) {
	c, _ := parseOptions(options)
	for _, name := range []string{"nosuid", "nodev", "noexec", "noatime", "nodiratime"} {
		if c.flags&mountFlags[name].bit != 0 {
			out = append(out, name)
		}
	}
	return out
}

// cifsCall passes user and password to the kernel in the call itself, where nobody else sees them.
func cifsCall(s host.Share, addr string) mountCall {
	c, rest := parseOptions(s.Options)
	user := cmp.Or(s.User, "guest")
	rest = append(rest, "ip="+addr, "user="+user, "pass="+strings.ReplaceAll(s.Password, ",", ",,"))
	if s.Domain != "" {
		rest = append(rest, "domain="+s.Domain)
	}
	c.data = strings.Join(rest, ",")
	return c
}

// explain returns the error of a mount for users.
func explain(err error, kind, source string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("mount %s: %w", source, describe(err, kind))
}

// describe adds a hint for users to an error of the kernel.
func describe(err error, kind string) error {
	what := map[error]string{
		unix.ENODEV:          "this machine's kernel has no " + kind + "; install its modules, or try: modprobe " + kind,
		unix.EACCES:          "the server denies access to this node, or to this user and password",
		unix.EPERM:           "the server denies access to this node",
		unix.ENOENT:          "the server has no share of that name",
		unix.EINVAL:          "the kernel does not accept these options",
		unix.EPROTONOSUPPORT: "the server and this node have no protocol version in common",
	}
	if number, ok := errors.AsType[unix.Errno](err); ok && what[number] != "" {
		return fmt.Errorf("%s (%w)", what[number], err)
	}
	return err
}
