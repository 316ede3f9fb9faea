//go:build e2e

package secondday

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
)

// database is that of manifests/examples/notes, with the volume's name from the help.
const database = `apiVersion: warren.io/v1
kind: Volume
metadata: {name: db}
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: db}
spec: {stringData: {password: ` + postgres.Password + `}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: db}
spec:
  image: warren.io/notes:1
  user: postgres
  command: [database, /var/lib/postgresql, /run/secrets/db/password]
  mounts: [{path: /var/lib/postgresql, volume: db}, {secret: db}]
  ports: [{port: 5432, publish: Cluster}]
  readiness: {tcp: {port: 5432}}
  stopSignal: SIGINT
`

// TestDisasterSteps runs the commands of help backup for a whole site as they are printed: the first block while PostgreSQL is being
// written to, the second on a new machine.
func TestDisasterSteps(t *testing.T) {
	t.Parallel()
	root, c, desk := postgres.UnpackImage(t), harness.New(t), t.TempDir()
	old, next := c.Add("old"), c.Add("new")
	before, after := disasterSteps(t, old.Ctl("help", "backup"))
	if err := errors.Join(os.Mkdir(desk+"/backups", 0o700), os.WriteFile(desk+"/passphrase", []byte("some words\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	old.Start("run")
	importDatabase(old)
	old.Apply(database, "--wait")
	early, late := postgres.StartWriters(t, old.Host, root), postgres.StartWriters(t, old.Host, root)
	c.Await("rows are written", func() bool { return early.Acknowledged() >= 1000 })
	early.Stop() // its rows must be in the backup
	for _, line := range before {
		typeLine(old, desk, line)
	}
	late.Stop()
	old.CutPower()
	harness.Must(t, old.Cut())
	harness.Must(t, os.RemoveAll(old.DataDir))

	c.Nodes = []*harness.Node{next} // whose state a timeout shows
	for _, line := range after {
		if args, ok := strings.CutPrefix(line, "warren run"); ok {
			next.Start(append([]string{"run"}, strings.Fields(args)...)...)
			importDatabase(next)
			next.AwaitOutput("warrenctl volume restore", "why", "service/db")
			continue
		}
		typeLine(next, desk, line)
	}
	early.CheckRows(t, func(query string) (answer string) {
		c.Await("the database answers", func() bool {
			r := next.Try("exec", "db", "--", "psql", "-At", "-c", query)
			answer = strings.TrimSpace(r.Out)
			return r.OK()
		})
		return answer
	})
	next.Apply(database, "--wait")
	again := postgres.StartWriters(t, next.Host, root)
	c.Await("rows are written again", func() bool { return again.Acknowledged() > 0 })
	if tasks := harness.Items[v1.Task](next, "tasks"); len(tasks) != 1 {
		t.Errorf("%d tasks, want 1", len(tasks))
	}
}

// disasterSteps returns the two blocks of commands of the section.
func disasterSteps(t *testing.T, help string) (before, after []string) {
	_, section, _ := strings.Cut(help, "\nA whole site in files:\n")
	section, _, _ = strings.Cut(section, "\nWhen you have to choose a backup:\n")
	const indent = "     " // of code in a numbered list
	blocks := regexp.MustCompile(`(?m)(^`+indent+`\S.*\n)+`).FindAllString(section, -1)
	if len(blocks) != 2 {
		t.Fatalf("help backup, A whole site in files: want commands for before and for after the loss, got %q", blocks)
	}
	lines := func(block string) []string { return strings.Split(strings.TrimSpace(block), "\n"+indent) }
	return lines(blocks[0]), lines(blocks[1])
}

// typeLine gives a line to a shell on a node.
func typeLine(n *harness.Node, dir, line string) {
	n.T.Helper()
	cmd := n.Program("sh", "-c", line)
	cmd.Dir = dir
	cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(n.Binary("warren"))+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if n.T.Logf("%s$ %s\n%s", n.Name, line, out); err != nil {
		n.T.Fatal(err)
	}
}

// importDatabase stands in for the registry that a site would pull from.
func importDatabase(n *harness.Node) {
	n.T.Helper()
	n.Await("warren answers on "+n.Name, func() bool { code := n.Get("/v1/nodes").Code; return code == http.StatusOK })
	n.AwaitCtl("image", "import", postgres.Image)
}
