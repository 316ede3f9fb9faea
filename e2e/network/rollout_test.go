//go:build e2e

package network

import (
	"errors"
	"os/exec"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// testRollouts changes a service of three tasks in ways that fail, and in ways that redirect connections at once.
func (x *loadSet) testRollouts(m *machine) {
	x.c.T.Helper()
	const well = `args: ["-stop-slow", "50ms"]`
	x.during("an update that is taken back", func() {
		m.Apply(strings.Replace(served, well, `args: ["-exit", "1"]`, 1) + "  replicas: 3\n  restart: {delay: 100ms}\n")
		m.checkCtl(3, "was rolled back to revision", "rollout", "status", "service/web")
		m.checkCtl(0, "exited with code 1", "why", "service/web")
		m.checkCtl(0, "user root: spec.args", "why", "service/web")
		m.awaitBackends(3)
	})
	const blue = "  replicas: 3\n  env: {V: 3}\n  update: {strategy: BlueGreen, standby: 1s}\n"
	x.during("an exchange of all tasks at once", func() {
		m.Apply(served + blue)
		m.checkCtl(0, "", "rollout", "status", "service/web")
		m.awaitBackends(3)
	})
	x.during("a canary that is taken back", func() {
		m.Apply(served + "  replicas: 3\n  env: {V: 4}\n  update: {strategy: Canary, steps: [{percent: 30}]}\n")
		x.c.Await("the canary is at its step", func() bool {
			s := harness.Items[v1.Service](m, "services")
			return len(s) == 1 && s[0].Status.Rollout != nil && s[0].Status.Rollout.Phase == v1.RolloutPaused && s[0].Status.Updated == 1
		})
		m.Ctl("rollout", "abort", "service/web")
		m.checkCtl(3, "aborted on request", "rollout", "status", "service/web")
		m.awaitBackends(3)
	})
	for _, t := range m.awaitTasks(3) {
		if len(t.Spec.Env) != 1 || t.Spec.Env[0].Value != "3" {
			x.c.T.Errorf("%s has the variables %+v, want those of the version before", t.Metadata.Name, t.Spec.Env)
		}
	}
}

// checkCtl runs warrenctl and checks its exit code and output.
func (m *machine) checkCtl(code int, words string, args ...string) {
	m.T.Helper()
	out, errs, err := m.Try(args...)
	got := 0
	if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
		got = failed.ExitCode()
	}
	if got != code || !strings.Contains(out+errs, words) {
		m.T.Errorf("warrenctl %s: exit code %d, want %d, and %q in\n%s%s", strings.Join(args, " "), got, code, words, out, errs)
	}
}
