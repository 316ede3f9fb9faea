//go:build e2e

package node

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host"
)

// TestChecks runs each kind of check on a task and checks the effect of a failure.
// The node has no temporary directory, which neither commands nor terminals may need.
func TestChecks(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	w.Env = append(w.Env, "TMPDIR=/proc/none", "XDG_RUNTIME_DIR=/proc/none")
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	const soon = "interval: 100ms, startPeriod: 0s, retries: 2}\n"
	w.Apply(service("own", image+"\ntty: true\nreadiness: {image: true, interval: 100ms}") +
		service("well", image+"\nenv: {X: {secret: s, key: k}}\nstartup: {exec: {command: [/hello, -exit, \"0\"]}}\nliveness: {tcp: {port: 8080}, "+soon) +
		service("unready", image+"\nreadiness: {exec: {command: [/hello, -exit, \"3\"]}, "+soon) +
		service("no-rpc", image+"\nreadiness: {grpc: {port: 8080}, timeout: 1s, "+soon) +
		service("slow", image+"\nrestart: {delay: 100ms}\nstartup: {tcp: {port: 9}, "+soon) +
		service("ill", image+"\nrestart: {delay: 100ms}\nliveness: {exec: {command: [/hello, -ask, \"9\"]}, "+soon) +
		"---\napiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: s}\nspec: {stringData: {k: v}}\n")
	w.AwaitTask("own", "passes the check of its image", ready)
	w.AwaitTask("well", "passes its checks", ready)
	for name, want := range map[string]string{"unready": "/hello -exit 3: exit code 3", "no-rpc": "gRPC health on port 8080: "} {
		w.AwaitTask(name, "does not pass, with "+want, func(t v1.Task) bool { // at first there may be no answer in time
			return t.Status.Reason == v1.ReasonNotReady && strings.HasPrefix(t.Status.Message, want)
		})
	}
	for name, want := range map[string]string{
		"slow": "did not pass its startup check: TCP port 9: connection refused",
		"ill":  "failed its liveness check: /hello -ask 9: exit code 1: hello: dial tcp 127.0.0.1:9: connect: connection refused",
	} {
		x := w.AwaitTask(name, "is started again", func(t v1.Task) bool { return t.Status.Restarts > 0 })
		w.Await("people hear why "+name+" was stopped", func() bool {
			all := w.Events("task/"+x.Metadata.Name, host.ReasonUnhealthy)
			return len(all) == 1 && strings.Contains(all[0].Status.Message, want)
		})
		if x.Status.ExitReason != host.ReasonUnhealthy {
			t.Errorf("%s: the exit reason is %q", name, x.Status.ExitReason)
		}
		contains(t, "why", w.Ctl("why", "task/"+x.Metadata.Name), want)
	}
}
