package nodeops

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

const (
	// transactionInterval is how soon the end of a transaction is noticed.
	transactionInterval = 5 * time.Second
	dnfTimeout          = 5 * time.Minute
	// dnf is tried only a few times for each change, since every run writes to its log.
	dnfTries, dnfRetry = 3, 10 * time.Minute
)

// dnf creates no file, but answers whether a reboot is needed. That takes seconds and much memory, so it is asked only
// after the database of rpm has changed.
type dnf struct {
	root, program string
	database      requestFiles
	log           logr.Logger

	mu        sync.Mutex
	requested time.Time
}

// findDnf returns nil unless dnf manages the packages in a root directory.
func findDnf(root string, log logr.Logger) *dnf {
	program := filepath.Join(root, "/usr/bin/dnf")
	if _, err := os.Stat(program); err != nil {
		return nil
	}
	for _, dir := range []string{"/usr/lib/sysimage/rpm", "/var/lib/rpm"} {
		database := requestFiles{filepath.Join(root, dir), []string{"rpmdb.sqlite", "Packages", "Packages.db"}}
		if !database.modified().IsZero() {
			return &dnf{root: root, program: program, database: database, log: log}
		}
	}
	return nil
}

// requestedAt returns the time of the transaction after which dnf has asked for a reboot, or zero.
func (d *dnf) requestedAt() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.requested
}

// follow asks after each transaction of this boot, and returns once a reboot is needed or ctx ends.
func (d *dnf) follow(ctx context.Context, onChange func()) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := make(chan struct{}, 1)
	go d.database.watch(ctx, func() { chans.Notify(changed) })
	for askedFor := (time.Time{}); ; {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		if !d.awaitTransaction(ctx) {
			return
		}
		at := d.database.modified()
		if at.Equal(askedFor) || at.Before(bootedAt()) {
			continue
		}
		askedFor = at
		if d.needsReboot(ctx) {
			d.mu.Lock()
			d.requested = at
			d.mu.Unlock()
			onChange()
			return
		}
	}
}

// awaitTransaction waits until no package manager is at work. It returns false if ctx ends first.
func (d *dnf) awaitTransaction(ctx context.Context) bool {
	for {
		if who, _ := packageManagerAtWork(d.root); who == "" { // with an unreadable lock, dnf has to wait by itself
			return true
		}
		if !delay.Sleep(ctx, transactionInterval) {
			return false
		}
	}
}

func (d *dnf) needsReboot(ctx context.Context) bool {
	for try := 1; ; try++ {
		isNeeded, err := d.ask(ctx)
		if err == nil || ctx.Err() != nil {
			return isNeeded
		}
		d.log.Error(err, "cannot ask dnf whether its updates need a reboot")
		if try == dnfTries || !delay.Sleep(ctx, dnfRetry) {
			return false
		}
	}
}

// ask uses no repository, and thus no network.
func (d *dnf) ask(ctx context.Context) (isNeeded bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, dnfTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, d.program, "--cacheonly", "--disablerepo=*", "needs-restarting", "-r")
	cmd.Env, cmd.WaitDelay = []string{"LC_ALL=C", "PATH=/usr/sbin:/usr/bin"}, time.Second
	out, err := cmd.CombinedOutput()
	switch {
	case err == nil:
		return false, nil
	case bytes.Contains(out, []byte("Reboot is required")): // the exit code is 1, as for any error
		return true, nil
	}
	return false, fmt.Errorf("dnf needs-restarting: %w: %.500s", err, bytes.TrimSpace(out))
}
