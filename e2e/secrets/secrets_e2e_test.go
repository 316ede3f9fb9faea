//go:build e2e

package secrets

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store/cachestore"
)

// withCanary puts the canary into a manifest.
func (c *cluster) withCanary(text string) string { return strings.ReplaceAll(text, "CANARY", c.canary) }

const script = "#!/hello CANARY"

const vault = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: db}
spec: {stringData: {user: bob, password: CANARY-one}}
`

const stack = vault + `---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: tls}
spec: {stringData: {run: "` + script + `"}}
---
apiVersion: warren.io/v1
kind: Config
metadata: {name: app}
spec: {data: {slot: "{{ .Task.Slot }} of {{ .Service.Name }} on {{ .Node.Name }}", plain: "{ as it is }"}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: warren.io/hello:1
  user: "1000:1000"
  replicas: 3
  placement: {maxPerNode: 1}
  env: {PASSWORD: {secret: db, key: password}}
  mounts:
  - {secret: db}
  - {secret: tls, key: run, path: /etc/tls/run, uid: 7, mode: "0550"}
  - {config: app, path: /etc/app, template: true}
  - {config: app, key: plain, path: /etc/one, mode: "0640"}
`

// followers are told of changes to a config, and not of those to a secret.
const followers = `apiVersion: warren.io/v1
kind: Config
metadata: {name: live}
spec: {data: {text: live-one}}
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: calm}
spec: {stringData: {text: CANARY-calm-one}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: follower}
spec:
  image: warren.io/hello:1
  args: [-follow, /etc/live/text]
  replicas: 3
  placement: {maxPerNode: 1}
  mounts:
  - {config: live, path: /etc/live, onChange: Signal}
  - {secret: calm, onChange: None}
`

// TestSecrets follows secrets and configs on a manager and two workers.
func TestSecrets(t *testing.T) {
	t.Parallel()
	c := start(t, "m", "a", "b")
	m := c.Nodes[0]
	cluster := m.Ctl("get", "cluster", "warren", "-o", "yaml")
	m.Apply(strings.Replace(cluster, "downAfter: 12s", "downAfter: 5m", 1)) // or tasks would be replaced when a busy machine is slow to connect again
	m.Apply(c.withCanary(stack + "---\n" + followers))
	web, follower := awaitTasks(m, "web", 3), awaitTasks(m, "follower", 3)
	for _, x := range web {
		c.checkSecrets(x, c.canary+"-one")
	}
	c.checkReadOnly(web[0])
	all := slices.Concat(web, follower)
	if found := c.checkLeaks("while tasks run", all); found < 9 {
		t.Errorf("the canary was seen %d times where it belongs: is it looked for rightly?", found)
	}
	c.checkOutput()
	c.testDeleteInUse(m)
	c.testDeliveryAccess(m, c.Nodes[1], c.Nodes[2])
	c.testSilentUpdate(m, follower)
	web = c.testReplacingUpdate(m, web)
	c.testNoManager(m, c.Nodes[1], web, follower)
	m.Ctl("delete", "service/web", "service/follower", "secret/db", "secret/tls", "secret/calm", "config/app", "config/live")
	c.Await("no delivery is left, and no memory that held one", func() bool {
		left := len(harness.Items[v1.Delivery](m, "deliveries"))
		for _, x := range c.Nodes {
			left += len(tmpfsDirs(x))
		}
		return left == 0
	})
	c.Await("workers have forgotten them, also on their disks", func() bool {
		return !slices.ContainsFunc(c.Nodes[1:], func(x *harness.Node) bool { return strings.Contains(cacheFile(x), "Delivery/") })
	})
	if found := c.checkLeaks("after all is deleted", nil); found > 0 {
		t.Errorf("the canary is still at %d places", found)
	}
}

func cacheFile(m *harness.Node) string {
	data, _ := os.ReadFile(filepath.Join(m.DataDir, "journal", cachestore.Name))
	return string(data)
}

// tmpfsDirs returns the places in memory with secrets of tasks, and the mounted ones.
func tmpfsDirs(m *harness.Node) []string {
	dir := filepath.Join(m.RunDir, "secrets")
	found, _ := filepath.Glob(dir + "/*")
	mounts, _ := os.ReadFile("/proc/self/mounts")
	for line := range strings.Lines(string(mounts)) {
		if strings.Contains(line, " "+dir+"/") {
			found = append(found, line)
		}
	}
	return found
}

// testDeleteInUse tries to delete what services use.
func (c *cluster) testDeleteInUse(m *harness.Node) {
	c.T.Helper()
	for what, users := range map[string]string{"secret/db": "service/web", "config/live": "service/follower"} {
		if r := m.Try("delete", what); r.OK() || !strings.Contains(r.Stderr, "it is used by "+users) {
			c.T.Errorf("delete %s: %v", what, r)
		}
	}
}

// testSilentUpdate changes what tasks follow: they stay and get the new files, and only those that asked for a signal get one. A node that
// is cut off meanwhile gets them when it is back.
func (c *cluster) testSilentUpdate(m *harness.Node, before []v1.Task) {
	c.T.Helper()
	has := func(path, text string) {
		c.T.Helper()
		c.Await("all tasks have "+text, func() bool {
			return !slices.ContainsFunc(before, func(t v1.Task) bool { return readInTask(t, path) != text })
		})
	}
	m.Apply(strings.ReplaceAll(c.withCanary(followers), "calm-one", "calm-two"))
	has("/run/secrets/calm/text", c.canary+"-calm-two")
	for _, t := range before {
		if out := m.Ctl("logs", t.Metadata.Name); strings.Count(out, "/etc/live/text has") != 1 {
			c.T.Errorf("a change of which %s is not told: %s", t.Metadata.Name, out)
		}
	}
	b := c.Nodes[2]
	if err := b.Cut(); err != nil {
		c.T.Fatal(err)
	}
	m.Apply(strings.NewReplacer("calm-one", "calm-two", "live-one", "live-late").Replace(c.withCanary(followers)))
	c.Await("those who hear the manager have the change", func() bool {
		return !slices.ContainsFunc(before, func(t v1.Task) bool { return t.Spec.Node != b.Name && readInTask(t, "/etc/live/text") != "live-late" })
	})
	if got := readInTask(harness.TasksOn(before, b.Name)[0], "/etc/live/text"); got != "live-one" {
		c.T.Errorf("on a node that is cut off: %q", got)
	}
	if err := b.Heal(); err != nil {
		c.T.Fatal(err)
	}
	has("/etc/live/text", "live-late")
	m.Apply(strings.NewReplacer("calm-one", "calm-two", "live-one", "live-two").Replace(c.withCanary(followers)))
	has("/etc/live/text", "live-two")
	for _, t := range before {
		c.Await("the signal comes to "+t.Metadata.Name, func() bool {
			return strings.Count(m.Ctl("logs", t.Metadata.Name), `/etc/live/text has "live-two"`) == 1
		})
	}
	c.CheckUntouched("files were replaced", before, awaitTasks(m, "follower", len(before)))
	c.Await("each node has the present versions only", func() bool { return len(deliveries(m, "calm")) == 3 && len(deliveries(m, "live")) == 3 })
}

func deliveries(m *harness.Node, source string) []v1.Delivery {
	return slices.DeleteFunc(harness.Items[v1.Delivery](m, "deliveries"), func(d v1.Delivery) bool { return d.Spec.Source.Name != source })
}

// testReplacingUpdate changes a secret whose tasks are replaced one by one. A node keeps the old version until the last task made for it is
// gone.
func (c *cluster) testReplacingUpdate(m *harness.Node, before []v1.Task) []v1.Task {
	c.T.Helper()
	s, err := client.Dial("unix://"+filepath.Join(m.RunDir, "warren.sock"), client.Options{})
	if err != nil {
		c.T.Fatal(err)
	}
	defer s.Close()
	m.Apply(strings.ReplaceAll(c.withCanary(vault), "-one", "-two"))
	both := false
	c.Await("all tasks are of the new version", func() bool {
		all, _, err := s.List(c.T.Context())
		if err != nil {
			c.T.Fatal(err)
		}
		versions := c.countVersions(all)
		both = both || versions == 2
		return versions == 1 && both
	})
	now := awaitReplaced(m, before)
	for _, t := range now {
		c.checkSecrets(t, c.canary+"-two")
	}
	c.Await("the old version is gone", func() bool { return len(deliveries(m, "db")) == len(before) })
	return now
}

// countVersions returns the number of delivered versions of the secret db, and reports running tasks that lack theirs.
func (c *cluster) countVersions(all []meta.Object) int {
	c.T.Helper()
	there, used := map[string]bool{}, map[int64]bool{}
	id := func(node string, s v1.Source) string { return fmt.Sprint(node, s) }
	for _, o := range all {
		if d, ok := o.(*v1.Delivery); ok {
			there[id(d.Spec.Node, d.Spec.Source)] = true
		}
	}
	for _, o := range all {
		t, ok := o.(*v1.Task)
		if !ok || t.Spec.Service != "web" {
			continue
		}
		for _, s := range t.Spec.Sources {
			if used[s.Version] = used[s.Version] || s.Name == "db"; t.Status.Phase == v1.TaskRunning && !there[id(t.Spec.Node, s)] {
				c.T.Errorf("%s runs on %s, which has not its %s of version %d any more", t.Metadata.Name, t.Spec.Node, s.Name, s.Version)
			}
		}
	}
	delete(used, 0)
	count := 0
	for _, db := range used {
		if db {
			count++
		}
	}
	return count
}

// testNoManager checks that a worker without a manager starts tasks with all that they need, after crashes of a task and of warren and
// after a reboot.
func (c *cluster) testNoManager(m, a *harness.Node, web, follower []v1.Task) {
	c.T.Helper()
	own := func() (all []v1.Task) {
		all = harness.Items[v1.Task](a, "tasks")
		slices.SortFunc(all, func(a, b v1.Task) int { return strings.Compare(a.Spec.Service, b.Spec.Service) })
		return all
	}
	c.Await("the worker has all on its disk", func() bool {
		text := cacheFile(a)
		return !slices.ContainsFunc(deliveries(m, "db"), func(d v1.Delivery) bool {
			return d.Spec.Node == a.Name && !strings.Contains(text, "Delivery/"+d.Metadata.Name)
		})
	})
	m.KillWarren()
	before := own()
	starts := func(after string) {
		c.T.Helper()
		var now []v1.Task
		c.Await("tasks run again after "+after, func() bool {
			now = own()
			return len(now) == 2 && !slices.ContainsFunc(now, func(t v1.Task) bool {
				// A worker that has just started reports what its journal says, which may be from before the last restart of a task.
				return !t.Status.Ready || !isAlive(t) || slices.ContainsFunc(before, func(b v1.Task) bool { return b.Status.PID == t.Status.PID })
			})
		})
		c.checkSecrets(now[1], c.canary+"-two")
		if calm, live := readInTask(now[0], "/run/secrets/calm/text"), readInTask(now[0], "/etc/live/text"); calm != c.canary+"-calm-two" || live != "live-two" {
			c.T.Errorf("after %s: %q %q", after, calm, live)
		}
		before = now
	}
	kill := func() {
		if err := a.Kill(testbed.Task); err != nil {
			c.T.Fatal(err)
		}
	}
	kill()
	starts("a crash")
	crashAndStart(a)
	kill()
	starts("kill -9 of warren")
	a.CutPower()
	a.Start("run")
	starts("a reboot")
	c.checkLeaks("alone", slices.Concat(web, follower))
	m.Start("run")
	m.AwaitNodes(v1.NodeReady, "m", "a", "b")
	c.Await("the manager hears what runs, and leaves it", func() bool {
		now := harness.TasksOn(awaitTasks(m, "web", 3), a.Name)
		return len(now) == 1 && now[0].Metadata.UID == before[1].Metadata.UID && now[0].Status.PID == before[1].Status.PID
	})
	awaitTasks(m, "follower", 3)
}
