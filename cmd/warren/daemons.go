package main

import (
	"fmt"
	"os"
	"runtime"

	"warren.io/warren/runtime/addons/ingress/proxy"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/machine/freezer"
	"warren.io/warren/runtime/host/network/dns"
	"warren.io/warren/runtime/host/network/floating"
	"warren.io/warren/runtime/host/network/loadbalancer"
	"warren.io/warren/runtime/host/network/wireguard"
)

// daemons are the small processes that run beside warren run, by name.
var daemons = map[string]func(*daemon.Process, []string) error{
	containers.DockerKeeperName: containers.KeepDockerSocket,
	dns.ProcessName:             dns.Serve,
	floating.ProcessName:        floating.Serve,
	proxy.ProcessName:           proxy.Serve,
	loadbalancer.ProcessName:    loadbalancer.Serve,
	wireguard.ProcessName:       wireguard.Serve,
}

// runDaemon runs this process as a daemon if args say so, and returns its exit code.
func runDaemon(args []string) (code int, is bool) {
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
		return codeFailed, true
	}
	return 0, true
}
