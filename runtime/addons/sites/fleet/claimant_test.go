package fleet

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
)

// day 0 stands for a token of 0.2.5.
func day(n int) time.Time { return time.Unix(0, 0).AddDate(50, 0, n) }

func voucherOn(s Secret, n int, authority string) Voucher {
	nonce := "abcdefghij"
	if n > 0 {
		nonce += strconv.FormatInt(day(n).UnixMilli(), 36)
	}
	return SiteLogin{Nonce: nonce, Secret: s.ofSite("shop", nonce)}.Vouch(authority)
}

func claimWith(authority string, v Voucher) relay.Claim {
	text, _ := json.Marshal(v)
	return relay.Claim{ID: authority, Site: "shop", Authority: authority, Key: authority, Voucher: text}
}

func TestStandingOfClaimants(t *testing.T) {
	s := NewSecret()
	claim := func(authority string, n int) relay.Claim { return claimWith(authority, voucherOn(s, n, authority)) }
	removal := func(kind relay.RemovalKind, key string, n int) []relay.Removal {
		return []relay.Removal{{Kind: kind, Name: "shop", Key: key, Time: day(n)}}
	}
	redated, renamed := voucherOn(s, 1, "a"), claim("a", 1)
	redated.Nonce, renamed.Site = voucherOn(s, 9, "a").Nonce, "depot"
	type claims = []relay.Claim
	for name, c := range map[string]struct {
		claims   claims
		removals []relay.Removal
		sites    []relay.Site
		approved time.Time
		want     string
	}{
		"lost":                      {claims: claims{claim("a", 1)}, approved: day(1), want: "[Lost]"},
		"token of 0.2.5":            {claims: claims{claim("a", 0)}, want: "[Undated]"},
		"locked":                    {claims: claims{{Site: "shop"}}, want: "[Unproven]"},
		"locked, and dismissed":     {claims: claims{{Site: "shop", Key: "a"}}, removals: removal(relay.RemovedAuthority, "a", 2), want: "[Foreign]"},
		"other fleet":               {claims: claims{claimWith("a", voucherOn(NewSecret(), 1, "a"))}, want: "[Foreign]"},
		"copied voucher":            {claims: claims{claim("a", 1), claimWith("b", voucherOn(s, 1, "a"))}, want: "[Lost Foreign]"},
		"changed date":              {claims: claims{claimWith("a", redated)}, want: "[Foreign]"},
		"other name":                {claims: claims{renamed}, want: "[Foreign]"},
		"removed":                   {claims: claims{claim("a", 1)}, removals: removal(relay.RemovedSite, "a", 2), want: "[Removed]"},
		"removed, with a new token": {claims: claims{claim("a", 3)}, removals: removal(relay.RemovedSite, "a", 2), want: "[Disputed]"},
		"removed, and then rotated": {claims: claims{claim("b", 1)}, removals: removal(relay.RemovedSite, "a", 2), want: "[Removed]"},
		"removed, and opened again": {claims: claims{claim("a", 1), claim("b", 3)}, removals: removal(relay.RemovedSite, "a", 2), want: "[Removed Lost]"},
		"former authority":          {claims: claims{claim("a", 1)}, removals: removal(relay.RemovedAuthority, "a", 2), want: "[Removed]"},
		"user of that name":         {claims: claims{claim("a", 1)}, removals: removal(relay.RemovedUser, "", 2), want: "[Lost]"},
		"replaced":                  {claims: claims{claim("a", 1), claim("b", 2)}, want: "[Disputed Lost]"},
		"replaced, successor off":   {claims: claims{claim("a", 1)}, approved: day(2), want: "[Disputed]"},
		"stolen, and rotated":       {claims: claims{claim("a", 1), claim("b", 1)}, want: "[Disputed Disputed]"},
		"name in use":               {claims: claims{claim("a", 1)}, sites: []relay.Site{{Name: "shop"}}, want: "[Disputed]"},
	} {
		e := Evidence{ClaimList: relay.ClaimList{Claims: c.claims, Removals: c.removals}, Sites: c.sites}
		e.LastIssued = func(string) time.Time { return c.approved }
		var got []Standing
		for _, x := range s.Claimants(e) {
			got = append(got, x.Standing)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}

func TestForgottenSuccessorSaysWhatIsMissing(t *testing.T) {
	s := NewSecret()
	claim := claimWith("a", voucherOn(s, 1, "a"))
	claim.Linked = true
	e := Evidence{ClaimList: relay.ClaimList{Claims: []relay.Claim{claim}}, Sites: []relay.Site{{Name: "shop"}}}
	e.LastIssued = func(string) time.Time { return day(1) }
	if got := s.Claimants(e)[0]; !got.Linked || got.Standing != Disputed || !strings.Contains(got.Message, "accept the old one") {
		t.Errorf("claimant = %+v", got)
	}
}

func TestNewTokensAreDated(t *testing.T) {
	before := time.Now().Truncate(time.Millisecond)
	if got := (Approval{Login: NewSecret().Enroll("shop", nil).Encode()}).Issued(); got.Before(before) || got.After(time.Now()) {
		t.Errorf("issued at %s, want about %s", got, before)
	}
}

func TestRevivedSparesWhatWasAddedAgain(t *testing.T) {
	lost := []relay.Removal{
		{Kind: relay.RemovedSite, Name: "shop", Time: day(2)}, {Kind: relay.RemovedUser, Name: "bob", Key: "old", Time: day(2)},
		{Kind: relay.RemovedToken, Name: "image", Time: day(2)},
	}
	revived := func(n int, key string, adopted time.Time) string {
		summary, _ := json.Marshal(Summary{Voucher: voucherOn(NewSecret(), n, "a")})
		return strings.Join(Revived(lost, []relay.Site{{Name: "shop", Summary: summary, Adopted: adopted}},
			[]relay.User{{Name: "bob", Key: key}}, []relay.EnrollmentToken{{Name: "image", Created: day(n)}}), "\n")
	}
	for _, remedy := range []string{"site rm shop", "site revoke bob all", "site token image --revoke"} {
		if got := revived(1, "old", time.Time{}); !strings.Contains(got, remedy) {
			t.Errorf("warnings lack %q:\n%s", remedy, got)
		}
	}
	if got := revived(3, "new", time.Time{}); got != "" {
		t.Errorf("warnings of what is new:\n%s", got)
	}
	if got := revived(1, "new", day(3)); strings.Contains(got, "site rm") {
		t.Errorf("warnings of a site that was adopted:\n%s", got)
	}
}
