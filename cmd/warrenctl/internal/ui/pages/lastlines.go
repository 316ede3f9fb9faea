package pages

import (
	"fmt"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// lastLinesSection has the end of the log of the latest revision that was rolled back before the current update. The
// lines of a current failure are in the explanation at the top of the page.
func (v *view) lastLinesSection(svc *v1.Service) []section {
	for _, r := range v.revisionsOf(svc) {
		isCurrent := svc.Status.Rollout != nil && svc.Status.Rollout.Template == r.Spec.Hash
		if r.Status.Failure == "" || isCurrent {
			continue
		}
		answer := v.site.Why(v.in, r.Key())
		if len(answer.More) == 0 {
			return nil
		}
		f := v.finding(health.Finding{Key: r.Key(), Health: health.Paused}, answer)
		f.Subject = link{Text: fmt.Sprintf("revision %d", r.Spec.Number)}
		return []section{{ID: "failure", Title: "Earlier failure", Findings: []finding{f}}}
	}
	return nil
}
