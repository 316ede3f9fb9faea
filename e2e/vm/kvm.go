package vm

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"time"
)

// kvmTimeout is how long a kernel may take to start with KVM. One that takes longer is faster when it is emulated.
const kvmTimeout = 20 * time.Second

// kvmWorks reports whether a kernel starts with KVM. Some cloud machines have /dev/kvm, but guests hang or crash.
var kvmWorks = sync.OnceValue(func() bool {
	if _, err := os.Stat("/dev/kvm"); err != nil || os.Getenv("WARREN_KVM") == "no" {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), kvmTimeout)
	defer cancel()
	m := Machine{Config: Config{Arch: runtime.GOARCH}}
	board, console := m.board(true)
	args := append(board, "-serial", "stdio", "-append", "panic=-1 console="+console,
		"-kernel", filepath.Join(images, m.Arch, "vmlinuz"))
	out, err := exec.CommandContext(ctx, m.program(), args...).Output()
	if err == nil && bytes.Contains(out, []byte("Unable to mount root fs")) { // it has no disk
		return true
	}
	fmt.Fprintln(os.Stderr, "no kernel starts with KVM here; the machines are emulated")
	return false
})
