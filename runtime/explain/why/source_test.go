package why

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestSources(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(func(s *v1.Service) { s.Metadata.Labels = map[string]string{v1.SetLabel: "git.site"} }))
	g, set := meta.New[v1.GitSource]("site"), meta.New[v1.Set]("git.site")
	set.Status.Applied, set.Status.AppliedAt = v1.SetVersion{Number: 1, Title: "commit aaaa"}, r.now
	set.Spec.Wanted.Files.Warnings = []string{"on arrival: no backups"}
	r.put(set)
	is := func(status meta.ConditionStatus, reason, message string) {
		g = g.Clone().(*v1.GitSource)
		g.Status.Conditions = meta.Conditions{{Type: v1.ConditionApplied, Status: status, Reason: reason, Message: message},
			{Type: v1.ConditionHealthy, Status: meta.False, Message: "service web: 0 of 1 tasks run"}}
		r.put(g)
	}
	g.Status.Wanted, g.Status.Applied = "aaaa", "aaaa"
	is(meta.True, v1.SourceApplied, "")
	r.says("GitSource", "site", "gitsource/site has applied commit aaaa, which is not healthy yet: service web: 0 of 1 tasks run",
		"warning: on arrival: no backups", "try: warrenctl why service/web")
	is(meta.False, v1.SourceUnhealthy, "commit aaaa: service web has failed")
	r.says("GitSource", "site", "gitsource/site has failed: commit aaaa: service web has failed", "warning: on arrival: no backups")
	is(meta.False, v1.SourceRefused, "commit bbbb: a.yaml:1: wrong\nb.yaml:2: wrong")
	r.says("GitSource", "site", "gitsource/site is refused: commit bbbb: a.yaml:1: wrong", "b.yaml:2", "the cluster has commit aaaa",
		"try: warrenctl gitops sync site --wait")
	is(meta.False, v1.SourceUnreachable, "no route")
	r.says("GitSource", "site", "gitsource/site cannot be fetched: no route")
	g = g.Clone().(*v1.GitSource)
	g.Spec.Suspend = true
	r.put(g)
	r.says("GitSource", "site", "gitsource/site is suspended: the repository is not checked, and manual changes are not reverted", "gitops resume site")

	r.put(meta.New[v1.Bundle]("site"))
	r.says("Bundle", "site", "bundle/site has not received a bundle yet")
}
