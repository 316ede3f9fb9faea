package main

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/cmd/warrenctl"
	"warren.io/warren/runtime/host/machine/daemon"
)

// runPublishedUI serves the published page if a node has started this process as `warren ui ROOT`, and returns its
// exit code. ROOT has the configuration, and the daemon's one file is the socket.
func runPublishedUI(args []string) (code int, is bool) {
	if len(args) != 3 || args[1] != "ui" {
		return 0, false
	}
	self, err := daemon.Attach()
	if err != nil {
		return 0, false // a user has typed it
	}
	if err := errors.Join(limitMemory(), confine(args[2]), self.Ready()); err != nil {
		fmt.Fprintf(self, "warren ui: %v\n", err)
		return codeFailed, true
	}
	os.Stdin = self.Files()[0]
	return warrenctl.Main([]string{"ui", "--published-config", "/config.json"}, self, self), true
}

// limitMemory makes the process crash, or be the kernel's first choice, before a small manager runs out of memory.
func limitMemory() error {
	const most = 384 << 20
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("500"), 0) // /proc may be read-only
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_DATA, &limit); err != nil || limit.Cur < most {
		return err
	}
	return unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: most, Max: most})
}

// confine leaves the process with the network and a directory that it cannot write. It cannot be traced by its new
// user, and dumps no core, which would have the keys of those who are logged in.
func confine(root string) error {
	const nobody = 65534
	_, _ = x509.SystemCertPool() // Go reads the machine's authorities and its time zone only once
	_, _ = time.Now().Zone()
	err := errors.Join(syscall.Chroot(root), syscall.Chdir("/"),
		syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody), unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
	// Go refuses this with cgo, which only the race detector brings in.
	_, _, errno := syscall.AllThreadsSyscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0)
	if errno != 0 && errno != syscall.ENOTSUP {
		err = errors.Join(err, errno)
	}
	if err != nil {
		return fmt.Errorf("drop root privileges: %w", err)
	}
	return nil
}
