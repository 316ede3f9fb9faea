package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// command returns a program that Ctrl-C does not reach: the demo ends it when its turn has come.
func command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	// The settings of an installed node are not the demo's, and no node of the demo may reboot the machine.
	cmd.Env = append(os.Environ(), "WARREN_NODE_CONFIG=", "WARREN_REBOOT_COMMAND=none")
	return cmd
}

// aimWarrenctl makes sure that the demo's own commands reach the demo, and none of the user's clusters.
func (d *directories) aimWarrenctl() error {
	return errors.Join(os.Setenv("WARREN_SERVER", "unix://"+d.api()), os.Unsetenv("WARREN_CONTEXT"), os.Unsetenv("WARREN_KEYS"))
}

// warrenctl returns the output of a verb.
func warrenctl(ctx context.Context, args ...string) (string, error) {
	cmd := command(ctx, "bin/warrenctl", args...)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("warrenctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(errs.Bytes()))
	}
	return strings.TrimSpace(string(out)), err
}

// build runs a step of the build. If it is interrupted, none of its processes and temporary files stay.
func (d *demo) build(ctx context.Context, program string, args ...string) error {
	cmd := command(ctx, program, args...)
	cmd.Env = append(cmd.Env, "TMPDIR="+d.dirs.Scratch, "GOTMPDIR="+d.dirs.Scratch, "MAKEFLAGS=", "GOARCH=")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	err := cmd.Run()
	if err == nil {
		return nil
	}
	if cmd.Process != nil {
		// The limit is for a container whose first process does not reap orphans.
		_ = await(context.Background(), 10*time.Second, func() error {
			if syscall.Kill(-cmd.Process.Pid, 0) == nil {
				return syscall.EBUSY
			}
			return nil
		})
	}
	return fmt.Errorf("%s: %w", cmd, err)
}

// startHelper starts a program that the demo needs until its end, and that cannot outlive it.
func (d *demo) startHelper(name string, cmd *exec.Cmd) error {
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait()
		d.fail(fmt.Errorf("%s has ended: %s", name, cmd.ProcessState))
	}()
	d.atEnd(func() error {
		_ = cmd.Process.Kill()
		<-ended
		return nil
	})
	return nil
}

// startTimeout is for a step of the start. It allows for an emulated processor on a busy machine.
const startTimeout = 5 * time.Minute

// await calls try until it succeeds. After the timeout it returns the last error.
func await(ctx context.Context, timeout time.Duration, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		if time.Since(began) > timeout {
			return fmt.Errorf("gave up after %s: %w", timeout, err)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(min(50*time.Millisecond+time.Since(began)/10, time.Second)):
		}
	}
}
