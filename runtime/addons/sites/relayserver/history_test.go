package relayserver

import (
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
)

func TestInstallationOutlastsItsSite(t *testing.T) {
	f := newFixture(t, 0)
	ctx := t.Context()
	token := must(f.admin.CreateEnrollmentToken(ctx, "image"))
	first, worker, canceled := f.waitingBox(token), f.waitingBox(token), f.waitingBox(token)
	f.expect(f.admin.Approve(ctx, canceled.code, approvalOf(1, relay.FoundSite, "south")), "")
	f.awaitOffer(canceled, "approval 1")
	f.expect(f.admin.CancelApproval(ctx, canceled.code), "")
	f.expect(f.admin.Approve(ctx, first.code, approvalOf(1, relay.FoundSite, "north")), "")
	f.expect(f.claim(first, "north"), "") // it never makes its last report
	f.expect(f.admin.Approve(ctx, worker.code, approvalOf(1, relay.JoinSite, "north")), "")
	f.awaitOffer(worker, "approval 1")
	worker.Report(relay.BoxReport{Approval: 1, State: relay.BoxDone})
	f.await("the worker", func() bool { return len(f.registry.get().Installations) == 2 })
	f.expect(f.attempt(f.token, f.ca.Issue("n1", v1.RoleManager)), "")
	f.expect(f.admin.RemoveSite(ctx, "north"), "")
	f.expect(f.admin.RemoveSite(ctx, "shop"), "")
	f.restart()

	all := must(f.admin.Installations(ctx))
	for _, line := range [][3]string{
		{first.code, "north", "was installed"}, {worker.code, "north", "was installed"}, {"S1", "shop", "was removed"},
		{first.code, "east", ""}, {"S1", "north", ""}, {canceled.code, "south", ""},
	} {
		if got := all.UsedUp(line[0], line[1]); !strings.Contains(got, line[2]) || line[2] == "" && got != "" {
			t.Errorf("%s for %s: %q, want %q", line[0], line[1], got, line[2])
		}
	}
	if got := all.Installations[0]; got.Token != "image" || got.TokenRevoked {
		t.Errorf("installation = %+v, want a valid token", got)
	}
	f.expect(f.admin.RevokeEnrollmentToken(ctx, "image"), "")
	must(f.admin.CreateEnrollmentToken(ctx, "image"))
	if got := must(f.admin.Installations(ctx)).Installations[0]; !got.TokenRevoked {
		t.Errorf("installation = %+v, want a revoked token", got)
	}
	limited := must(f.login(must(f.admin.InviteLimited(ctx, "carl"))))
	if got := must(limited.Installations(ctx)); len(got.Installations)+len(got.Unrecorded) > 0 {
		t.Errorf("a limited user sees %+v", got)
	}
}

func TestInstallationsOfAnEarlierRelayAreTakenOver(t *testing.T) {
	f := newFixture(t, 0)
	f.expect(f.update(func(r *records) error {
		identity := relay.BoxIdentity{Serial: "S1", MACs: []string{"02:00:00:00:00:01"}}
		r.Approvals["0000-0000-0000"] = approval{ID: 1, Site: "shop", Identity: identity, Done: time.Now()}
		return nil
	}), "")
	f.restart()
	f.expect(f.admin.RemoveSite(t.Context(), "shop"), "")
	all := must(f.admin.Installations(t.Context()))
	if all.UsedUp("s1", "shop") == "" || all.UsedUp("02-00-00-00-00-01", "shop") == "" {
		t.Errorf("installations = %+v, want the box by its serial number and its MAC address", all)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	full := make([]int, maxHistory)
	full[0] = 1
	if got := appendNewest(full, 2); len(got) != maxHistory || got[0] != 0 || got[maxHistory-1] != 2 {
		t.Errorf("%d entries, from %d to %d", len(got), got[0], got[len(got)-1])
	}
}
