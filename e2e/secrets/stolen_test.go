//go:build e2e

package secrets

import (
	"regexp"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

func TestSecretsOfALostWorker(t *testing.T) {
	t.Parallel()
	c := start(t, "m", "a")
	m, a := c.Nodes[0], c.Nodes[1]
	m.Ctl("create", "secret", "db", "--from-literal", "password=one")
	m.Ctl("create", "secret", "unused", "--from-literal", "password=one")
	m.Ctl("node", "cordon", "m")
	m.Apply(`{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1", mounts: [{secret: db}]}}`, "--wait")
	m.Ctl("node", "uncordon", "m")
	a.CutPower()
	m.AwaitNodes(v1.NodeDown, "a")
	c.Await("the task has moved", func() bool { return len(harness.Items[v1.Delivery](m, "deliveries")) == 2 })
	m.Ctl("node", "rm", "a")
	listsOnly := func(row string) {
		t.Helper()
		if out := m.Ctl("node", "secrets", "a"); !regexp.MustCompile(`^OBJECT.*\n` + row + `.*\n$`).MatchString(out) {
			t.Errorf("want only %q:\n%s", row, out)
		}
	}
	m.Ctl("cluster", "rotate-key")
	m.Ctl("create", "secret", "db", "--overwrite", "--from-literal", "password=one")
	listsOnly("secret/db +password +Unchanged +service/web")
	m.Ctl("create", "secret", "db", "--overwrite", "--from-literal", "password=two")
	listsOnly("secret/db +password +Changed")
}

func TestLockedManagerMakesNoBackups(t *testing.T) {
	t.Parallel()
	m := start(t, "m").Nodes[0]
	m.Ctl("create", "secret", "offsite", "--from-literal", "passphrase=a long passphrase")
	m.Apply(`{apiVersion: warren.io/v1, kind: BackupTarget, metadata: {name: offsite},
  spec: {url: "node://m", passphrase: {secret: offsite, key: passphrase}}}`)
	m.Ctl("backup", "run", "offsite")
	key := m.Ctl("cluster", "update", "--autolock")
	m.KillWarren()
	m.StartManager()
	m.Await("backups fail because of the lock", func() bool {
		r := m.Try("backup", "run", "offsite")
		return !r.OK() && strings.Contains(r.Stderr, "lock")
	})
	m.Feed(key, "cluster", "unlock").Must()
	m.AwaitCtl("backup", "run", "offsite")
}
