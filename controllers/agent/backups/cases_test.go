package backups

import (
	"context"
	"testing"

	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// plan answers with what the case says and notes what is due.
type plan struct {
	c      *controltest.Case
	States map[string]host.BackupState   `json:"states"`
	Dirs   map[string]host.BackupListing `json:"dirs"`
}

// ListBackups implements host.BackupLister.
func (p *plan) ListBackups([]string) map[string]host.BackupListing { return p.Dirs }

// ReconcileBackups implements host.BackupScheduler.
func (p *plan) ReconcileBackups(_ context.Context, jobs []host.BackupJob) []host.BackupState {
	out, due := make([]host.BackupState, len(jobs)), map[string]string{}
	for i, j := range jobs {
		out[i] = p.States[j.Data]
		if due[j.Data] = "waits"; j.Due {
			due[j.Data] = "due, with " + j.Passphrase.Sealed
		}
	}
	p.c.Host = due
	return out
}

func TestCases(t *testing.T) {
	controltest.Run(t, func(t *testing.T, c *controltest.Case) control.Controller {
		p := &plan{c: c}
		c.Decode(t, "host", p)
		return Controller{Node: "n1", Host: p}
	})
}
