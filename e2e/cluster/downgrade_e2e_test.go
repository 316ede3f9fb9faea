//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

func yamlObject(kind, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: %s\nmetadata: {name: %s}\nspec: {%s}\n", kind, name, spec)
}

var pinnedRows = strings.Replace(rows, "metadata: {name: db}\n---", "metadata: {name: db}\nspec: {node: a}\n---", 1)

func checkRefusal(m *harness.Node, want, stdin string, args ...string) {
	m.T.Helper()
	if r := m.Feed(stdin, args...); r.OK() || !strings.Contains(r.Text(), want) {
		m.T.Errorf("want a refusal of %q with %q from %v", stdin, want, r)
	}
}

func checkBacksUp(m *harness.Node) {
	m.T.Helper()
	phrase := filepath.Join(m.T.TempDir(), "phrase")
	if err := os.WriteFile(phrase, []byte("correct horse battery\n"), 0o600); err != nil {
		m.T.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", phrase+".backup", "--passphrase-file", phrase)
}

// downgradeCommands returns the commands of the help from before and after the step that replaces the program.
func downgradeCommands(t *testing.T) (before, after []string) {
	t.Helper()
	page, err := os.ReadFile("../../cmd/warrenctl/help/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Downgrade\n")
	head, tail, found := strings.Cut(section, "apt install --allow-downgrades")
	if !found || !strings.Contains(head, "go back only to "+meta.LastRelease) {
		t.Fatalf("the help does not prepare for %s and then downgrade the nodes", meta.LastRelease)
	}
	commandsIn := func(text string) (commands []string) {
		for line := range strings.Lines(text) {
			if command, ok := strings.CutPrefix(strings.TrimSpace(line), "warrenctl "); ok {
				commands = append(commands, command)
			}
		}
		return commands
	}
	return commandsIn(head), commandsIn(tail)
}

// runCommands uses this build's warrenctl, whatever release the node has.
func runCommands(m *harness.Node, commands []string) {
	m.T.Helper()
	for _, command := range commands {
		m.Run("", m.Cluster.Binary("warrenctl"), strings.Fields(command)...).Must()
	}
}

// switchRelease restarts the only manager with the programs in a directory.
func switchRelease(m *harness.Node, binDir, version string) {
	m.T.Helper()
	m.Warren("stop").Must()
	m.AwaitExit()
	m.BinDir = binDir
	m.Start("run")
	m.Await("the node runs "+version, func() bool {
		nodes := harness.Items[v1.Node](m, "nodes")
		return len(nodes) == 1 && v1.EffectiveRelease(&nodes[0]) == version
	})
}

// TestDocumentedDowngrade follows the help, and then upgrades again.
func TestDocumentedDowngrade(t *testing.T) {
	t.Parallel()
	before, after := downgradeCommands(t)
	c, kiosk := harness.New(t), t.TempDir()
	manifest := strings.Replace(rows, "update: {", "update: {monitor: 10s, ", 1)
	if err := os.WriteFile(filepath.Join(kiosk, "db.yaml"), []byte(manifest), 0o644); err != nil {
		t.Fatal(err)
	}
	m := c.Add("m")
	m.StartManager("--manifests", kiosk)
	m.ImportImage(m)
	m.Ctl("apply", "-f", composeFile(t, `name: shop
services:
  app: {image: "warren.io/hello:1", command: [-rows, /data/rows], volumes: ["./data:/data", "log:/log"]}
volumes: {log: {}}`))
	m.Apply(yamlObject("Upgrade", "warren", "version: 0.9.0") +
		yamlObject("BackupTarget", "m", "url: 'node://m', passphrase: {secret: m, key: phrase}") +
		yamlObject("Secret", "m", "stringData: {phrase: correct horse battery}"))
	tasks := m.AwaitTasks(2, "m")
	for _, kind := range []string{"sets", "backupseries"} {
		c.Await("there are "+kind, func() bool { return len(harness.Items[struct{}](m, kind)) > 0 })
	}

	runCommands(m, before)
	switchRelease(m, harness.LastRelease(t), meta.LastRelease)
	c.CheckUntouched("the downgrade", tasks, m.AwaitTasks(len(tasks), "m"))
	runCommands(m, after)
	c.Await("the rollout of the set has ended", func() bool {
		sets := harness.Items[v1.Set](m, "sets")
		return len(sets) == 1 && sets[0].Status.Good.Same(sets[0].Status.Applied)
	})
	checkBacksUp(m)

	switchRelease(m, "", meta.Release)
	c.CheckUntouched("the next upgrade", tasks, m.AwaitTasks(len(tasks), "m"))
}
