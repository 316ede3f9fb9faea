//go:build e2e

package cluster

import (
	"net/http"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/policy/health"
)

// TestStandbyFollowsRestore has an interval so long that only the restore can cause a copy. Then the volume's node dies
// while a new standby has no copy, and the former one takes over.
func TestStandbyFollowsRestore(t *testing.T) {
	t.Parallel()
	m, a, b := startWithStandby(t, "1h")
	requestRows(a, http.MethodPost, onlyTask(a).Status.Address)
	m.Ctl("volume", "snapshot", "db", "good")
	m.Ctl("volume", "reset", "db")
	awaitRowCount(a, "0")
	awaitStandby(m, "b")

	harness.Must(b.T, (*testbed.Host).Reboot(b.Host))
	m.Ctl("volume", "restore", "db", "good")
	m.AwaitSaying(`b \(outdated\)`, "get", "volumes")
	b.Start("run")
	awaitStandby(m, "b")

	const noCopies = "table inet copies { chain output { type filter hook output priority -10; tcp dport 7073 reject; }; }\n"
	m.Run(noCopies, "nft", "-f", "-").Must()
	m.Ctl("patch", "volume/db", "-p", `{"spec": {"standby": {"node": "m"}}}`)
	m.AwaitSaying("db-", "volume", "kept")
	harness.Must(a.T, (*testbed.Host).Reboot(a.Host))
	m.AwaitSaying("try: warrenctl volume promote db", "why", "volume/db")
	m.Ctl("volume", "promote", "db", "--yes")
	awaitRowCount(b, "1")
}

// TestPrimaryAlone takes the power of the other two managers, and later of all three, of which only the primary boots.
func TestPrimaryAlone(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, w := c.Add("a"), c.Add("b"), c.Add("w")
	a.StartCluster()
	b.JoinAs("manager", a)
	w.JoinAs("manager", a)
	a.AwaitQuorum(a, b, w)
	a.Ctl("image", "import", artifacts.HelloTar)
	const spec = "spec: {node: a, standby: {every: 10s, node: b, failover: Automatic, maxLoss: 10m}}\n---"
	a.Apply(strings.Replace(rows, "---", spec, 1), "--wait")
	canFailOver := func() bool { return health.CanFailOver(&v1.Volume{Status: a.VolumeStatus("db")}) }
	c.Await("b can take over", canFailOver)
	if name := onlyTask(a).Metadata.Name; name != "db-1-1" {
		t.Errorf("the task is %s, want the first one, which had a lease from its start", name)
	}
	loseOthers := func() {
		c.Await("b can take over", canFailOver)
		awaitRowCount(a, "0")
		harness.Must(b.T, (*testbed.Host).Reboot(b.Host))
		harness.Must(w.T, (*testbed.Host).Reboot(w.Host))
	}
	awaitExplanation := func() {
		for _, object := range []string{"service/db", "volume/db", "node/a"} {
			out := a.AwaitSaying("waits for the lease", "why", object)
			if !strings.Contains(out, "try: warrenctl cluster takeover") {
				t.Errorf("why %s names no way out:\n%s", object, out)
			}
		}
		if r := a.Try("get", "tasks"); !r.OK() || strings.Contains(r.Out, "Running") {
			t.Errorf("get tasks: %v, want no running task:\n%s", r.Err, r.Out)
		}
	}

	loseOthers()
	awaitExplanation()
	b.Start("run")
	w.Start("run")
	a.AwaitSaying("LeaseExpired", "get", "events")

	loseOthers()
	harness.Must(a.T, (*testbed.Host).Reboot(a.Host))
	a.Start("run")
	awaitExplanation()
	a.Ctl("cluster", "takeover", "--yes")
	awaitRowCount(a, "0")
}
