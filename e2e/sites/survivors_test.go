//go:build e2e

package sites

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/cluster/membership"
)

// scaleOnWorker has a volume on a node, and a port on all of them.
const scaleOnWorker = `{apiVersion: warren.io/v1, kind: Volume, metadata: {name: %[1]s}, spec: {node: %[1]s}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: scale-%[1]s}, spec: {image: "warren.io/hello:1",
  mounts: [{path: /data, volume: %[1]s}], ports: [{port: 80, targetPort: 8080, publish: Cluster, hostPort: %[2]s}]}}`

// shopWorker is a worker with a task and a volume of its own.
type shopWorker struct {
	*harness.Node
	port string
}

func (s replacedShop) addWorker(name, port string) shopWorker {
	shop, w := s.anna.at("shop"), shopWorker{s.box(name), port}
	w.Start("join", s.first.APIAddress(), "--token", shop.token("token", "create", "--role", "worker"),
		"--node-name", name, "--log-level", "debug")
	s.first.AwaitNodes(v1.NodeReady, name)
	shop.Apply(fmt.Sprintf(scaleOnWorker, name, port), "--wait")
	return w
}

// rows returns a file in the worker's volume.
func (w shopWorker) rows() string {
	dirs, _ := filepath.Glob(w.DataDir + "/volumes/" + w.Name + "-*/data")
	return filepath.Join(strings.Join(dirs, ""), "rows")
}

func (w shopWorker) taskProcesses() (pids []int) {
	all, err := w.Processes(testbed.Task)
	harness.Must(w.T, err)
	for _, p := range all {
		pids = append(pids, p.PID)
	}
	return pids
}

func (w shopWorker) checkManager(manager *harness.Node) {
	w.T.Helper()
	id, err := membership.ReadIdentity(w.DataDir)
	if err != nil || !slices.Equal(id.Managers, []string{manager.APIAddress()}) {
		w.T.Errorf("the managers of %s = %q, %v; want %s", w.Name, id.Managers, err, manager.APIAddress())
	}
}

// declines waits until the worker has had an answer from a manager that has called it, and has not followed.
func (w shopWorker) declines(manager *harness.Node) {
	w.T.Helper()
	w.Await(w.Name+" declines "+manager.Name, func() bool {
		return matches("is no new successor.* address="+manager.APIAddress(), w.Log())
	})
}

// follows waits until a manager reaches the worker's task through the mesh, and has its newest data.
func (w shopWorker) follows(manager *harness.Node) {
	w.T.Helper()
	manager.AwaitNodes(v1.NodeReady, w.Name)
	w.Await(manager.Name+" reaches the task on "+w.Name, func() bool {
		conn, err := manager.Dial(w.T.Context(), "tcp", net.JoinHostPort(manager.Address.Addr().String(), w.port))
		if err != nil {
			return false
		}
		defer conn.Close()
		_, _ = fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
		page, _ := io.ReadAll(conn)
		return strings.Contains(string(page), "200 OK")
	})
	manager.AwaitSaying("weighed", "volume", "export", w.Name)
	w.checkManager(manager)
}

// TestWorkersFollowTheSuccessor replaces the only manager twice, each time by a box with another address.
func TestWorkersFollowTheSuccessor(t *testing.T) {
	t.Parallel()
	s := newReplacedShop(t)
	running, moved := s.addWorker("w1", "8001"), s.addWorker("w2", "8002")
	first, rehearsal, second, third := s.first, s.box("drill"), s.box("second"), s.box("third")
	s.anna.at("shop").Ctl("backup", "run", "offsite")
	harness.Must(t, os.WriteFile(running.rows(), []byte("weighed"), 0o600))
	harness.Must(t, os.WriteFile(moved.rows(), []byte("weighed"), 0o600))
	tasks := running.taskProcesses()
	first.CutPower()
	harness.Must(t, first.Cut())
	moved.CutPower()
	harness.Must(t, moved.ChangeAddress())
	harness.Must(t, os.Remove(filepath.Join(moved.DataDir, "keys", "mesh.key"))) // as if it had replaced its key since the backup

	t.Log("a rehearsal takes no worker, not even one without a manager")
	rehearsal.Env = slices.Concat(s.bucket.Env(), []string{"WARREN_PASSPHRASE=correct horse battery"})
	rehearsal.Warren("recover", "--from", s.bucket.URL, "--keep-node", "w1", "--lost-node", "w2").Must()
	s.isolate(rehearsal)
	rehearsal.Start("run", "--listen", ":7070")
	running.declines(rehearsal)
	running.checkManager(first)
	rehearsal.CutPower()

	t.Log("the successor takes a worker that runs, and one that was off and has a new address")
	s.replace(second, "--keep-node", "w2")
	running.follows(second)
	s.bucket.ServeOn(t, moved.Host)
	moved.Start("run")
	moved.follows(second)

	t.Log("they leave a manager that is replaced while it runs")
	s.anna.at("shop").Ctl("backup", "run", "offsite")
	s.isolate(second)
	s.replace(third)
	running.follows(third)
	moved.follows(third)

	t.Log("they return to no earlier manager while the successor is off")
	third.KillWarren()
	second.KillWarren()
	s.isolate(first)
	harness.Must(t, first.Heal())
	first.Start("run")
	second.Start("run") // it calls its workers at once
	running.declines(first)
	running.declines(second)
	running.checkManager(third)
	third.Start("run")
	running.follows(third)
	if now := running.taskProcesses(); len(now) == 0 || !slices.Equal(now, tasks) {
		t.Errorf("the processes of the tasks on w1 = %v, want %v", now, tasks)
	}
}
