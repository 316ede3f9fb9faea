package why

import (
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// reassuring matches a first sentence that names no problem.
var reassuring = regexp.MustCompile(`^\S+ (is healthy|is ready:|is valid|has completed|has finished successfully|` +
	`completed|runs next in \S+ at|is being updated|is suspended|is running, and|has applied .*, and its services|` +
	`has its data on node \S+$|has no data|has been running on node \S+ for \S+$)`)

// checkAnswers compares the answer about each object with its assessment, in a current and in a stale view.
func checkAnswers(t *testing.T, in health.Input) {
	t.Helper()
	stale := in
	stale.Stale = true
	for _, kind := range health.Kinds() {
		in.Snapshot.Each(kind.Name, func(o meta.Object) bool {
			answer, _ := Explain(in, o.Key())
			a := health.Assess(in, o)
			if a.Health >= health.Degraded && (reassuring.MatchString(answer.Cause) || !health.Mentions(answer.Cause, a.Cause)) {
				t.Errorf("%s is %s because of %s, but the answer is %q", o.Key(), a.Health, a.Cause, answer.Cause)
			}
			answer, _ = Explain(stale, o.Key())
			text := strings.Join(answer.Lines(), "\n")
			if !strings.Contains(answer.Cause, "unknown state") || strings.Contains(text, "is healthy") {
				t.Errorf("the answer from a stale view is %q, want an unknown state", text)
			}
			return true
		})
	}
}

func TestAnswerBeginsWithTheAssessment(t *testing.T) {
	const (
		server  = `Service/web "spec": {"ports": [{"port": 80}]}, "status": {"desired": 1, "updated": 1`
		task    = "\n" + `Task/web-1-1 "spec": {"service": "web", "node": "n1"}, "status": `
		hangs   = task + `{"phase": "Running", "reason": "NotReady"}`
		healthy = `"status": {"conditions": [{"type": "Applied", "status": "True"}, {"type": "Healthy", "status": "True"}]}`
	)
	source := meta.Key{Kind: v1.GitSourceKind.Name, Name: "site"}
	for _, c := range []struct {
		objects string
		key     meta.Key
		want    string
	}{
		{server + "}" + task + `{"phase": "Complete"}`, serviceKey("web"), "is failing: web-1-1 has exited with code 0"},
		{server + `, "rollout": {"phase": "RolledBack"}}` + hangs, serviceKey("web"), "is failing: web-1-1"},
		{server + "}" + hangs + "\nGitSource/site " + healthy, source, "is failing: service web: web-1-1"},
	} {
		in := site(t, c.objects)
		in.Object(serviceKey("web")).Meta().Labels = map[string]string{v1.SetLabel: v1.GitSetPrefix + "site"}
		checkAnswers(t, in)
		if got, _ := Explain(in, c.key); !strings.Contains(got.Cause, c.want) {
			t.Errorf("cause = %q, want %q in it", got.Cause, c.want)
		}
	}
}

func TestHiddenSecretIsNotMissing(t *testing.T) {
	in := site(t, `Volume/db "spec": {"backup": {"every": "10m", "passphrase": {"secret": "key"}}}`)
	checkAnswers(t, in)
	if got := health.Findings(in); len(got) != 1 {
		t.Errorf("findings = %v, want the volume", got)
	}
	in.WithoutSecrets = true
	if got := health.Findings(in); len(got) != 0 {
		t.Errorf("findings in a view without Secrets = %v, want none", got)
	}
}
