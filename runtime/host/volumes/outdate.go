package volumes

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/host/volumes/standby"
	"warren.io/warren/runtime/internal/delay"
)

// Whatever replaces the data of a volume first outdates the standby's copy, since a failover to that would undo it.

// outdateForStep outdates the copy before a step, after which the caller calls endReplace. It waits for nobody: nothing
// fails over during a step, and the agent reports the outdated copy in one commit with the step's result.
func (k *primaries) outdateForStep(v host.Volume) error {
	var unsaved error
	keepCopy := k.damage.isDamaged(v.ID()) // for lost data, the leader has told the standby
	err := k.withPrimary(v.ID(), func(p *standby.Primary) {
		if unsaved = p.Accept(v); unsaved == nil {
			unsaved = p.BeginReplace(keepCopy)
		}
	})
	return errors.Join(err, unsaved)
}

// outdateForSnapshot outdates the copy before a snapshot is restored, of which the leader knows nothing. It returns nil
// once nothing can fail over by itself. The caller calls endReplace in any case.
func (k *primaries) outdateForSnapshot(ctx context.Context, id string) error {
	var before standby.Terms
	var request standby.Request
	var unsaved error
	keepCopy := !mayExist(k.path(id)) || k.damage.isDamaged(id)
	err := k.withPrimary(id, func(p *standby.Primary) {
		before = p.Terms
		unsaved = p.BeginReplace(keepCopy)
		request = p.Announcement()
	})
	if err := errors.Join(err, unsaved); err != nil || before.Node == "" {
		return err
	}
	k.notify()
	verdict := k.awaitRecord(ctx, id, request)
	if verdict == standby.Unknown && before.Leased() {
		verdict = k.askForLease(ctx, before.Node, id, request)
	}
	mayFailOver := before.Leased() && before.Excuse == 0
	switch {
	case verdict == standby.Refused:
		err = fmt.Errorf("%w: the volume is going to its standby on node %s", host.ErrNotPossible, before.Node)
	case verdict == standby.Unknown && mayFailOver:
		err = fmt.Errorf("%w: a failover could undo it, since neither the managers nor the standby on node %s answer",
			host.ErrNotPossible, before.Node)
	default:
		return nil
	}
	_ = k.withPrimary(id, func(p *standby.Primary) { unsaved = p.AbortReplace(before) }) // the terms have been read
	return errors.Join(err, unsaved)
}

// outdateForDiscard is outdateForSnapshot for data that makes room for a restore, and must not pass for a loss that a
// failover cures. No copy can follow, so the standby stays outdated until there is data again, and a user can promote it.
func (k *primaries) outdateForDiscard(id string) error {
	var unsaved error
	// Terms that were accepted later could drop the note.
	err := k.withPrimary(id, func(p *standby.Primary) { unsaved = p.Accept(k.views.get(id)) })
	if err := errors.Join(err, unsaved); err != nil {
		return err
	}
	return k.outdateForSnapshot(context.Background(), id)
}

// awaitRecord gives the agent's report some time to reach the managers, and returns their verdict.
func (k *primaries) awaitRecord(ctx context.Context, id string, r standby.Request) standby.Verdict {
	peers := k.peers.Load()
	if peers == nil {
		return standby.Unknown
	}
	ctx, cancel := context.WithTimeout(ctx, standby.AnswerTimeout)
	defer cancel()
	for {
		if verdict := peers.Confirm(ctx, id, r); verdict != standby.Unknown || !delay.Sleep(ctx, askAgain/5) {
			return verdict
		}
	}
}

// endReplace lets the copies count that are made from now on.
func (k *primaries) endReplace(id string) {
	_ = k.withPrimary(id, func(p *standby.Primary) { p.EndReplace(leases.BootTime()) }) // without terms, nothing has begun
	k.notify()
}

// reportsRestore reports whether an outdated copy has to be announced or withdrawn, even while the data is lost.
func (k *primaries) reportsRestore(v host.Volume) (reports bool) {
	if !mayExist(k.termsFile(v.ID())) { // its disk may be away; without terms, what is on record stays
		return false
	}
	_ = k.withPrimary(v.ID(), func(p *standby.Primary) { reports = p.Terms.Replaced || v.Standby.Behind < 0 })
	return reports
}
