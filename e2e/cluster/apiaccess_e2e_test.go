//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
)

// apiClient is a service without root, a writable disk or a way out, which has warrenctl.
const apiClient = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: bot}, spec: {image: "warren.io/hello:1",
  mode: Global, placement: {constraints: ["node.labels.bot == yes"]}, apiSocket: true,
  user: "1234", readOnlyRootFilesystem: true, internal: true, networks: [apart],
  mounts: [{hostPath: %q, path: /warrenctl, readOnly: true}]}}`

// ctlIn returns the arguments that run warrenctl in a task.
func ctlIn(task v1.Task, command string) []string {
	return append([]string{"exec", task.Metadata.Name, "--", "/warrenctl"}, strings.Fields(command)...)
}

func TestServiceUsesTheAPI(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, w := c.machine("m"), c.machine("w")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "m", "w")
	m.bePatient()
	m.ImportImage(m)
	program, err := filepath.EvalSymlinks(artifacts.Warrenctl)
	if err != nil {
		t.Fatal(err)
	}
	m.Ctl("cluster", "set", "allow-host-path="+program, "api-read=bot:Service", "api-write=bot:Config")
	m.Ctl("label", "node/m", "node/w", "bot=yes")
	m.Apply(fmt.Sprintf(apiClient, program))
	tasks := m.awaitTasks(2, "m", "w")

	awaitWrites := func(config string, tasks ...v1.Task) {
		t.Helper()
		for _, task := range tasks {
			c.Await("the task on "+task.Spec.Node+" writes config/"+config, func() bool {
				command := "create config " + config + " --overwrite --from-literal node=" + task.Spec.Node
				_, _, err := c.byName(task.Spec.Node).Try(ctlIn(task, command)...)
				return err == nil
			})
		}
	}
	refused := func(task v1.Task, command, want string) {
		t.Helper()
		if out, errs, err := c.byName(task.Spec.Node).Try(ctlIn(task, command)...); err == nil || !strings.Contains(errs, want) {
			t.Errorf("%s on %s: %v, want %q:\n%s%s", command, task.Spec.Node, err, want, out, errs)
		}
	}
	for _, task := range tasks {
		m.Ctl(ctlIn(task, "get service/bot")...)
		m.Ctl(ctlIn(task, "create config "+task.Spec.Node+" --from-literal a=b")...)
		refused(task, "get secrets", "service/bot may not read the kind Secret")
		refused(task, "label service/bot a=b", "service/bot may not write the kind Service")
		refused(task, "token create --role admin", "is not allowed for service/bot")
	}
	c.Await("the audit log names the service", func() bool { return strings.Contains(m.Ctl("audit", "--for", "config/w"), "service/bot") })

	onWorker := tasksOn(tasks, "w")[0]
	c.killWarren(m)
	refused(onWorker, "get services", "does not answer")
	c.killWarren(w)
	w.Start("run")
	m.Start("run")
	awaitWrites("restarted", tasks...)

	out, ended := m.rotateCA()
	c.awaitEnd("the rotation", out, ended)
	awaitWrites("rotated", tasks...)
	c.checkUntouched("after the rotation", tasks, m.awaitTasks(2, "m", "w"))

	backup, phrase := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "passphrase")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", backup, "--passphrase-file", phrase)
	c.killWarren(m)
	if out, err := m.Warren("recover", "--from", backup, "--passphrase-file", phrase, "--force").CombinedOutput(); err != nil {
		t.Fatalf("recover: %v %s", err, out)
	}
	m.Start("run")
	awaitWrites("restored", tasks...)

	m2, m3 := c.machine("m2"), c.machine("m3")
	m2.JoinAsManager(m)
	m3.JoinAsManager(m)
	c.awaitQuorum(m, m, m2, m3)
	m.AwaitNodes(v1.NodeReady, "m2", "m3")
	c.Await("the worker knows another manager", func() bool {
		known, _ := os.ReadFile(filepath.Join(filepath.Dir(w.keyFile("")), "node.json"))
		return strings.Contains(string(known), m2.APIAddress())
	})
	c.killWarren(m)
	awaitWrites("elected", onWorker)

	watch, seen := w.Command(t.Context(), artifacts.Warrenctl, ctlIn(onWorker, "get configs -w")...), &text{}
	watch.Stdout, watch.Stderr = seen, seen
	if err := watch.Start(); err != nil {
		t.Fatal(err)
	}
	go watch.Wait()
	c.Await("the watch has begun", func() bool { return strings.Contains(seen.String(), "elected") })
	m2.Ctl("cluster", "unset", "api-read=bot", "api-write=bot")
	refused(onWorker, "get configs", "has no access")
	c.Await("the watch has ended", func() bool { return strings.Contains(seen.String(), "has no access") })
}
