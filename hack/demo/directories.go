package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"warren.io/warren/runtime/host/network/netif"
)

const (
	// defaultSocket is where warrenctl looks by default.
	defaultSocket = "/run/warren/warren.sock"
	// recordFile is locked while a demo runs. It names the directories, so that the next run can clean up after one that was killed.
	recordFile = ".build/run.json"
)

// directories are those that the demo has made.
type directories struct {
	Data    string   // has a directory for each node
	Run     string   // likewise, and the sockets
	Scratch string   // has the temporary files of the build
	Shared  []string // may get files of others, and stay then
	record  *os.File
}

func (d *directories) api() string     { return filepath.Join(d.Run, "warren.sock") }
func (d *directories) control() string { return filepath.Join(d.Run, controlSocket) }

// lockDirectories returns what an earlier run has left, which is usually nothing.
func lockDirectories() (*directories, error) {
	f, err := os.OpenFile(recordFile, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.New("the demo of this checkout is already running; end it with Ctrl-C first")
	}
	d := &directories{record: f}
	_ = json.NewDecoder(f).Decode(d) // it is empty at first
	return d, nil
}

func (d *directories) save() error {
	text, err := json.Marshal(d)
	if err == nil {
		_, err = d.record.WriteAt(text, 0)
	}
	return errors.Join(err, d.record.Truncate(int64(len(text))))
}

// claim makes a new directory below parent, which only this user can enter, and records it in a field.
func (d *directories) claim(field *string, parent string) error {
	parent, err := filepath.Abs(parent)
	if err != nil {
		return err
	}
	if os.Mkdir(parent, 0o755) == nil {
		d.Shared = append(d.Shared, parent)
	}
	if parent, err = filepath.EvalSymlinks(parent); err == nil { // as the mount table has it
		*field, err = os.MkdirTemp(parent, "warren-demo-")
	}
	return errors.Join(err, d.save())
}

// release undoes claim.
func (d *directories) release(field *string) error {
	if *field == "" {
		return nil
	}
	// A task may have mounted a directory of the user.
	if mounts, _ := os.ReadFile("/proc/self/mountinfo"); strings.Contains(string(mounts), "/"+filepath.Base(*field)+"/") {
		return fmt.Errorf("%s stays, because something is mounted below it", *field)
	}
	if err := os.RemoveAll(*field); err != nil {
		return err
	}
	*field = ""
	return d.save()
}

func (d *directories) makeRun() error {
	// WireGuard in user space makes this one, and leaves it.
	if _, err := os.Stat("/run/wireguard"); errors.Is(err, os.ErrNotExist) {
		d.Shared = append(d.Shared, "/run/wireguard")
	}
	if d.claim(&d.Run, "/run") == nil {
		return nil
	}
	return d.claim(&d.Run, "/tmp") // TMPDIR may be too long for a socket
}

// isMachineTaken reports whether another node runs on this machine, or has left its tasks there.
func isMachineTaken() bool {
	entries, _ := os.ReadDir(filepath.Dir(defaultSocket))
	return len(entries) > 0
}

// becomeDefault lets warrenctl find the demo without being told, if this user may do that.
func (d *directories) becomeDefault() error {
	if dir := filepath.Dir(defaultSocket); os.Mkdir(dir, 0o755) == nil {
		d.Shared = append(d.Shared, dir)
	}
	_ = os.Symlink(d.api(), defaultSocket)
	return d.save()
}

// makeData takes the first place for data that warren check accepts. Otherwise it returns why this machine cannot be a node.
func (d *directories) makeData(ctx context.Context, isolated bool) (obstacle string, err error) {
	places, given := []string{".build", "/var/tmp", "/tmp", "/dev/shm"}, os.Getenv("DATA")
	if given != "" {
		places = []string{given}
	}
	for _, place := range places {
		failure := finding{Check: "disk"}
		if err := d.claim(&d.Data, place); err != nil {
			failure.Message = err.Error()
		} else if failure, err = d.check(ctx, isolated); err != nil || failure.Check != "disk" {
			return failure.Message, err
		}
		if given != "" {
			return "", fmt.Errorf("DATA=%s: %s; choose another directory, or leave DATA out", given, failure.Message)
		}
		say("looking for another place for the data: %s", failure.Message)
		if err := d.release(&d.Data); err != nil {
			return "", err
		}
	}
	return "it has no usual place that can hold the files of tasks; DATA=DIR names another", nil
}

// finding is a line of warren check.
type finding struct{ Check, Result, Message string }

// check returns the first failure that warren check finds, if there is one.
func (d *directories) check(ctx context.Context, isolated bool) (finding, error) {
	out, err := command(ctx, "bin/warren", "check", "-o", "json", "--data-dir", d.Data, "--run-dir", d.Run).Output()
	var report struct{ Findings []finding }
	if jsonErr := json.Unmarshal(out, &report); jsonErr != nil {
		return finding{}, fmt.Errorf("bin/warren check: %w", errors.Join(err, jsonErr))
	}
	for _, f := range report.Findings {
		isBesideThePoint := isolated && slices.Contains([]string{"ports", "networks", "firewall"}, f.Check)
		if f.Result == "failed" && !isBesideThePoint {
			return f, nil
		}
	}
	return finding{}, nil
}

// remove removes the nodes that the directories have, and then the directories.
func (d *directories) remove(log io.Writer) error {
	for i := range maxNodes {
		if err := d.node(i).reset(log); err != nil {
			return err
		}
	}
	if d.Run != "" {
		namespaces, _ := filepath.Glob(filepath.Join(d.Run, "*"+namespaceSuffix))
		for _, path := range namespaces {
			if err := netif.RemoveNamespace(path); err != nil {
				return err
			}
		}
	}
	if target, _ := os.Readlink(defaultSocket); target == d.api() {
		_ = os.Remove(defaultSocket)
	}
	err := errors.Join(d.release(&d.Data), d.release(&d.Run), d.release(&d.Scratch))
	for _, dir := range d.Shared {
		_ = syscall.Rmdir(dir)
	}
	d.Shared = nil
	return errors.Join(err, d.save())
}
