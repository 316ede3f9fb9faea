//go:build e2e

package sites

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

// earlyFiles fail until the node till has joined.
const earlyFiles = `
{apiVersion: warren.io/v1, kind: Config, metadata: {name: site}, spec: {data: {town: Tromsø}}}
---
{apiVersion: warren.io/v1, kind: Node, metadata: {name: till, labels: {desk: front}}}
`

// slowTill leaves the test time for a last sale while it stops.
const slowTill = `
{apiVersion: warren.io/v1, kind: Volume, metadata: {name: db}, spec: {node: till}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: till}, spec: {image: "warren.io/hello:1",
  args: [-stop-slow, 5s], updateLock: {timeout: 1m}, mounts: [{path: /data, volume: db}]}}
`

// awaitLog waits until a box logs a text once more than before some work.
func (b *box) awaitLog(text string, work func()) {
	b.T.Helper()
	before := strings.Count(b.Log(), text)
	work()
	b.Await(b.Name+" logs "+text, func() bool { return strings.Count(b.Log(), text) > before })
}

// requireBlank fails unless a box waits under a new code that some output has, and has nothing left of its node.
func (b *box) requireBlank(output string, secrets ...string) {
	b.T.Helper()
	before := b.code
	b.readScreen()
	if b.code == before || !strings.Contains(output, "waits as box "+b.fullCode) {
		b.T.Errorf("box %s was %s before, and the command has printed:\n%s", b.code, before, output)
	}
	left, err := os.ReadDir(b.DataDir)
	harness.Must(b.T, err)
	for _, e := range left {
		if !matches(`^(enrollment(-token)?\.json|relay-address\.json|lock|reserve)$`, e.Name()) {
			b.T.Errorf("%s still has %s", b.Name, e.Name())
		}
	}
	lacks(b.Node, b.DataDir, secrets...)
	lacks(b.Node, b.RunDir, secrets...)
}

// TestRetirement closes a shop of three boxes while the backup, the box, the relay and the command fail, and restores it.
func TestRetirement(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, shop := o.anna, o.anna.at("shop")
	token := anna.token("site", "token", "image")
	nodes := o.shop("one", "two", "three")
	one, two, three := plugIn(nodes[0], token), plugIn(nodes[1], token), plugIn(nodes[2], token)

	t.Log("a site is not Healthy until the files of its approval are applied")
	files := writeFile(t, "site.yaml", earlyFiles)
	anna.fails("manifests were not applied", "site", "approve", one.code, "shop", "-f", files)
	one.awaitFinished()
	one.awaitLog("node is up", one.cutPower)
	anna.AwaitSaying(`^shop +Connected .* Degraded .*approval were not applied`, "site", "ls")
	shop.AwaitSaying(`(?s)not applied.*till`, "why", "relay/warren")
	anna.Ctl("site", "approve", two.code, "shop", "--role", "worker", "--node-name", "till")
	anna.Ctl("site", "approve", three.code, "shop", "--role", "manager", "--node-name", "stray")
	one.AwaitNodes(v1.NodeReady, "shop", "till", "stray")
	shop.AwaitSaying("not applied", "why", "relay/warren")
	shop.Ctl("apply", "-f", files)
	shop.AwaitSaying("is connected to", "why", "relay/warren")

	bucket := backupservers.S3(t, t.TempDir())
	const passphrase = "a long passphrase of your own"
	url := "s3://backups/shop?endpoint=http://" + bucket.Address
	login := "accessKeyID=" + string(bucket.Credentials["accessKeyID"]) +
		"\nsecretAccessKey=" + string(bucket.Credentials["secretAccessKey"])
	bucket.ServeOn(t, one.Host)
	bucket.ServeOn(t, three.Host)
	shop.Ctl("image", "import", artifacts.HelloTar)
	shop.Feed(slowTill, "apply", "-f", "-", "--wait").Must()
	rows := filepath.Join(strings.TrimSpace(shop.Ctl("get", "volume/db", "-o", "jsonpath={.status.path}")), "rows")
	harness.Must(t, os.WriteFile(rows, []byte("sold on Monday"), 0o644))
	sellsOn := func() {
		anna.AwaitSaying("can be retired", "site", "retire", "shop", "--dry-run") // all nodes are back
		shop.AwaitCtl("exec", "service/till", "--", "/hello", "-exit", "0")
	}
	retire := []string{"site", "retire", "shop", "--yes"}

	t.Log("data without a copy stops the command")
	anna.fails(`(?s)volume/db on node/till is not backed up.*data would be lost`, retire...)
	anna.fails(`volume/db on node/till has no copy`, append(retire, "--node", "till")...)
	shop.Ctl("create", "secret", "offsite", "--from-env-file", writeFile(t, "env", login+"\npassphrase="+passphrase))
	shop.Feed(strings.Replace(offsite, "URL", url, 1), "apply", "-f", "-").Must()
	shop.AwaitSaying(`volume/db`, "get", "backupseries")
	anna.prints(`^site/shop can be retired \(dry run\)`, "site", "retire", "shop", "--dry-run")
	anna.fails("not confirmed", "site", "retire", "shop")
	anna.fails("(?s)keep their secrets.*site retire shop", "site", "rm", "shop")
	anna.fails("--node: the name", append(retire, "--node", "")...)

	t.Log("only an admin of the site and the relay gives the order")
	bob, carl := o.laptop("bob"), o.laptop("carl")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob", "--admin"))
	for _, role := range []string{"viewer", "technician", "operator"} {
		anna.Ctl("site", "grant", "bob", role, "shop")
		bob.fails("admin", append(retire, "--no-backup", "--force")...)
	}
	carl.Ctl("site", "login", anna.token("site", "invite", "carl"))
	anna.Ctl("site", "grant", "carl", "admin", "shop")
	carl.fails("carl is not an administrator", retire...)

	t.Log("a manager in the wrong shop leaves it")
	three.requireBlank(anna.Ctl(append(retire, "--node", "stray", "--timeout", "3m")...), passphrase)
	shop.fails("not found", "get", "node/stray")
	anna.fails("only manager", append(retire, "--node", "shop")...)

	t.Log("the command waits for a sale, and the shop sells on after a backup that has failed")
	pid := harness.Items[v1.Task](one.Node, "tasks")[0].Status.PID
	sale := fmt.Sprintf("/proc/%d/root%s", pid, v1.UpdateLockPath)
	harness.Must(t, os.Mkdir(sale, 0o755))
	said := anna.Begin(retire...)
	anna.AwaitText("waiting for the update lock of till", said.String)
	lacks(two.Node, t.TempDir(), "asked to retire")
	harness.Must(t, os.Remove(sale))
	anna.AwaitText(`(?s)nothing was wiped.*volume/db on node/till has no last backup`, said.String)
	sellsOn()

	t.Log("and after kill -9 of a box that has stopped its tasks")
	two.awaitLog("asked to retire", func() { said = anna.Begin(retire...) })
	two.KillWarren()
	two.boot()
	anna.AwaitText("node/till (has restarted|does not answer)", said.String)
	sellsOn()

	t.Log("the manager cannot store its order, after the worker has taken its own")
	bucket.ServeOn(t, two.Host)
	obstacle := filepath.Join(one.DataDir, "retirement.json")
	harness.Must(t, os.Mkdir(obstacle, 0o700))
	two.awaitLog("asked to retire", func() { said = anna.Begin(retire...) })
	harness.Must(t, os.WriteFile(rows, []byte("sold on Monday, and at closing time"), 0o644))
	anna.AwaitText("not every box has taken the order: node/shop", said.String)
	harness.Must(t, os.Remove(obstacle))
	anna.AwaitSaying("can be retired", "site", "retire", "shop", "--dry-run")

	t.Log("its wipe outlasts a power cut, the command and the relay")
	command := anna.Program(anna.Binary("warrenctl"), retire...)
	one.awaitLog("wiping it", func() { harness.Must(t, command.Start()) })
	harness.Must(t, command.Process.Signal(syscall.SIGKILL))
	_ = command.Wait()
	one.cutPower()
	o.restartRelay()
	out := anna.Ctl(retire...)
	one.requireBlank(out, passphrase, "Tromsø")
	two.requireBlank(out, "sold on Monday")
	anna.fails("no site shop", retire...)

	t.Log("the last backup has the last sale, and retires no successor")
	anna.Ctl("site", "add", "shop")
	anna.Ctl("site", "replace", "shop", two.code, "--from", url, "--credentials-file", writeFile(t, "login", login),
		"--passphrase-file", writeFile(t, "passphrase", passphrase), "--lost-node", "till")
	two.awaitLog("node is up", two.cutPower)
	shop.AwaitSaying("at closing time", "cp", "service/till:/data/rows", "-")

	t.Log("a box opens another shop, whose admin gives up the files of its approval")
	anna.fails("manifests were not applied", "site", "approve", three.code, "depot", "-f", files)
	anna.AwaitSaying(`^depot +Connected .* Degraded `, "site", "ls")
	const patch = `{"metadata":{"annotations":{"warren.io/unapplied":null}}}`
	anna.at("depot").AwaitSaying("patch cluster/"+v1.ClusterName+" -p '"+patch, "why", "relay/warren")
	anna.at("depot").Ctl("patch", "cluster/"+v1.ClusterName, "-p", patch)
	anna.AwaitSaying(`^depot +Connected .* Healthy `, "site", "ls")
}

// TestRetirementOutOfSight has a box without an enrollment token, one whose token is revoked, and one that is off.
func TestRetirementOutOfSight(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, shop := o.anna, o.anna.at("shop")
	nodes := o.shop("old", "two", "off")
	old := nodes[0]
	old.StartManager("--relay-token", anna.token("site", "add", "shop"))
	anna.AwaitSaying(`^shop +Connected`, "site", "ls")
	two := plugIn(nodes[1], anna.token("site", "token", "image"))
	anna.Ctl("site", "approve", two.code, "shop", "--role", "worker", "--node-name", "till")
	nodes[2].Join(old)
	old.AwaitNodes(v1.NodeReady, "old", "till", "off")
	shop.Ctl("volume", "import", "db", filepath.Dir(writeFile(t, "rows", "sold on Monday")), "--node", "till")
	nodes[2].CutPower()
	retire := []string{"site", "retire", "shop", "--yes"}

	t.Log("a worker gives up its data, and is approved again")
	two.requireBlank(anna.Ctl(append(retire, "--node", "till", "--yes-lose-volumes")...), "sold on Monday")
	anna.Ctl("site", "approve", two.code, "shop", "--role", "worker", "--node-name", "desk")
	old.AwaitNodes(v1.NodeReady, "desk")

	t.Log("a box whose token is revoked gets another with its order, and keeps that")
	revoked := writeFile(t, "token", two.token)
	anna.Ctl("site", "token", "--revoke", "image")
	desk := []string{"site", "retire", "shop", "--yes", "--node", "desk", "--yes-lose-volumes"}
	anna.fails(`(?s)revoked.*out of your reach.*--enrollment-token-file`, desk...)
	anna.fails("has no enrollment token image", append(desk, "--enrollment-token-file", revoked)...)
	next := writeFile(t, "token", anna.token("site", "token", "image"))
	two.requireBlank(anna.Ctl(append(desk, "--enrollment-token-file", next)...))
	two.cutPower()
	two.readScreen()
	anna.Ctl("site", "approve", two.code, "shop", "--role", "worker", "--node-name", "desk")
	old.AwaitNodes(v1.NodeReady, "desk")
	two.awaitFinished()
	anna.AwaitSaying("can be retired", append(desk, "--dry-run")...)

	t.Log("a new token with the name of a revoked one does not help its boxes")
	anna.Ctl("site", "token", "--revoke", "image")
	anna.Ctl("site", "token", "image")
	anna.fails(`(?s)node/off does not answer.*node/desk could not wait.*revoked.*node/old could not wait.*no enrollment token; it cannot take another`+
		`.*nothing was changed`, append(retire, "--no-backup")...)
	anna.fails(`(?s)may still have their secrets.*node/off does not answer.*node/old has taken the order`,
		append(retire, "--no-backup", "--force")...)
	anna.fails("no site shop", retire...)
	old.AwaitSaying("was retired, and has no enrollment token", "get", "nodes")
	two.Await("the relay refuses the blank box", func() bool { return strings.Contains(two.screen(), "it was revoked") })
	if _, err := os.Stat(filepath.Join(old.DataDir, "keys")); err == nil {
		t.Error("the retired machine has its keys, or has founded a cluster")
	}
	old.KillWarren()
	if r := old.Warren("reset", "--yes"); !r.OK() {
		t.Errorf("reset: %v", r)
	}
}
