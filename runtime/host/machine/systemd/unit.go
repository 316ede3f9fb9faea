// Package systemd gives the tasks of a node a unit on a machine with systemd.
//
// systemd manages all control groups except those below a unit with Delegate=yes (https://systemd.io/CGROUP_DELEGATION). The unit that runs warren is
// not suitable for tasks: if processes are left there when warren exits, systemd considers that unclean and warns. So tasks have a unit of their own,
// which exists from warren's first start until the machine shuts down. Then it stops them in good order.
package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"github.com/go-logr/logr"
	godbus "github.com/godbus/dbus/v5"
)

const (
	callTimeout = 20 * time.Second // a small machine may be busy while it boots
	// stopLimit allows for the longest grace period among the tasks.
	stopLimit = 10 * time.Minute
	// cgroupTop contains the file onlyV2 if the machine uses only version 2 of control groups.
	cgroupTop, onlyV2 = "/sys/fs/cgroup", "/cgroup.controllers"
	// supervisorGroup is for processes that are not tasks. Version 2 allows no processes in a group that has other groups with controllers.
	supervisorGroup = "/supervisor"
)

// Unit holds everything that keeps running when warren exits. A nil Unit is for a machine without systemd, and does nothing.
type Unit struct {
	name string
	log  logr.Logger
}

// TasksUnit returns the unit of a node. It changes nothing.
func TasksUnit(instance string, log logr.Logger) *Unit {
	if _, err := os.Stat("/run/systemd/system"); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return &Unit{name: "warren-tasks-" + instance + ".service", log: log}
}

// Cgroup returns the group below which a node may create others, or "".
func (u *Unit) Cgroup() string {
	if u == nil {
		return ""
	}
	return "/" + u.name
}

// SupervisorCgroup returns the group in it for processes that are not tasks, or "".
func (u *Unit) SupervisorCgroup() string {
	if u == nil {
		return ""
	}
	return u.Cgroup() + supervisorGroup
}

// Start starts the unit if necessary. At a shutdown it runs the command stop, and never any other. That has to name an
// installed program: SELinux does not let systemd run one in the data directory.
func (u *Unit) Start(ctx context.Context, stop ...string) error {
	if u == nil {
		return nil
	}
	err := u.withSystemd(ctx, func(ctx context.Context, bus *dbus.Conn) error {
		state, err := bus.GetUnitPropertyContext(ctx, u.name, "ActiveState")
		if err == nil && state.Value.Value() != "active" {
			err = u.start(ctx, bus, stop)
		}
		// A unit without a process has no group, but systemd creates it for a property.
		if err == nil {
			err = bus.SetUnitPropertiesContext(ctx, u.name, true, property("CPUWeight", uint64(100)))
		}
		if _, v1 := os.Stat(cgroupTop + onlyV2); err == nil && v1 == nil {
			err = os.MkdirAll(cgroupTop+u.SupervisorCgroup(), 0o755)
		}
		return err
	})
	if err == nil {
		u.logError(u.withSystemd(ctx, u.protect))
	}
	return err
}

// withSystemd calls systemd directly, which works without a message bus. A connection does not survive systemctl daemon-reexec.
func (u *Unit) withSystemd(ctx context.Context, what func(context.Context, *dbus.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	bus, err := dbus.NewSystemdConnectionContext(ctx)
	if err == nil {
		defer bus.Close()
		err = what(ctx, bus)
	}
	if err != nil {
		return fmt.Errorf("systemd unit %s: %w", u.name, err)
	}
	return nil
}

func (u *Unit) start(ctx context.Context, bus *dbus.Conn, command []string) error {
	if err := u.removeProtection(); err != nil {
		return err
	}
	own, err := bus.GetUnitNameByPID(ctx, uint32(os.Getpid()))
	if err != nil {
		return err
	}
	stop := dbus.PropExecStart(escapeArgs(command), false)
	stop.Name = "ExecStop"
	started := make(chan string, 1)
	// The unit is ordered after warren's own, whose start is waiting for this call: the job must not wait for that in turn.
	if _, err := bus.StartTransientUnitContext(ctx, u.name, "ignore-dependencies", []dbus.Property{
		dbus.PropDescription("Tasks of " + own),
		dbus.PropType("oneshot"), dbus.PropRemainAfterExit(true),
		stop, property("TimeoutStopUSec", uint64(stopLimit.Microseconds())),
		dbus.PropAfter(own), // so that it is stopped first, while warren can still tell others that the tasks stop
		property("Delegate", true), property("TasksMax", uint64(math.MaxUint64)),
		dbus.PropSlice("-.slice"), // reservations of tasks count only as far as all groups above reserve that, too
		property("CollectMode", "inactive-or-failed"),
	}, started); err != nil {
		return err
	}
	return waitJob(ctx, started)
}

// escapeArgs escapes the arguments of a command, in which systemd would expand variables.
func escapeArgs(command []string) []string {
	out := slices.Clone(command)
	for i := 1; i < len(out); i++ {
		out[i] = strings.ReplaceAll(out[i], "$", "$$")
	}
	return out
}

func property(name string, value any) dbus.Property {
	return dbus.Property{Name: name, Value: godbus.MakeVariant(value)}
}

func waitJob(ctx context.Context, job <-chan string) error {
	select {
	case result := <-job:
		if result != "done" {
			return fmt.Errorf("the job ended with %q", result)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Adopt moves a process to the unit, so that it keeps running when warren exits.
func (u *Unit) Adopt(pid int) {
	if u == nil {
		return
	}
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil || strings.Contains(string(groups), u.Cgroup()) {
		return
	}
	group := supervisorGroup
	if _, err := os.Stat(cgroupTop + onlyV2); err != nil {
		group = ""
	}
	u.logError(u.withSystemd(context.Background(), func(ctx context.Context, bus *dbus.Conn) error {
		return bus.AttachProcessesToUnit(ctx, u.name, group, []uint32{uint32(pid)})
	}))
}

// ReserveMemory reserves memory for all tasks together.
func (u *Unit) ReserveMemory(bytes int64) {
	if u == nil {
		return
	}
	u.logError(u.withSystemd(context.Background(), func(ctx context.Context, bus *dbus.Conn) error {
		return bus.SetUnitPropertiesContext(ctx, u.name, true, property("MemoryLow", uint64(bytes)))
	}))
}

func (u *Unit) logError(err error) {
	if err != nil {
		u.log.Error(err, "cannot update the tasks' unit in systemd")
	}
}

// Remove stops the unit of a node that is being removed, with everything in it.
func (u *Unit) Remove(ctx context.Context) error {
	if u == nil {
		return nil
	}
	return u.withSystemd(ctx, func(ctx context.Context, bus *dbus.Conn) error {
		state, err := bus.GetUnitPropertyContext(ctx, u.name, "ActiveState")
		if err != nil || state.Value.Value() == "inactive" {
			return err
		}
		stopped := make(chan string, 1)
		if _, err := bus.StopUnitContext(ctx, u.name, "replace", stopped); err != nil {
			return err
		}
		return waitJob(ctx, stopped)
	})
}
