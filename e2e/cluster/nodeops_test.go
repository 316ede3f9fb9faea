//go:build e2e

package cluster

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// remoteMachine is a node with a configuration file, whose reboot command only leaves a mark.
type remoteMachine struct {
	*harness.Node
	dir string
}

func newRemoteMachine(n *harness.Node) remoteMachine {
	m := remoteMachine{n, n.T.TempDir()}
	m.write("config.yaml", "")
	m.write("mock", "echo >>"+m.dir+"/marks\n")
	n.Env = append(n.Env, "WARREN_NODE_CONFIG="+m.dir+"/config.yaml", "WARREN_REBOOT_COMMAND=/bin/sh "+m.dir+"/mock")
	return m
}

func (m remoteMachine) write(name, text string) {
	harness.Must(m.T, os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600))
}

func (m remoteMachine) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(m.dir, name))
	return string(text)
}

// expect runs warrenctl, and requires its outcome and a part of its output.
func (m remoteMachine) expect(succeeds bool, line, want string) {
	m.T.Helper()
	r := m.Try(strings.Fields(line)...)
	if r.OK() != succeeds || !strings.Contains(r.Text(), want) {
		m.T.Fatalf("warrenctl %s: %v, want success %t and %q:\n%s%s", line, r.Err, succeeds, want, r.Out, r.Stderr)
	}
}

func (m remoteMachine) taskPID() int {
	tasks, err := m.Processes(testbed.Task)
	harness.Must(m.T, err)
	if len(tasks) == 0 {
		m.T.Fatalf("%s runs no task", m.Name)
	}
	return tasks[0].PID
}

func TestOperationsOnAWorker(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := newRemoteMachine(c.Add("m"))
	router, err := c.Network.AddRouter("r", testbed.Symmetric)
	harness.Must(m.T, err)
	behind, err := router.AddHost("w")
	harness.Must(m.T, err)
	w := newRemoteMachine(c.Adopt(behind))
	m.StartManager("--reboot-command", "none")
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m.Node)
	m.AwaitNodes(v1.NodeReady, "w")
	w.ImportImage(m.Node)
	m.Ctl("node", "cordon", "m")
	m.Apply("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: 'warren.io/hello:1'}\n", "--wait")
	task := w.taskPID()
	log := m.Begin("node", "logs", "w", "-f")

	m.Await("node check agrees with warren check", func() bool {
		r := w.Warren("check")
		ran := m.Try("node", "check", "w")
		sameLength := strings.Count(r.Out, "\n") == strings.Count(ran.Out, "\n")
		return sameLength && r.OK() == (ran.OK()) && strings.Contains(ran.Out, "w runs and is ready")
	})
	w.expect(false, "node restart m", "only managers")
	m.expect(false, "node reboot m --force", "--reboot-command none")

	w.write("config.yaml", "log-format: xml\n")
	m.expect(false, "node restart w --force", "config.yaml:1: --log-format")
	m.expect(false, "node reboot w", "would not start again")
	warns := func() bool {
		return strings.Contains(m.Try("why", "node/w").Out, "is ready, but warren would not start again")
	}
	m.Await("the node reports its spoiled configuration", warns)
	w.write("config.yaml", "log-format: json\n")
	m.Await("the node withdraws the report", func() bool { return !warns() })
	m.expect(true, "node restart w", "node/w restarted")
	m.expect(true, "node logs w", `msg="node is up"`)
	log.AwaitLine(`"msg":"node is up"`)
	if now := w.taskPID(); now != task {
		t.Errorf("PID of the task = %d, want %d", now, task)
	}

	var before struct{ BootID string }
	body := m.Get("/v1/nodes/w/process").Body
	harness.Must(m.T, json.Unmarshal([]byte(body), &before))
	replay := func() {
		r, err := m.HTTP().Post("http://warren/v1/nodes/w/reboot?id="+before.BootID, "", nil)
		harness.Must(m.T, err)
		harness.Must(m.T, r.Body.Close())
		if reboots := len(w.read("marks")); r.StatusCode != http.StatusOK || reboots != 1 {
			t.Fatalf("replay: status %d and %d reboots, want 200 and 1", r.StatusCode, reboots)
		}
	}
	reboot := m.Begin("node", "reboot", "w")
	m.Await("the reboot command runs", func() bool { return w.read("marks") != "" })
	replay()
	w.CutPower()
	m.expect(false, "node check w", "does not answer")
	w.Start("run")
	reboot.Wait().Must()
	replay()

	m.expect(true, "events", "user root asked to reboot this node")
	m.expect(true, "audit", "user root asked to restart node/w")
	for path, want := range map[string]string{"log?tail=100": "managers are receiving", "check": `"findings"`} {
		m.Await(path, func() bool {
			return strings.Contains(m.Get("/v1/nodes/w/"+path).Body, want)
		})
	}
	if n := strings.Count(log.String(), "asked to restart"); n != 1 {
		t.Errorf("the follower saw the restart %d times, want 1", n)
	}
}

func TestOperationsOnManagers(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, d := newRemoteMachine(c.Add("a")), newRemoteMachine(c.Add("b")), newRemoteMachine(c.Add("d"))
	w := newRemoteMachine(c.Add("w"))
	a.StartCluster()
	for _, n := range []remoteMachine{b, d} {
		n.JoinAs("manager", a.Node, "--listen", n.APIAddress())
		a.AwaitNodes(v1.NodeReady, n.Name)
	}
	w.Join(a.Node)
	a.AwaitNodes(v1.NodeReady, "w")
	b.AwaitCtl("node", "reboot", "a", "--dry-run")

	a.Ctl("cluster", "update", "--autolock")
	b.expect(false, "node reboot a", "comes back locked")
	a.expect(true, "node restart a", "node/a restarted")
	a.Ctl("cluster", "update", "--autolock=false") // which a locked manager cannot do

	b.Begin("node", "reboot", "d", "--force")
	a.Await("the reboot command runs", func() bool { return d.read("marks") != "" })
	a.expect(false, "node reboot b", "away or leaving: d")

	b.KillWarren()
	d.KillWarren()
	a.Await("the worker has reconnected since the restart of a", func() bool {
		log := a.Try("node", "logs", "w").Out
		return strings.Contains(log, "node is up")
	})
	a.expect(true, "node restart w", "node/w restarted")
	a.expect(false, "node reboot a", "no majority")
	a.Await("a refuses to lose its workers", func() bool {
		return strings.Contains(a.Try("node", "restart", "a", "--dry-run").Stderr, "would not reach the workers again")
	})
	a.expect(true, "node restart a --force", "node/a restarted")
}

func TestOperationsWithAFaultyDisk(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := newRemoteMachine(c.Add("m")), newRemoteMachine(c.Add("w"))
	disk, err := w.AddDisk()
	harness.Must(m.T, err)
	m.StartCluster()
	w.Join(m.Node)
	m.AwaitNodes(v1.NodeReady, "w")
	harness.Must(m.T, disk.Freeze())
	m.Await("the fault is noticed", func() bool { return strings.Contains(m.Ctl("get", "nodes"), "DiskFault") })

	m.expect(true, "node logs w", "node is up")
	m.expect(false, "node check w", "failed   disk")
	m.expect(false, "node restart w --force", "stalled disk")
	m.expect(false, "node reboot w", "its disk has this fault")
	m.Begin("node", "reboot", "w", "--force")
	m.Await("the reboot command runs", func() bool { return w.read("marks") != "" })
}
