//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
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
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	bePatient(m)
	m.ImportImage(m)
	program, err := filepath.EvalSymlinks(m.Binary("warrenctl"))
	if err != nil {
		t.Fatal(err)
	}
	m.Ctl("cluster", "set", "allow-host-path="+program, "api-read=bot:Service", "api-write=bot:Config")
	m.Ctl("label", "node/m", "node/w", "bot=yes")
	m.Apply(fmt.Sprintf(apiClient, program))
	tasks := m.AwaitTasks(2, "m", "w")

	awaitWrites := func(config string, tasks ...v1.Task) {
		t.Helper()
		for _, task := range tasks {
			c.Await("the task on "+task.Spec.Node+" writes config/"+config, func() bool {
				command := "create config " + config + " --overwrite --from-literal node=" + task.Spec.Node
				err := c.Named(task.Spec.Node).Try(ctlIn(task, command)...).Err
				return err == nil
			})
		}
	}
	refused := func(task v1.Task, command, want string) {
		t.Helper()
		if r := c.Named(task.Spec.Node).Try(ctlIn(task, command)...); r.OK() || !strings.Contains(r.Stderr, want) {
			t.Errorf("%s on %s: %v, want %q:\n%s%s", command, task.Spec.Node, r.Err, want, r.Out, r.Stderr)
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

	onWorker := harness.TasksOn(tasks, "w")[0]
	m.KillWarren()
	refused(onWorker, "get services", "does not answer")
	w.KillWarren()
	w.Start("run")
	m.Start("run")
	awaitWrites("restarted", tasks...)

	m.Ctl("cluster", "rotate-ca")
	awaitWrites("rotated", tasks...)
	c.CheckUntouched("after the rotation", tasks, m.AwaitTasks(2, "m", "w"))

	backup, phrase := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "passphrase")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", backup, "--passphrase-file", phrase)
	m.KillWarren()
	m.Warren("recover", "--from", backup, "--passphrase-file", phrase, "--force").Must()
	m.Start("run")
	awaitWrites("restored", tasks...)

	watch := w.Begin(ctlIn(onWorker, "get configs -w")...)
	watch.AwaitLine("restored")
	m.Ctl("cluster", "unset", "api-read=bot", "api-write=bot")
	refused(onWorker, "get configs", "has no access")
	watch.AwaitLine("has no access")
}
