//go:build e2e

package network

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/policy/provenance"
)

// TestUpgrade upgrades a cluster of the last release node by node, and downgrades it again. No request is lost, no task is touched, all
// stored objects and the data of a volume stay, secrets reach a worker of the other release, and either warrenctl works with either node.
func TestUpgrade(t *testing.T) {
	u := newReleasedCluster(t)
	managers, w := u.Nodes[:3], u.Nodes[3]
	u.createWiki(managers[0], w)
	u.createEverything()
	backup := u.stored
	x := startLoad(u.Cluster, u.address)
	u.replaceAll(x, "the upgrade", "", managers[:2]...)
	u.testOtherCtl(managers[1], u.old)
	u.testOtherCtl(managers[2], "")
	u.awaitAnnouncing(managers[0])
	// This fails if the others have stored anything newer.
	managers[2].Ctl("backup", "create", "-o", u.path("mixed.backup"), "--passphrase-file", u.path("pass"))
	u.replaceAll(x, "the upgrade", "", managers[2])
	u.awaitAnnouncing(managers[0])
	u.checkObjects(managers[0])
	x.during("a new secret for a released worker", func() { u.changePassword(managers[0]) })
	x.during("a migration on a released worker", func() { u.testMigration(managers[0], w) })
	u.recordObjects()
	u.replaceAll(x, "the upgrade", "", w)
	u.awaitAnnouncing(managers[0])
	u.checkObjects(managers[0])
	u.restartWeb(x)
	u.replaceAll(x, "the way back", u.old, managers[0])
	u.awaitAnnouncing(managers[1])
	u.replaceAll(x, "the way back", u.old, managers[1:]...)
	u.checkObjects(managers[2])
	x.during("a new secret from released managers", func() { u.changePassword(managers[0]) })
	u.recordObjects()
	u.replaceAll(x, "the way back", u.old, w)
	u.checkObjects(managers[2])
	x.end()
	managers[2].Ctl("backup", "create", "-o", u.path("downgraded.backup"), "--passphrase-file", u.path("pass"))
	u.testUpgradeWithoutManager(w)
	u.coldStart("", u.Nodes...)
	u.checkWiki(managers[0], "wiki")
	u.stored = backup
	u.testRestoreReleasedBackup()
}

// upgrade is a cluster that the last release has begun.
type upgrade struct {
	*harness.Cluster
	old, dir string
	address  string // of the service web
	password string // in the secret of the service wiki
	rows     int    // in its volume
	tasks    []v1.Task
	stored   map[string]map[string]any
	audit    []string
}

// newUpgrade returns a cluster whose new nodes get the last release.
func newUpgrade(t *testing.T) *upgrade {
	u := &upgrade{Cluster: harness.New(t), old: harness.LastRelease(t), dir: t.TempDir()}
	u.BinDir = u.old
	u.write("pass", "correct horse battery\n")
	return u
}

// newReleasedCluster starts three managers and a worker of the last release.
func newReleasedCluster(t *testing.T) *upgrade {
	u := newUpgrade(t)
	m := u.Add("m1")
	m.StartCluster()
	for _, name := range []string{"m2", "m3"} {
		x := u.Add(name)
		x.JoinAs("manager", m, "--listen", x.APIAddress())
		m.AwaitNodes(v1.NodeReady, name)
	}
	u.Add("w").Join(m)
	m.AwaitNodes(v1.NodeReady, "w")
	for _, x := range u.Nodes {
		x.ImportImage(m)
	}
	return u
}

// createEverything gives the cluster one of everything that is stored.
func (u *upgrade) createEverything() {
	m := u.Nodes[0]
	cluster := m.Ctl("get", "cluster", "warren", "-o", "yaml")
	m.Apply(strings.Replace(cluster, "downAfter: 12s", "downAfter: 5m", 1)) // or tasks would be replaced when a busy machine is slow to start the other warren
	u.write("stack/web.yaml", served+"  mode: Global\n")
	u.write("stack/idle.yaml", strings.NewReplacer("name: web", "name: idle, labels: {app: idle}, annotations: {note: kept}", "spec:", "spec:\n  replicas: 0").Replace(served))
	m.Ctl("apply", "-f", u.path("stack"), "--prune", "--wait")
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "operator", "--user", "anna"))
	m.Ctl("--config", u.path("config.yaml"), "login", m.APIAddress(), "--token", token, "--context", "lab")
	m.Ctl("token", "create", "--role", "worker", "--ttl", "48h", "--uses", "3")
	m.Ctl("label", "node/w", "zone=b")
	m.Ctl("annotate", "node/w", "note=kept")
	m.Ctl("backup", "create", "-o", u.path("old.backup"), "--passphrase-file", u.path("pass"))
	u.address = u.awaitWeb()
	u.recordObjects()
}

// recordObjects remembers everything that is stored now.
func (u *upgrade) recordObjects() {
	m := u.Nodes[0]
	u.tasks, u.stored, u.audit = u.awaitAllTasks(), u.objects(m), strings.Split(strings.TrimSpace(m.Ctl("audit", "--tail", "-1")), "\n")
	if len(u.stored) < 14 {
		u.T.Fatalf("%s knows of %d objects only: %v", m.Name, len(u.stored), meta.SortedKeys(u.stored))
	}
}

// awaitAllTasks waits until web has a task on each machine, and wiki its one.
func (u *upgrade) awaitAllTasks() []v1.Task {
	u.T.Helper()
	return u.Nodes[0].AwaitTasks(len(u.Nodes) + 1)
}

// awaitWeb waits until all tasks of the service web accept connections, and returns its address.
func (u *upgrade) awaitWeb() (address string) {
	u.T.Helper()
	u.awaitAllTasks()
	u.Await("web is reached", func() bool {
		for _, vip := range harness.Items[v1.VIP](u.Nodes[0], "vips") {
			if vip.Metadata.Name == "web" && len(vip.Spec.Backends) == len(u.Nodes) {
				address = vip.Spec.Address
			}
		}
		return address != ""
	})
	return address
}

// testMigration runs a service after its job on a worker of the release, and reads their logs through a manager.
func (u *upgrade) testMigration(m, worker *harness.Node) {
	u.T.Helper()
	object := func(kind, name, spec string) string {
		return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: %s\nmetadata: {name: %s}\n"+
			"spec: {image: 'warren.io/hello:1', placement: {constraints: [node.name == %s]}, %s}\n", kind, name, worker.Name, spec)
	}
	m.Apply(object("Job", "migrate", "args: [-lines, '1', -exit, '0']")+
		object("Service", "till", "args: [-lines, '1'], dependsOn: [{job: migrate}]"), "--wait")
	status := map[string]v1.TaskStatus{}
	for _, task := range harness.Items[v1.Task](m, "tasks") {
		status[v1.WorkloadOf(&task).Name] = task.Status
	}
	if job, till := status["migrate"], status["till"]; job.Phase != v1.TaskComplete || till.StartedAt.Before(job.FinishedAt) {
		u.T.Errorf("the service started at %s, want after its job: %+v", till.StartedAt, job)
	}
	for _, ref := range []string{"job/migrate", "service/till"} {
		u.Await("the log of "+ref+" is found", func() bool { return strings.Contains(m.Ctl("logs", ref, "--all"), "line 1") })
	}
	m.Ctl("delete", "service/till", "job/migrate")
}

// awaitAnnouncing waits until all nodes announce features.
func (u *upgrade) awaitAnnouncing(at *harness.Node) {
	u.T.Helper()
	u.Await("all nodes announce features", func() bool {
		nodes := harness.Items[v1.Node](at, "nodes")
		isSilent := func(n v1.Node) bool { return len(n.Status.Features) == 0 }
		return len(nodes) == len(u.Nodes) && !slices.ContainsFunc(nodes, isSilent)
	})
}

// restartWeb replaces the tasks of web, so that the way back meets tasks that this warren has started.
func (u *upgrade) restartWeb(x *loadSet) {
	u.T.Helper()
	x.during("a restart of all tasks", func() { u.Nodes[0].Ctl("restart", "service/web", "--wait"); u.awaitWeb() })
	u.recordObjects()
}

func (u *upgrade) path(name string) string { return filepath.Join(u.dir, name) }

func (u *upgrade) write(name, text string) {
	u.T.Helper()
	if err := os.MkdirAll(filepath.Dir(u.path(name)), 0o755); err != nil {
		u.T.Fatal(err)
	}
	if err := os.WriteFile(u.path(name), []byte(text), 0o600); err != nil {
		u.T.Fatal(err)
	}
}

func (u *upgrade) stop(m *harness.Node) {
	u.T.Helper()
	m.Warren("stop").Must()
}

// replace exchanges the warren that runs on a machine, and waits until the node is ready and known to all.
func (u *upgrade) replace(m *harness.Node, bin string) {
	u.T.Helper()
	u.stop(m)
	m.BinDir = bin
	m.Start("run")
	said := m.Try("version").Out // warrenctl's own version is printed at once
	at := u.Nodes[0]
	if m == at {
		at = u.Nodes[1]
	}
	at.Ctl("wait", "node/"+m.Name, "--for", "jsonpath={.status.version}="+strings.Fields(said)[1]) // as the help recommends
	u.Await(m.Name+" is well", func() bool { return isReady(m) })
	at.AwaitNodes(v1.NodeReady, m.Name)
}

// replaceAll replaces the warren of one machine after the other, while requests are sent.
func (u *upgrade) replaceAll(x *loadSet, what, bin string, machines ...*harness.Node) {
	u.T.Helper()
	for _, m := range machines {
		x.during(what+" of "+m.Name, func() { u.replace(m, bin) })
	}
}

// coldStart turns machines off, and on again with another warren, which finds nothing but their data directories.
func (u *upgrade) coldStart(bin string, machines ...*harness.Node) {
	u.T.Helper()
	for _, m := range machines {
		m.CutPower()
	}
	for _, m := range machines {
		m.BinDir = bin
		m.Start("run")
	}
	for _, m := range machines {
		u.Await(m.Name+" is well", func() bool { return isReady(m) })
	}
}

// isReady asks the node itself.
func isReady(m *harness.Node) bool { code := m.Get("/readyz").Code; return code == http.StatusOK }

// objects returns everything that users and the cluster want, as JSON, by kind and name. Observed state may change at any time.
func (u *upgrade) objects(m *harness.Node) map[string]map[string]any {
	u.T.Helper()
	all := map[string]map[string]any{}
	for _, k := range v1.Kinds {
		if k == v1.EventKind || k == v1.VIPKind || k == v1.RevisionKind || k == v1.ImageCopyKind || k == v1.ContentRevisionKind {
			continue // they follow events, or are not shown by the earlier release
		}
		for _, o := range harness.Items[map[string]any](m, k.Plural) {
			about := o["metadata"].(map[string]any)
			if labels, ok := about["labels"].(map[string]any); ok && k == v1.TaskKind {
				if delete(labels, v1.SetLabel); len(labels) == 0 { // tasks have it only while all managers are upgraded
					delete(about, "labels")
				}
			}
			if annotations, ok := about["annotations"].(map[string]any); ok {
				delete(annotations, v1.AnnotationProject)
				if delete(annotations, provenance.WrittenBy); len(annotations) == 0 { // an upgraded leader adds both
					delete(about, "annotations")
				}
			}
			all[k.Name+"/"+about["name"].(string)] = map[string]any{"spec": o["spec"], "labels": about["labels"], "annotations": about["annotations"], "uid": about["uid"]}
		}
	}
	return all
}

// checkObjects reports what is missing or changed: objects, lines of the audit log, processes and data.
func (u *upgrade) checkObjects(at *harness.Node) {
	u.T.Helper()
	u.checkStored("at "+at.Name, at)
	audit := at.Ctl("audit", "--tail", "-1")
	for _, l := range u.audit {
		if _, said, _ := strings.Cut(l, " "); !strings.Contains(audit, strings.TrimSpace(said)) {
			u.T.Errorf("at %s the audit log has lost %q", at.Name, l)
		}
	}
	u.checkTasks(at, u.tasks)
	u.checkWiki(at, "wiki")
}

// checkStored reports recorded objects that are missing or changed.
func (u *upgrade) checkStored(when string, at *harness.Node) {
	u.T.Helper()
	now := u.objects(at)
	for _, name := range meta.SortedKeys(u.stored) {
		if lost := missing(name, u.stored[name], now[name]); lost != "" {
			u.T.Errorf("%s: %s", when, lost)
		}
	}
}

// checkTasks reports tasks whose process has changed.
func (u *upgrade) checkTasks(at *harness.Node, tasks []v1.Task) {
	u.T.Helper()
	now := harness.Items[v1.Task](at, "tasks")
	for _, was := range tasks {
		if !slices.ContainsFunc(now, func(x v1.Task) bool { return x.Metadata.Name == was.Metadata.Name && x.Status.PID == was.Status.PID }) {
			u.T.Errorf("at %s: %s on %s was touched", at.Name, was.Metadata.Name, was.Spec.Node)
		}
	}
}

// missing returns the first path at which a JSON value lacks something that it had.
func missing(path string, was, is any) string {
	fields, ok := was.(map[string]any)
	if !ok {
		if reflect.DeepEqual(was, is) {
			return ""
		}
		return fmt.Sprintf("%s was %v and is %v", path, was, is)
	}
	there, _ := is.(map[string]any)
	for _, name := range meta.SortedKeys(fields) {
		if lost := missing(path+"."+name, fields[name], there[name]); lost != "" {
			return lost
		}
	}
	return ""
}

// testOtherCtl runs commands from scripts with a warrenctl of another release than the node.
func (u *upgrade) testOtherCtl(m *harness.Node, bin string) {
	u.T.Helper()
	defer func(was string) { m.BinDir = was }(m.BinDir)
	m.BinDir = bin
	u.Await("w is connected to "+m.Name+", which has just started", func() bool {
		return m.Try("image", "list", "--node", "w").OK()
	})
	task, file := u.tasks[0].Metadata.Name, u.path("copied")
	type command struct{ line, want string }
	commands := []command{
		{"version", "on node " + m.Name},
		{"get all", "service/web"},
		{"get svc,tasks -o name", "task/" + task},
		{"get services -o json", `"mode": "Global"`},
		{"get nodes -o yaml --sort-by metadata.name", "kind: Node"},
		{"get services -l app=idle -o jsonpath={.items[0].metadata.name}", "idle"},
		{"get tasks -o wide --field-selector spec.node=w", "Running"},
		{"describe service/web", "on every node"},
		{"why service/web", "service/web"},
		{"diff -f " + u.path("stack") + " --prune", ""},
		{"apply -f " + u.path("stack") + " --prune --wait", "service/web unchanged"},
		{"scale service/idle --replicas 1", "service/idle scaled"},
		{"wait service/idle --for condition=Available", "condition met"},
		{"scale service/idle --replicas 0", "service/idle scaled"},
		{"label node/w by=" + m.Name + " --overwrite", "labelled"},
		{"logs " + task + " --tail 1", "GET /"},
		{"exec " + task + " -- /hello -lines 2 -exit 0", "line"},
		{"cp " + task + ":/etc/passwd " + file, ""},
		{"top nodes --interval 1ms", "w "},
		{"top tasks --interval 1ms", task},
		{"image list --node w", "warren.io/hello:1"},
		{"get images", "warren.io/hello:1"},
		{"events", "REASON"},
		{"audit --for service/web", "service/web"},
		{"node cordon w", "cordoned"},
		{"node uncordon w", "uncordoned"},
		{"token list", "worker"},
		{"user list", "anna"},
		{"cluster status", "m3"},
		{"graph", "scheduler"},
		{"debug bundle -o " + u.path(m.Name+".tar.gz"), ""},
		{"backup create -o " + u.path(m.Name+".backup") + " --passphrase-file " + u.path("pass"), ""},
		{"backup verify " + u.path("old.backup") + " --passphrase-file " + u.path("pass"), "ok"},
		{"--config " + u.path("config.yaml") + " --context lab whoami", "operator"},
	}
	volume := u.path(m.Name+".volume") + " --passphrase-file " + u.path("pass")
	commands = append(commands, command{"describe secret/wiki", "password"}, command{"get volumes", "wiki"},
		command{"volume backup wiki -o " + volume, ""}, command{"volume verify " + volume, "ok"})
	for _, x := range commands {
		if r := m.Try(strings.Fields(x.line)...); !r.OK() || !strings.Contains(r.Out, x.want) {
			u.T.Errorf("%s at %s: %s: %v, no %q in\n%s%s", m.Binary("warrenctl"), m.Name, x.line, r.Err, x.want, r.Out, r.Stderr)
		}
	}
}

// testUpgradeWithoutManager upgrades a worker that reaches no manager. It continues with what the released version has saved.
func (u *upgrade) testUpgradeWithoutManager(w *harness.Node) {
	u.T.Helper()
	own := slices.DeleteFunc(slices.Clone(u.tasks), func(t v1.Task) bool { return t.Spec.Node != w.Name })
	if len(own) == 0 {
		u.T.Fatal("the worker has no task")
	}
	if err := w.Cut(); err != nil {
		u.T.Fatal(err)
	}
	u.stop(w)
	w.BinDir = ""
	w.Start("run")
	u.Await("the worker shows its tasks", func() bool { return len(harness.Items[v1.Task](w, "tasks")) >= len(own) })
	u.checkTasks(w, own)
}

// testRestoreReleasedBackup recovers the same cluster from a backup of the released warren, on an isolated machine.
func (u *upgrade) testRestoreReleasedBackup() {
	u.T.Helper()
	u.BinDir = ""
	r := u.Add("r")
	if err := r.Cut(); err != nil {
		u.T.Fatal(err)
	}
	r.Ctl("backup", "restore", u.path("old.backup"), "--passphrase-file", u.path("pass"), "--data-dir", r.DataDir, "--run-dir", r.RunDir)
	r.Start("run", "--listen", r.APIAddress())
	u.Await("the recovered manager is well", func() bool { return isReady(r) })
	u.checkStored("after a recovery from the backup", r)
}
