package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/policy/health"
)

// RecoveryPlan says what the recovery of a site restores and gives up. The new machine and head office make it alike.
type RecoveryPlan struct {
	*restore.Plan
	State   *Backup
	Objects []meta.Object

	isSuccession bool
	node         string
	survivors    error
}

// UnreadError means that there is no plan because this machine cannot reach or read the backups. Another one may.
type UnreadError struct{ Err error }

func (e *UnreadError) Error() string { return e.Err.Error() }

func (e *UnreadError) Unwrap() error { return e.Err }

// unread marks a failure to read a target. A passphrase that opens nothing is wrong on every machine.
func unread(err error) error {
	if err == nil || errors.Is(err, encryption.ErrWrongPassphrase) {
		return err
	}
	return &UnreadError{Err: err}
}

// PlanRecovery chooses the backup of the state on the target at a URL, and reads it. Review completes the plan.
func PlanRecovery(ctx context.Context, t *Target, url string, o restore.Options, isSuccession bool) (*RecoveryPlan, error) {
	catalog, err := t.List(ctx, "")
	if err == nil && isSuccession {
		o.Choice, err = t.FollowSuccession(ctx, catalog, o.Choice)
	}
	if err != nil {
		return nil, unread(err)
	}
	p := &RecoveryPlan{isSuccession: isSuccession}
	if p.Plan, err = restore.NewPlan(catalog, o); err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	chosen := p.Parts[0].Backup
	if p.State, err = ReadState(ctx, t, chosen); err != nil {
		return nil, unread(&restore.StateError{Backup: chosen, Err: err})
	}
	p.Objects, err = p.State.Decode(v1.Kinds)
	return p, unread(err) // a later release may know more fields
}

// PlanReplacement returns the plan that a blank box will make for an approval, at a relay with a fingerprint. It
// contacts only the target, since the addresses of the site's nodes mean nothing at head office.
func PlanReplacement(ctx context.Context, a fleet.Approval, fingerprint string) (*RecoveryPlan, error) {
	from := a.Restore
	t, err := restore.OpenFromAfar(from.From, from.Credentials, from.PassphraseTexts())
	if err != nil {
		return nil, unread(err)
	}
	defer t.Close()
	p, err := PlanRecovery(ctx, t, from.From, from.Options(), true)
	if err == nil {
		err = restore.CheckSite(p.Objects, a.Site, fingerprint, from.Site != "")
	}
	if err != nil {
		return nil, err
	}
	if startsLocked(p.Objects) && from.UnlockKey == "" {
		return nil, errors.New("the managers of this site start locked, so its successor needs the unlock key")
	}
	blank := restore.Machine{Node: p.State.Node, HasData: func(string) bool { return false }}
	return p, p.Review(ctx, blank, func(context.Context, string) bool { return false })
}

func startsLocked(objects []meta.Object) bool {
	return slices.ContainsFunc(objects, func(o meta.Object) bool {
		a, ok := o.(*v1.Authority)
		return ok && a.Spec.Autolock
	})
}

// Review adds the volumes and the images for a machine. answers reports whether there is a machine at an address.
func (p *RecoveryPlan) Review(ctx context.Context, m restore.Machine, answers func(context.Context, string) bool) error {
	if p.isSuccession {
		p.SettleSurvivors(ctx, p.Objects, m.Node, answers)
	}
	if err := p.Complete(p.Objects, p.State.Revision, m); err != nil {
		return err
	}
	p.node, p.survivors = m.Node, p.CheckSurvivors(ctx, answers)
	p.Warnings = append(p.Warnings, LocalDataWarnings(p.Objects)...)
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

// LocalDataWarnings names the data of a recovered state that no backup has.
func LocalDataWarnings(objects []meta.Object) (lines []string) {
	for _, d := range health.LocalDataOf(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, 0)}) {
		lines = append(lines, d.Describe("is in no backup, and is lost unless its node still has it"))
	}
	return lines
}
