package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/encryption"
)

// RecoveryPlan says what the recovery of a site restores and gives up. The new machine and head office make it alike.
type RecoveryPlan struct {
	*Plan
	State   *backup.Backup
	Objects []meta.Object

	isSuccession bool
	node         string
	survivors    error
}

// UnreadError means that there is no plan because this machine cannot reach or read the backups. Another one may.
type UnreadError struct{ Err error }

func (e *UnreadError) Error() string { return e.Err.Error() }

func (e *UnreadError) Unwrap() error { return e.Err }

// Unread marks a failure to read a target. A passphrase that opens nothing is wrong on every machine.
func Unread(err error) error {
	if err == nil || errors.Is(err, encryption.ErrWrongPassphrase) {
		return err
	}
	return &UnreadError{Err: err}
}

// PlanRecovery chooses the backup of the state on the target at a URL, and reads it. Review completes the plan.
func PlanRecovery(ctx context.Context, t *Source, url string, o Options, isSuccession bool) (*RecoveryPlan, error) {
	catalog, err := t.List(ctx, "")
	if err == nil && isSuccession {
		o.Choice, err = t.FollowSuccession(ctx, catalog, o.Choice)
	}
	if err != nil {
		return nil, Unread(err)
	}
	p := &RecoveryPlan{isSuccession: isSuccession}
	if p.Plan, err = NewPlan(catalog, o); err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	chosen := p.Parts[0].Backup
	if p.State, err = ReadState(ctx, t, chosen); err != nil {
		return nil, Unread(&StateError{Backup: chosen, Err: err})
	}
	p.Objects, err = p.State.Decode(v1.Kinds)
	return p, Unread(err) // a later release may know more fields
}

// Review adds the volumes and the images for a machine. answers reports whether there is a machine at an address.
func (p *RecoveryPlan) Review(ctx context.Context, m Machine, answers func(context.Context, string) bool) error {
	if p.isSuccession {
		p.SettleSurvivors(ctx, p.Objects, m.Node, answers)
	}
	if err := p.Complete(p.Objects, p.State.Revision, m); err != nil {
		return err
	}
	p.node, p.survivors = m.Node, p.CheckSurvivors(ctx, answers)
	p.Warnings = append(p.Warnings, backup.LocalDataWarnings(p.Objects)...)
	return nil
}

// Print writes the plan to out, and its warnings to errs. It ignores errors: a recovery matters more than its report.
func (p *RecoveryPlan) Print(out, errs io.Writer, now time.Time) {
	_, _ = fmt.Fprintf(out, "site %s, with this machine as node %s:\n", p.Parts[0].Backup.Site, p.node)
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	_, _ = fmt.Fprint(table, p.Describe(now))
	_ = table.Flush()
	for _, loss := range p.Losses() {
		_, _ = fmt.Fprintln(out, "gives up:", loss)
	}
	for _, warning := range p.Warnings {
		_, _ = fmt.Fprintln(errs, "warning:", warning)
	}
}

// Check fails if the user has yet to decide about data that may still exist.
func (p *RecoveryPlan) Check() error { return errors.Join(p.survivors, p.CheckLosses()) }

// ReadState reads a backup of the cluster's state from a target.
func ReadState(ctx context.Context, t *Source, e Backup) (*backup.Backup, error) {
	var text bytes.Buffer
	if err := t.Write(ctx, e, "", &text); err != nil {
		return nil, err
	}
	return backup.Read(&text)
}

// SaveState writes a backup of the cluster's state to a file, with the passphrase of its target.
func SaveState(ctx context.Context, t *Source, e Backup, path string) error {
	b, err := ReadState(ctx, t, e)
	if err != nil {
		return err
	}
	return b.Save(path, Passphrase(t))
}
