// Command shim is the parent of containers: containerd's shim for runc, but it writes their output itself.
// It serves one container, or several if the node has started it. See hack/design/containers.md#shims.
package main

import (
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/manager"
	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/task"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/containerd/v2/pkg/shutdown"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/log"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"

	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/volumes/leaseguard"
)

var sharedSocket = flag.String(layout.SharedShimFlag[1:], "", "serve several containers at this inherited socket")

func main() {
	if len(os.Args) > 1 && os.Args[1] == leaseguard.Command {
		leaseguard.Main(os.Args[2:])
		return
	}
	shared := len(os.Args) > 1 && os.Args[1] == layout.SharedShimFlag // RunShim parses the flags
	if shared {
		syscall.CloseOnExec(3)
	} else {
		// The process that starts this one sets GOMAXPROCS=4 in the environment. 1 saves 0.6 MB a task.
		runtime.GOMAXPROCS(1)
	}
	// containerd copies the log of a shim to the node's standard error, between the lines of the node's log. The node learns from answers what it
	// needs to know.
	_ = log.SetLevel("fatal")
	registry.Register(&plugin.Registration{
		Type:     plugins.TTRPCPlugin,
		ID:       "task",
		Requires: []plugin.Type{plugins.EventPlugin, plugins.InternalPlugin},
		InitFn:   taskService,
	})
	shim.RunShim(context.Background(), starter{manager.NewShimManager("io.containerd.runc.v2")}, func(c *shim.Config) {
		c.NoSetupLogger = shared // that log is a pipe in the bundle of one container
	})
	if shared {
		_ = os.Remove(*sharedSocket)
	}
}

func taskService(ic *plugin.InitContext) (any, error) {
	if err := useTempDir(filepath.Dir(ic.Properties[plugins.PropertyGRPCAddress])); err != nil {
		return nil, err
	}
	// runc inherits this. It does one thing at a time, and Go takes longer to start with more processors.
	if err := os.Setenv("GOMAXPROCS", "1"); err != nil {
		return nil, err
	}
	pub, err := ic.GetByID(plugins.EventPlugin, "publisher")
	if err != nil {
		return nil, err
	}
	down, err := ic.GetByID(plugins.InternalPlugin, "shutdown")
	if err != nil {
		return nil, err
	}
	inner, err := task.NewTaskService(ic.Context, pub.(shim.Publisher), down.(shutdown.Service))
	if err != nil {
		return nil, err
	}
	s := &service{
		TTRPCTaskService: inner,
		shared:           *sharedSocket != "",
		exit:             down.(shutdown.Service).Shutdown,
		containers:       map[string]*container{},
	}
	s.intercept() // after NewTaskService, which sets the monitor that this wraps
	if s.shared {
		go s.closeAfter(os.Stdin)
	}
	return s, nil
}

// useTempDir sets where the shim and runc put the specification of each command and the socket of each terminal.
// /tmp may be full or read-only, and an inherited XDG_RUNTIME_DIR vanishes when its user logs out.
func useTempDir(dir string) error {
	return errors.Join(os.Setenv("XDG_RUNTIME_DIR", dir), os.Setenv("TMPDIR", dir))
}
