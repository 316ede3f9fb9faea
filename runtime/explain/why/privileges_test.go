package why

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

const sudoLine = `sudo: The "no new privileges" flag is set, which prevents sudo from running as root.`

func TestSudoInHealthyService(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	r.run("web-1-1")
	r.words = []string{sudoLine, "the", "script", "goes", "on"}
	r.says("Service", "web", "service/web is healthy: its task is running", "sudo has failed", "no-new-privileges:false")
}

func TestPrivilegeHint(t *testing.T) {
	const doasLine = "doas: not installed setuid"
	for _, c := range []struct {
		template              v1.TaskTemplate
		container, line, want string
	}{
		{line: "stderr: " + sudoLine, want: "failed, because"},
		{line: doasLine, want: "perhaps"},
		{line: doasLine, template: v1.TaskTemplate{Privileged: true}, container: "setup", want: "run setup with user"},
		{line: doasLine, template: v1.TaskTemplate{Privileged: true}},
		{line: sudoLine, template: v1.TaskTemplate{AllowPrivilegeEscalation: true}},
		{line: "sandbox: running with no new privileges"},
		{line: "sudo: a password is required"},
		{line: "su: Authentication failure"},
		{line: "sh: sudo: not found"},
	} {
		var a Answer
		a.AddPrivilegeHint(&c.template, c.container, []string{c.line})
		if got := strings.Join(a.More, ""); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.line, got, c.want)
		}
	}
}
