//go:build e2e

package network

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// testRollouts changes a service of three tasks in ways that fail, and in ways that redirect connections at once.
func (x *loadSet) testRollouts(m *harness.Node) {
	x.c.T.Helper()
	const well = `args: ["-stop-slow", "50ms"]`
	x.during("an update that is taken back", func() {
		m.Apply(strings.Replace(served, well, `args: ["-exit", "1"]`, 1) + "  replicas: 3\n  restart: {delay: 100ms}\n")
		m.Try("rollout", "status", "service/web").Want(3, "was rolled back to revision")
		m.Try("why", "service/web").Want(0, "exited with code 1")
		m.Try("why", "service/web").Want(0, "user root: spec.args")
		awaitBackends(m, 3)
	})
	const blue = "  replicas: 3\n  env: {V: 3}\n  update: {strategy: BlueGreen, standby: 1s}\n"
	x.during("an exchange of all tasks at once", func() {
		m.Apply(served + blue)
		m.Try("rollout", "status", "service/web").Want(0, "")
		awaitBackends(m, 3)
	})
	x.during("a canary that is taken back", func() {
		m.Apply(served + "  replicas: 3\n  env: {V: 4}\n  update: {strategy: Canary, steps: [{percent: 30}]}\n")
		x.c.Await("the canary is at its step", func() bool {
			s := harness.Items[v1.Service](m, "services")
			return len(s) == 1 && s[0].Status.Rollout != nil && s[0].Status.Rollout.Phase == v1.RolloutPaused && s[0].Status.Updated == 1
		})
		m.Ctl("rollout", "abort", "service/web")
		m.Try("rollout", "status", "service/web").Want(3, "aborted on request")
		awaitBackends(m, 3)
	})
	for _, t := range m.AwaitTasks(3) {
		if len(t.Spec.Env) != 1 || t.Spec.Env[0].Value != "3" {
			x.c.T.Errorf("%s has the variables %+v, want those of the version before", t.Metadata.Name, t.Spec.Env)
		}
	}
}
