package nodeops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/internal/stall"
)

// NoReboot is the reboot command that forbids reboots.
const NoReboot = "none"

// PlanReboot finds the way to reboot this machine: a command, or else the systemd that runs the node as a service.
// There is no other default, since a node that was started in any other way may be a guest on its machine. root is the
// root directory of the operating system.
func PlanReboot(ctx context.Context, root, command string, own func(context.Context) (*systemd.Service, error)) (Plan, error) {
	if command == NoReboot {
		return Plan{}, errors.New("it runs with --reboot-command " + NoReboot)
	}
	if args := strings.Fields(command); len(args) > 0 {
		if _, err := exec.LookPath(args[0]); err != nil {
			return Plan{}, fmt.Errorf("--reboot-command: %w", err)
		}
		run := func(ctx context.Context) error { return runReboot(ctx, args) }
		return whenIdle(ctx, run, run, packageManagerIn(root)), nil
	}
	service, err := own(ctx)
	if err != nil {
		return Plan{}, err
	}
	if service == nil {
		return Plan{}, errors.New("warren does not run as a service of systemd there\n" +
			"try: have its init system start warren at boot, with --reboot-command /sbin/reboot")
	}
	plan := whenIdle(ctx, service.RebootThroughLogind, service.Reboot, packageManagerIn(root), service.Inhibitor)
	if !service.StartsAtBoot {
		plan.Risks = []string{fmt.Sprintf("warren is not started at boot, since %s is not enabled", service.Name)}
	}
	return plan, nil
}

// activity says what a reboot would interrupt, or returns "".
type activity func(context.Context) (string, error)

func packageManagerIn(root string) activity {
	return func(context.Context) (string, error) {
		if stall.IsStalled() { // the look could hang, and only a reboot may help
			return "", nil
		}
		who, err := packageManagerAtWork(root)
		if who != "" {
			who = fmt.Sprintf("the package manager is running (%s)", who)
		}
		return who, err
	}
}

// whenIdle plans a reboot that interrupts none of the activities. It looks again at the last moment, since the managers
// are asked in between.
func whenIdle(ctx context.Context, reboot, byForce func(context.Context) error, all ...activity) Plan {
	begin := func(ctx context.Context) error {
		if busy := firstOf(ctx, all); busy != "" {
			return errors.New(busy)
		}
		return reboot(ctx)
	}
	return Plan{Busy: firstOf(ctx, all), Begin: begin, BeginByForce: byForce}
}

// firstOf describes the first activity that goes on or may do so, or returns "".
func firstOf(ctx context.Context, all []activity) string {
	const timeout = 10 * time.Second
	for _, look := range all {
		busy, err := Within(ctx, timeout, look)
		if err != nil {
			return "it cannot tell whether the operating system is busy: " + err.Error()
		}
		if busy != "" {
			return busy
		}
	}
	return ""
}

// commandTimeout is how long a reboot command has to fail. One that still runs then is taken to be at work.
const commandTimeout = 10 * time.Second

func runReboot(ctx context.Context, args []string) error {
	var out bytes.Buffer
	cmd := exec.CommandContext(context.WithoutCancel(ctx), args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("--reboot-command: %w", err)
	}
	_, err := Within(ctx, commandTimeout, func(context.Context) (any, error) { return nil, cmd.Wait() })
	// The shutdown that the command has begun may kill it.
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return fmt.Errorf("%s: %w: %.500s", args[0], err, bytes.TrimSpace(out.Bytes()))
	}
	return nil
}
