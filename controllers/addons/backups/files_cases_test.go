package backups

import (
	"context"
	"fmt"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// filePlan answers with what the case says, and notes what is started.
type filePlan struct {
	*Files   `json:"-"`
	c        *controltest.Case
	snapshot *control.Snapshot
	States   map[string]host.BackupState   `json:"states"`
	Dirs     map[string]host.BackupListing `json:"dirs"`
}

// ListBackups implements host.BackupLister.
func (p *filePlan) ListBackups([]string) map[string]host.BackupListing { return p.Dirs }

// ReconcileBackups implements host.BackupScheduler. No engine runs the work.
func (p *filePlan) ReconcileBackups(context.Context, []host.BackupJob) []host.BackupState { return nil }

// Reconcile starts what is due, ends the backups that have a state in the case, and reports.
func (p *filePlan) Reconcile(ctx context.Context, tx *control.Tx, item string) (control.Result, error) {
	contract := p.Contract()
	first := control.NewTx(p.snapshot, &contract, tx.Now()) // each run has its own timer
	if _, err := p.Files.Reconcile(ctx, first, item); err != nil {
		return control.Result{}, err
	}
	if !p.started {
		return p.Files.Reconcile(ctx, tx, item)
	}
	if ops, err := first.Ops(); err != nil || len(ops) > 0 {
		return control.Result{}, fmt.Errorf("backups wait for a commit of %d writes: %w", len(ops), err)
	}
	due := map[string]string{}
	for data, s := range p.states {
		if due[data] = "waits"; s.Running() {
			due[data], s.result = "due, with "+s.job.Passphrase.Sealed, p.States[data]
		}
	}
	p.c.Host = due
	return p.Files.Reconcile(ctx, tx, item)
}

func TestFiles(t *testing.T) {
	controltest.RunDir(t, "testdata/files", func(t *testing.T, c *controltest.Case) control.Controller {
		p := &filePlan{c: c, snapshot: control.NewSnapshot(v1.Kinds, c.Objects(t), 1)}
		c.Decode(t, "host", p)
		p.Files = &Files{Node: "n1", Host: p}
		return p
	})
}
