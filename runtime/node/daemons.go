package node

import (
	"fmt"
	"maps"
	"os"
	"runtime"

	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/machine/freezer"
	"warren.io/warren/runtime/host/network/dns"
	"warren.io/warren/runtime/host/network/floating"
	"warren.io/warren/runtime/host/network/loadbalancer"
	"warren.io/warren/runtime/host/network/wireguard"
)

// Daemons are the small processes that run beside warren run, by name.
type Daemons map[string]func(*daemon.Process, []string) error

// RunDaemon runs this process as a daemon of the core or of an add-on if args say so, and returns its exit code.
func RunDaemon(args []string, ofAddons Daemons) (code int, is bool) {
	daemons := Daemons{
		containers.DockerKeeperName: containers.KeepDockerSocket,
		dns.ProcessName:             dns.Serve,
		floating.ProcessName:        floating.Serve,
		loadbalancer.ProcessName:    loadbalancer.Serve,
		wireguard.ProcessName:       wireguard.Serve,
	}
	maps.Copy(daemons, ofAddons)
	if len(args) < 2 || daemons[args[1]] == nil && args[1] != freezer.Command {
		return 0, false
	}
	runtime.MemProfileRate = 0 // daemons serve no profiles
	var err error
	if args[1] == freezer.Command {
		err = freezer.Guard(args[2:], os.Stdin, os.Stdout)
	} else {
		var self *daemon.Process
		if self, err = daemon.Attach(); err == nil {
			err = daemons[args[1]](self, args[2:])
		}
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "warren %s: %v\n", args[1], err)
		return 1, true
	}
	return 0, true
}
