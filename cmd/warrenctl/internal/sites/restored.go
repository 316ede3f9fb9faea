package sites

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// keepRemovals copies the relay's removals to the laptop, and returns those that the relay has lost.
func (o *office) keepRemovals(current []relay.Removal) []relay.Removal {
	lost, err := o.login.KeepRemovals(current)
	if err != nil {
		o.Note("warning: cannot keep the list of what was removed from the relay: %v", err)
	}
	return lost
}

// fetchRemovals follows each removal. If the relay does not answer, the next site list makes up for that.
func (o *office) fetchRemovals(ctx context.Context) (lost []relay.Removal) {
	list, err := o.relay.Claims(ctx)
	if err != nil {
		return nil
	}
	return o.keepRemovals(list.Removals)
}

// noteApproval keeps what site adopt needs if the relay loses an approval.
func (o *office) noteApproval(a fleet.Approval, labels map[string]string) {
	if a.Action == relay.JoinSite {
		return
	}
	err := o.login.ChangeSiteNotes(a.Site, func(n *relaylogin.SiteNotes) {
		n.Issued = a.Issued()
		if a.Action == relay.FoundSite {
			n.Labels = labels
		}
	})
	if err != nil {
		o.Note("warning: cannot keep a note of the approval for site %s: %v", a.Site, err)
	}
}

// refusedSites returns those that site list shows, and warns of what else a restore of the relay has done.
func (o *office) refusedSites(ctx context.Context, sites []relay.Site) ([]fleet.Claimant, error) {
	all, lost, err := o.claimants(ctx, sites)
	o.warnOfRevived(ctx, lost, sites)
	return slices.DeleteFunc(all, fleet.Claimant.StaysOut), err
}

// dismissClaimant takes one refused cluster off the list. Its name alone may be that of a site in use.
func (o *office) dismissClaimant(ctx context.Context, name string) error {
	all, _, err := o.claimants(ctx, nil)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(x fleet.Claimant) bool { return x.Name == name })
	if i < 0 {
		return ctl.WithHint(fmt.Errorf("the relay refuses no cluster %s", name), "warrenctl site list")
	}
	if err := o.relay.DismissClaim(ctx, all[i].Site, all[i].Claim); err != nil {
		return err
	}
	o.fetchRemovals(ctx)
	o.Printf("%s dismissed\n", name)
	return nil
}

func (o *office) warnOfRevived(ctx context.Context, lost []relay.Removal, sites []relay.Site) {
	if len(lost) == 0 {
		return
	}
	users, _ := o.relay.Users(ctx)             // without an answer there is nothing to warn of
	tokens, _ := o.relay.EnrollmentTokens(ctx) // only administrators see them
	for _, text := range fleet.Revived(lost, sites, users, tokens) {
		o.Note("warning: %s", ctl.Sanitize(text))
	}
}

// repeatRemovals removes again what a restore of the relay has brought back.
func (o *office) repeatRemovals(ctx context.Context, lost []relay.Removal) error {
	if len(lost) == 0 {
		return nil
	}
	sites, err1 := o.relay.Sites(ctx)
	users, err2 := o.relay.Users(ctx)
	tokens, err3 := o.relay.EnrollmentTokens(ctx)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	defer o.fetchRemovals(ctx)
	for i, r := range lost {
		if len(fleet.Revived(lost[i:i+1], sites, users, tokens)) == 0 {
			continue
		}
		var err error
		switch r.Kind {
		case relay.RemovedSite:
			err = o.relay.RemoveSite(ctx, r.Name)
		case relay.RemovedUser:
			err = o.relay.RemoveUser(ctx, r.Name)
		case relay.RemovedToken:
			err = o.relay.RevokeEnrollmentToken(ctx, r.Name)
		}
		if err != nil && relay.ReasonOf(err) != relay.NotFound { // tokens go with their issuer
			return fmt.Errorf("remove the %s %s again: %w", r.Kind, ctl.Sanitize(r.Name), err)
		}
		o.Printf("%s/%s removed again\n", r.Kind, ctl.Sanitize(r.Name))
	}
	return nil
}

// warnOfMove names what still depends on a former address of the relay.
func (o *office) warnOfMove(ctx context.Context) {
	move, err := o.relay.Move(ctx)
	if err != nil {
		o.Note("warning: cannot ask whether the relay has moved: %v", err)
	}
	for _, text := range move.Warnings() {
		o.Note("warning: %s", ctl.Sanitize(text))
	}
	if slices.Contains(move.Former, o.login.Address) {
		o.Note("warning: you use a former address of the relay; run: warrenctl site login --address %s", ctl.Sanitize(move.Address))
	}
}
