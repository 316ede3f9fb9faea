//go:build e2e

package node

import (
	"strings"
	"testing"
)

const shortProbation = "update: {monitor: 12s, minHealthyTime: 1s}\n"

// TestProvenService applies versions that pass their update and crash later, as a new service and as an update.
func TestProvenService(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	web := func(args string) string { return service("web", image+quickRestarts+shortProbation+"args: "+args) }
	file := t.TempDir() + "/web.yaml"
	write(t, file, web("[-fail-after, 5s]"))
	exits(w, 3, "service/web", "apply", "-f", file, "--proven")
	w.Apply(web("[]"), "--proven")
	if r := w.Service("web").Status.Rollout; r != nil && r.Probation {
		t.Errorf("rollout = %+v, want no probation", r)
	}
	exits(w, 3, "service/web", "apply", "-f", file, "--proven")
	w.Apply(service("web", image+"update: {monitor: 3s, minHealthyTime: 1s}"), "--wait")
	for _, verb := range []string{"service update web --env-add A=b", "rollout undo service/web", "service rollback web",
		"restart service/web", "rollout restart service/web"} {
		w.Ctl(append(strings.Fields(verb), "--proven")...)
		if r := w.Service("web").Status.Rollout; r.Probation {
			t.Errorf("after %s: rollout = %+v, want no probation", verb, r)
		}
	}
	exits(w, 4, "on probation", "service", "create", "new", "--image", w.Service("web").Spec.Image, "--proven", "--timeout", "20s")
}
