package why

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestCertificate(t *testing.T) {
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	issued := func(daysAgo int) v1.IssuedCertificate {
		return v1.IssuedCertificate{Serial: "1", Signer: "R3", NotBefore: now.AddDate(0, 0, -daysAgo), NotAfter: now.AddDate(0, 0, 90-daysAgo)}
	}
	issuing := func(is meta.ConditionStatus, message string) meta.Conditions {
		return meta.Conditions{{Type: v1.ConditionIssuing, Status: is, Message: message}}
	}
	shop := []string{"shop"}
	for want, status := range map[string]v1.CertificateStatus{
		"is valid, and will be renewed in 50d":      {Ingresses: shop, Issued: issued(10), Conditions: issuing(meta.False, "")},
		"a locked leader cannot renew certificates": {Ingresses: shop, Issued: issued(70), Conditions: issuing(meta.False, "")},
		"no Ingress requests it":                    {Issued: issued(70), Conditions: issuing(meta.False, "")},
		"has not been issued yet: no such name\n  the next attempt is in 8m, after 3 refusals": {Ingresses: shop, Conditions: issuing(meta.True, "no such name"),
			Failure: v1.IssueFailure{Reason: "Refused", Message: "no such name", Refusals: 3, RetryAt: now.Add(8 * time.Minute)}},
	} {
		c := meta.New[v1.Certificate]("shop")
		c.Status = status
		a, _ := Explain(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{c}, 1), Now: now}, c.Key())
		if got := strings.Join(a.Lines(), "\n"); !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, got)
		}
	}
}
