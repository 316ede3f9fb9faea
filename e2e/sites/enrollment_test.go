//go:build e2e

package sites

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

// box is a machine that has booted from the fleet's image.
type box struct {
	*harness.Node
	token, code, mac string
	fullCode         string // code is its first three groups
}

func (b *box) boot() { b.Start("run", "--relay-token", b.token) }

// plugIn boots a blank box, and reads its screen.
func plugIn(n *harness.Node, token string) *box {
	n.T.Helper()
	b := &box{Node: n, token: token}
	b.boot()
	b.readScreen()
	return b
}

func (b *box) readScreen() {
	b.T.Helper()
	label := regexp.MustCompile(`box ((\w{4}-\w{4}-\w{4})[\w-]*),.* MAC (\S+).*\nwaiting for head office`)
	b.Await("the box waits", func() bool {
		shown := label.FindStringSubmatch(b.screen())
		if shown != nil {
			b.fullCode, b.code, b.mac = shown[1], shown[2], shown[3]
		}
		return shown != nil
	})
}

func (b *box) screen() string {
	text, _ := os.ReadFile(filepath.Join(b.RunDir, "issue"))
	return string(text)
}

// cutPower kills the box, and boots it again.
func (b *box) cutPower() {
	b.CutPower()
	b.boot()
}

func (b *box) awaitFinished() {
	b.Await("the box has dropped its approval", func() bool {
		_, err := os.Stat(filepath.Join(b.DataDir, "enrollment.json"))
		return errors.Is(err, fs.ErrNotExist)
	})
}

func (o *office) restartRelay() {
	o.relay.KillWarren()
	o.startRelay()
	o.anna.AwaitSaying("^anna ", "site", "users")
}

// lacks fails if a file below a directory, or the log of its machine, has one of some texts.
func lacks(n *harness.Node, dir string, texts ...string) {
	n.T.Helper()
	check := func(name, content string) {
		for _, text := range texts {
			if strings.Contains(content, text) {
				n.T.Errorf("%s has %q", name, text)
			}
		}
	}
	check("the log of "+n.Name, n.Log())
	harness.Must(n.T, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			data, _ := os.ReadFile(path) // it may be gone
			check(path, string(data))
		}
		return nil
	}))
}

const shopFiles = `
apiVersion: warren.io/v1
kind: Config
metadata: {name: site}
spec:
  data:
    place: ${SITE} in ${TOWN}
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: till}
spec:
  stringData:
    password: ${PASSWORD}
`

// TestEnrollment makes a site of three boxes, while the box, the relay and the command die at each step.
func TestEnrollment(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob := o.anna, o.laptop("bob")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "operator", "all")
	token := anna.token("site", "token", "first")
	anna.fails("exists already", "site", "token", "first")
	nodes := o.shop("one", "two", "three")
	one := plugIn(nodes[0], token)
	files := writeFile(t, "site.yaml", shopFiles)
	approve := []string{
		"site", "approve", strings.ToUpper(one.fullCode), "shop", "-R", "-f", filepath.Dir(files), "--label", "wave=pilot",
		"--var", "TOWN=Tromsø", "--env-file", writeFile(t, "shop.env", "PASSWORD=open-sesame"),
	}

	t.Log("a box that waits can do nothing, and keeps its code")
	laptop{one.Node}.fails("box "+one.code+".*waiting for head office", "get", "nodes")
	code := one.code
	one.cutPower()
	one.readScreen() // the test bed gives it another MAC address
	o.restartRelay()
	bob.AwaitSaying("^"+code+" +Waiting .* "+one.mac+" .* -$", "site", "ls")
	anna.prints(`"code": "`+one.code, "site", "ls", "-o", "json")

	t.Log("only administrators decide")
	for _, verb := range [][]string{
		approve, {"site", "approve", one.code, "shop", "--role", "worker"}, {"site", "cancel", one.code},
		{"site", "replace", "shop", one.code, "--from", "/backups"},
		{"site", "token", "own"}, {"site", "tokens"}, {"site", "token", "--revoke", "first"},
	} {
		bob.fails("bob is not an administrator", verb...)
	}
	anna.fails(`site.yaml:\d+: .*TOWN`, "site", "approve", one.code, "shop", "--file", files, "--recursive")

	t.Log("an approval waits for a box that is off, and can be canceled")
	one.CutPower()
	anna.fails("goes on by itself", "site", "approve", one.mac, "typo", "--timeout", "2s")
	anna.fails("site cancel "+one.code, approve...)
	anna.fails("has dropped the approval .* is not connected", "site", "cancel", one.code)
	command := anna.Program(anna.Binary("warrenctl"), approve...)
	harness.Must(t, command.Start())
	anna.AwaitSaying("^"+one.code+" +Approved .* shop ", "site", "ls")
	harness.Must(t, command.Process.Signal(syscall.SIGKILL))
	_ = command.Wait()
	anna.Ctl("site", "token", "--revoke", "first")
	o.restartRelay()
	lacks(o.relay, o.relay.DataDir, "open-sesame", "Tromsø")
	one.boot()
	one.Await("the box has a name", func() bool {
		_, err := os.Stat(filepath.Join(one.DataDir, "node.json"))
		return err == nil
	})
	one.cutPower()
	anna.prints("box "+one.code+" .*as node/shop", approve...)
	one.awaitFinished()
	anna.prints(`\ANAME.*\nshop .* wave=pilot .*\n\z`, "site", "ls")
	bob.at("shop").prints("shop in Tromsø", "get", "config/site", "-o", "yaml")
	anna.at("shop").prints(`anna \(admin\) via site approve, box `+one.code+".*secret/till", "audit")
	lacks(one.Node, one.DataDir, "open-sesame")

	t.Log("a new token, and further boxes from a list")
	late := &box{Node: nodes[1], token: token}
	late.boot()
	late.Await("the old token is refused", func() bool { return strings.Contains(late.screen(), "it was revoked") })
	late.KillWarren()
	late.Warren("reset", "--yes").Must()
	token = anna.token("site", "token", "second")
	anna.prints(`\ANAME.*\nsecond .* anna .* 0\n\nTOKEN.*\nfirst \(revoked\) +`+one.code+` .* shop .*\n\z`, "site", "tokens")
	anna.prints(`"name": "second"`, "site", "tokens", "-o", "json")
	anna.prints(`name: second`, "site", "tokens", "--output", "yaml")
	two, three := plugIn(nodes[1], token), plugIn(nodes[2], token)
	anna.fails("enrolled already\n.*--role worker", "site", "approve", two.code, "shop")
	anna.fails("has a node shop already", "site", "approve", two.code, "shop", "--role", "worker", "--node-name", "shop")
	anna.fails(`boxes.csv:2: site depot: (?s:.*)TOWN`, "site", "approve", "-f", files,
		"--list", writeFile(t, "boxes.csv", "serial,site,TOWN\nS4X81937,depot,\n"))
	list := writeFile(t, "boxes.csv", "serial;site;role;node\n"+
		two.mac+";shop;worker;till\n"+three.code+";shop;manager;office\nS4X81937;depot;;\n")
	if r := anna.Try("site", "approve", "--list", list); !r.OK() || !strings.Contains(r.Stderr, "now: S4X81937") {
		t.Fatalf("site approve --list: %v", r)
	}
	one.AwaitNodes(v1.NodeReady, "shop", "till", "office")
	anna.at("shop").AwaitSaying(`(?s)^office +Ready +manager .*^till +Ready +worker `, "get", "nodes")
	anna.at("shop").prints(`anna \(admin\).* created token/`, "audit")
	two.awaitFinished()
	two.cutPower()
	two.Await("the worker starts as a node", func() bool { return strings.Count(two.Log(), "node is up") == 2 })
	if !matches(`box approved.* by=anna(?s:.*)approval canceled.* by=anna(?s:.*)token revoked.* by=anna`, o.relay.Log()) {
		t.Errorf("the log of the relay lacks who did what:\n%s", o.relay.Log())
	}
}

const offsite = `
apiVersion: warren.io/v1
kind: BackupTarget
metadata: {name: offsite}
spec: {url: "URL", credentials: offsite, passphrase: {secret: offsite, key: passphrase}}
`

// TestReplacement replaces a site that was set up with a site token, twice, through mistakes and crashes.
func TestReplacement(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob, carl := o.anna, o.laptop("bob"), o.laptop("carl")
	bucket := backupservers.S3(t, t.TempDir())
	const passphrase = "a long passphrase of your own"
	url := "s3://backups/shop?endpoint=http://" + bucket.Address
	login := "accessKeyID=" + string(bucket.Credentials["accessKeyID"]) +
		"\nsecretAccessKey=" + string(bucket.Credentials["secretAccessKey"])
	flags := []string{"--from", url, "--credentials-file", writeFile(t, "login", login)}
	right := writeFile(t, "passphrase", passphrase)
	replace := func(site string, b *box, more ...string) []string {
		return append(append([]string{"site", "replace", site, b.code, "--passphrase-file", right}, flags...), more...)
	}
	nodes := o.shop("old", "first", "second")
	old := nodes[0]
	bucket.ServeOn(t, old.Host)
	old.Start("run", "--node-name", "n1", "--listen", ":7443", "--relay-token", anna.token("site", "add", "shop"))
	anna.Ctl("site", "add", "other")
	anna.AwaitSaying(`^shop +Connected .* Healthy`, "site", "ls")
	shop := anna.at("shop")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "operator", "all")
	anna.Ctl("site", "grant", "bob", "viewer", "shop")
	bob.at("shop").Ctl("get", "nodes")
	shop.Ctl("image", "import", artifacts.HelloTar)
	shop.Ctl("volume", "import", "db", filepath.Dir(writeFile(t, "rows", "sold on Monday")))
	shop.Ctl("volume", "import", "cache", filepath.Dir(writeFile(t, "page", "cached")))
	shop.Feed(tillWithData, "apply", "-f", "-", "--wait").Must()
	shop.Ctl("create", "secret", "offsite", "--from-env-file", writeFile(t, "env", login+"\npassphrase="+passphrase))
	shop.Feed(strings.Replace(offsite, "URL", url, 1), "apply", "-f", "-").Must()
	shop.Ctl("backup", "run", "offsite")
	token := anna.token("site", "token", "image")
	first := plugIn(nodes[1], token)
	anna.fails("is connected, and has newer data", replace("shop", first)...)
	old.CutPower()
	harness.Must(t, old.Cut())
	anna.AwaitSaying(`^shop +Silent`, "site", "ls")

	t.Log("mistakes restore nothing, and can be corrected")
	bucket.ServeOn(t, first.Host)
	anna.fails("backup of site shop, not of other", replace("other", first)...)
	anna.Ctl("site", "cancel", first.code)
	anna.fails("passphrase", replace("shop", first, "--passphrase-file", writeFile(t, "wrong", "not the passphrase"))...)
	anna.AwaitSaying("^"+first.code+" +Failed .* passphrase", "site", "ls")
	anna.fails(`no backups of site "nowhere"`, replace("shop", first, "--site", "nowhere")...)
	anna.fails("2001", replace("shop", first, "--at", "2001-01-01T00:00")...)
	anna.fails("n7", replace("shop", first, "--keep-node", "n7")...)
	anna.fails("--unlock-key-file", replace("shop", first, "--unlock-key-file", right)...)

	t.Log("the box goes on without the laptop and the relay, and after a power cut")
	first.CutPower() // this also ends its way to the bucket
	anna.AwaitSaying("^"+first.code+" +Failed .* not connected", "site", "ls")
	anna.fails("goes on by itself", replace("shop", first, "--skip", "volume/cache", "--lost-node", "n1", "--timeout", "2s")...)
	approved := strings.Count(first.Log(), "; installing")
	first.boot()
	first.Await("the box has the new approval", func() bool { return strings.Count(first.Log(), "; installing") > approved+1 })
	o.relay.KillWarren()
	first.CutPower()
	bucket.ServeOn(t, first.Host)
	first.boot()
	first.Await("the recovery has begun to install", func() bool {
		_, err := os.Stat(filepath.Join(first.DataDir, "node.json"))
		return err == nil
	})
	first.KillWarren()
	first.boot()
	rows := func(n *harness.Node) {
		t.Helper()
		n.AwaitSaying("sold on Monday", "cp", "service/till:/data/rows", "-")
	}
	rows(first.Node)
	o.startRelay()
	anna.AwaitSaying("^anna ", "site", "users")
	if r := anna.Try(replace("shop", first)...); !r.OK() || !matches(`volume/db(?s:.*)as node/n1`, r.Stderr+r.Out) {
		t.Fatalf("site replace: %v, want the plan and the result:\n%s%s", r.Err, r.Stderr, r.Out)
	}
	first.awaitFinished()
	lacks(first.Node, first.DataDir, passphrase)
	lacks(o.relay, o.relay.DataDir, passphrase, "s3://", "volume/db")
	bob.at("shop").prints("viewer", "whoami")
	shop.prints(`anna \(admin\) via site replace, box `+first.code, "audit")
	shop.prints(":7443 ", "get", "nodes", "-o", "wide")
	shop.Ctl("volume", "reset", "cache")

	t.Log("a box that works is swapped, for an earlier backup")
	shop.Ctl("backup", "run", "offsite")
	second := plugIn(nodes[2], token)
	bucket.ServeOn(t, second.Host)
	before := time.Now().Add(time.Second).Truncate(time.Second)
	shop.Await("the next second has begun", func() bool { return time.Now().After(before.Add(time.Second)) })
	shop.Ctl("user", "rm", "bob") // the rotation would wait for him
	shop.Ctl("cluster", "rotate-ca")
	carl.Ctl("site", "login", anna.token("site", "invite", "carl"))
	anna.Ctl("site", "grant", "carl", "viewer", "shop")
	r := anna.Try(replace("shop", second, "--force", "--at", before.Format(time.RFC3339))...)
	if !r.OK() || !matches("(?s)delete-context site:shop.*grant carl ROLE shop", r.Stderr) {
		t.Fatalf("site replace --force: %v, want warnings about logins and carl:\n%s", r.Err, r.Stderr)
	}
	bob.Ctl("config", "delete-context", "site:shop")
	rows(second.Node)
	anna.AwaitSaying("replaced box .* may have data", "site", "ls") // with its newer authority, it cannot verify the notice
	anna.Ctl("site", "replace", "shop", "--dismiss")
	anna.AwaitSaying(`\ANAME.*\n(other .*\n)?shop +Connected .* Yes .*\n(other .*\n)?\z`, "site", "ls")
	bob.at("shop").prints("viewer", "whoami")
}
