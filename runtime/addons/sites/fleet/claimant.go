package fleet

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
)

// nonceSize is the random part of a nonce. The time follows it.
const nonceSize = 10

// issued returns when a site token was made, or the zero time if its nonce has none. The secret of a site depends
// on its nonce, so not even the site's thief can change that time.
func issued(nonce string) time.Time {
	millis, err := strconv.ParseInt(nonce[min(len(nonce), nonceSize):], 36, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(millis).UTC()
}

// Issued returns when the site token in an approval was made.
func (a Approval) Issued() time.Time {
	e, _ := ParseSiteLogin(a.Login) // a box that joins has none
	return issued(e.Nonce)
}

// Standing says what it takes to adopt a Claimant.
type Standing string

// The values of Standing.
const (
	Lost     Standing = "Lost"     // nothing speaks against it
	Undated  Standing = "Undated"  // it has to be named
	Disputed Standing = "Disputed" // it has to be named, and forced
	Removed  Standing = "Removed"  // likewise, but nobody is asked to decide
	Unproven Standing = "Unproven" // it has shown no voucher yet
	Foreign  Standing = "Foreign"  // its voucher is wrong, or it was removed and shows none
)

// Claimant is a cluster that a relay does not accept as the site that it claims to be.
type Claimant struct {
	// Name is SITE@ID, since several clusters may claim one site.
	Name        string    `json:"name"`
	Site        string    `json:"site"`
	Standing    Standing  `json:"standing"`
	Message     string    `json:"message"`
	From        string    `json:"from"`
	Issued      time.Time `json:"tokenIssued,omitzero"`
	LastAttempt time.Time `json:"lastAttempt"`
	Claim       string    `json:"-"`
	// Linked is as in relay.Claim.
	Linked bool `json:"linked,omitempty"`
}

// IsProven reports whether the cluster was given a token for the site.
func (c Claimant) IsProven() bool { return c.Standing != Unproven && c.Standing != Foreign }

// IsUndisputed reports whether the cluster can be adopted without force.
func (c Claimant) IsUndisputed() bool { return c.Standing == Lost || c.Standing == Undated }

// StaysOut reports whether the relay is right to refuse the cluster, so that nobody has to look into it.
func (c Claimant) StaysOut() bool { return c.Standing == Removed || c.Standing == Foreign }

// Evidence is what head office knows about the claims at a relay.
type Evidence struct {
	// ClaimList also has the removals that the relay has lost.
	relay.ClaimList
	Sites []relay.Site
	// LastIssued returns when the user last approved a box to be a site, or the zero time.
	LastIssued func(site string) time.Time
}

// Claimants verifies claims. A stolen box has a valid voucher, too, so Lost also takes the latest token that is known
// for the site, and no removal since then.
func (s Secret) Claimants(e Evidence) []Claimant {
	all := make([]Claimant, len(e.Claims))
	for i, claim := range e.Claims {
		all[i] = s.verifyClaim(claim, e.Removals)
	}
	contenders := slices.DeleteFunc(slices.Clone(all), func(c Claimant) bool { return c.Standing != Lost })
	for i := range all {
		c := &all[i]
		if c.Standing != Lost {
			continue
		}
		hasRival := func(isAhead func(time.Time) bool) bool {
			return slices.ContainsFunc(contenders, func(o Claimant) bool {
				return o.Site == c.Site && o.Claim != c.Claim && isAhead(o.Issued)
			})
		}
		switch {
		case hasRival(c.Issued.Before), c.Issued.Before(e.LastIssued(c.Site)):
			c.Standing, c.Message = Disputed, "a later token was made for this site, so this box may have been replaced"
		case hasRival(c.Issued.Equal):
			c.Standing, c.Message = Disputed, "another cluster claims this site with an equal token"
		case c.Linked:
			c.Standing, c.Message = Disputed, "the relay does not know that it has replaced a box, and would accept the old one again"
		case slices.ContainsFunc(e.Sites, func(site relay.Site) bool { return site.Name == c.Site }):
			c.Standing, c.Message = Disputed, "the relay has this name for another cluster; one may have replaced the other"
		case c.Issued.IsZero():
			c.Standing, c.Message = Undated, "its token has no date, so the site may have been removed since"
		}
	}
	return all
}

func (s Secret) verifyClaim(claim relay.Claim, removals []relay.Removal) Claimant {
	const idSize = 12
	c := Claimant{
		Name: claim.Site + "@" + claim.ID[:min(len(claim.ID), idSize)], Site: claim.Site, Claim: claim.ID, Linked: claim.Linked,
		From: claim.From, LastAttempt: claim.LastAttempt, Standing: Lost, Message: "the relay has no record of this site",
	}
	var v Voucher
	switch err := json.Unmarshal(claim.Voucher, &v); {
	case err != nil && slices.ContainsFunc(removals, func(r relay.Removal) bool { return r.Name == c.Site && r.Key == claim.Key }):
		c.Standing, c.Message = Foreign, "it was removed, and has not proven its name"
		return c
	case err != nil:
		c.Standing, c.Message = Unproven, "it has not proven its name yet; its managers may be starting, locked, or too old"
		return c
	case v.Authority != claim.Authority || !s.Verify(claim.Site, v):
		c.Standing, c.Message = Foreign, "its token does not come from you or a colleague"
		return c
	}
	c.Issued = issued(v.Nonce)
	for _, r := range removals {
		date, hasEarlierToken := r.Time.Format(time.DateOnly), c.Issued.Before(r.Time)
		switch {
		case r.Name != c.Site:
		case r.Kind == relay.RemovedSite && hasEarlierToken:
			c.Standing, c.Message = Removed, "it was removed on "+date
		case r.Key != claim.Key:
		case hasEarlierToken:
			c.Standing, c.Message = Removed, "its authority was replaced on "+date
		case c.Standing != Removed: // or the clock of a laptop was ahead
			c.Standing, c.Message = Disputed, "its authority was shut out on "+date+", but its token is later"
		}
	}
	return c
}

// Revived returns a warning for each removal that a restore of the relay has undone.
func Revived(lost []relay.Removal, sites []relay.Site, users []relay.User, tokens []relay.EnrollmentToken) (all []string) {
	for _, r := range lost {
		var isBack bool
		var remedy string
		switch r.Kind {
		case relay.RemovedSite:
			remedy = "site rm " + r.Name
			isBack = slices.ContainsFunc(sites, func(s relay.Site) bool {
				return s.Name == r.Name && s.Adopted.Before(r.Time) && issued(ParseSummary(s.Summary).Voucher.Nonce).Before(r.Time)
			})
		case relay.RemovedUser:
			remedy = "site revoke " + r.Name + " all"
			isBack = slices.ContainsFunc(users, func(u relay.User) bool { return u.Name == r.Name && u.Key == r.Key })
		case relay.RemovedToken:
			remedy = "site token " + r.Name + " --revoke"
			isBack = slices.ContainsFunc(tokens, func(t relay.EnrollmentToken) bool {
				return t.Name == r.Name && t.Created.Before(r.Time)
			})
		case relay.RemovedAuthority: // the site's next link replaces it again
		}
		if isBack {
			all = append(all, fmt.Sprintf("the %s %s was removed on %s, but the relay has it again, as after a restore; "+
				"run: warrenctl %s", r.Kind, r.Name, r.Time.Format(time.DateOnly), remedy))
		}
	}
	return all
}
