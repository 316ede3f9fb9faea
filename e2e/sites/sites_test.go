//go:build e2e

package sites

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testrelease"
)

const till = `apiVersion: warren.io/v1
kind: Service
metadata: {name: till}
spec: {image: "warren.io/hello:1"}
`

// TestThreeSites deploys, fails, explains and upgrades from one laptop. shop-1 has a worker, shop-2 has no API port,
// and shop-3 is behind a proxy.
func TestThreeSites(t *testing.T) {
	t.Parallel()
	release := testrelease.Get(t, testrelease.Good)
	keys := "--release-keys=" + testrelease.KeysFile(t)
	o := newOffice(t)
	anna := o.anna
	one, two, three := anna.at("shop-1"), anna.at("shop-2"), anna.at("shop-3")
	first, b, c := o.shop("a", "w"), o.shop("b")[0], o.shop("c")[0]
	a, w := first[0], first[1]
	o.forceProxy(c)

	token := anna.token("site", "add", "shop-1")
	one.fails("site shop-1 has not connected to the relay yet", "get", "nodes")
	a.StartManager("--relay-token", token, keys)
	b.Start("run", "--node-name", "b", "--relay-token", anna.token("site", "add", "shop-2"), keys)
	c.Start("run", "--node-name", "c", "--relay-token", anna.token("site", "add", "shop-3"), keys)
	const allHealthy = `(^shop-\d +Connected .* Healthy .*\n){3}`
	anna.AwaitSaying(allHealthy, "site", "ls")
	w.Start("join", a.APIAddress(), "--token", one.token("token", "create", "--role", "worker"), "--node-name", "w", keys)
	one.AwaitSaying(`^w +Ready`, "get", "nodes")
	one.Ctl("node", "cordon", "a")

	t.Log("deploy")
	anna.Ctl("site", "each", "all", "--", "image", "import", artifacts.HelloTar)
	anna.Feed(till, "site", "each", "shop-*", "--", "apply", "-f", "-", "--wait").Must()
	one.Ctl("node", "uncordon", "a")
	one.Ctl("exec", "service/till", "/hello", "-ask", "8080")
	program := filepath.Join(t.TempDir(), "hello")
	three.Ctl("cp", "service/till:/hello", program)
	if data, _ := os.ReadFile(program); !strings.HasPrefix(string(data), "\x7fELF") {
		t.Error("cp has not copied the program")
	}
	one.prints(`anna.*till`, "audit")

	t.Log("the relay restarts under open streams")
	logs, watch := one.Begin("logs", "-f", "service/till"), three.Begin("get", "services", "-w")
	one.Begin("port-forward", "service/till", "8080")
	anna.AwaitText("on node w", func() string { return anna.get("8080", "/?before") })
	anna.AwaitText("before", logs.String)
	anna.AwaitText("till", watch.String)
	socket := one.Begin("docker-socket")
	anna.AwaitText("/till-1", func() string { return dockerList(socket.String()) })
	o.relay.KillWarren()
	two.fails("cannot reach the relay at "+o.address(), "get", "nodes")
	o.startRelay()
	anna.AwaitSaying(allHealthy, "site", "list")
	anna.AwaitText("on node w", func() string { return anna.get("8080", "/?after") })
	anna.AwaitText(`\?after`, logs.String)
	anna.AwaitText("/till-1", func() string { return dockerList(socket.String()) })

	t.Log("fail, and read the cause")
	three.Apply(strings.NewReplacer("till", "scales", `1"`, `1", args: [-no-such-flag]`).Replace(till))
	anna.AwaitText("scales", watch.String)
	anna.AwaitSaying(`^shop-3 +Connected .* Failing .* service/scales: .*exit`, "site", "ls")
	three.AwaitSaying("exited with code 2", "why", "service/scales")
	three.AwaitSaying("no-such-flag", "logs", "service/scales")
	three.Ctl("delete", "service/scales")
	if posts := o.posts.String(); posts != "" {
		t.Errorf("the restart of the relay was posted: %s", posts)
	}

	t.Log("look after the nodes, and upgrade them")
	pids := []string{"site", "each", "all", "--parallel", "1", "--",
		"get", "tasks", "-o", "jsonpath={.items[*].status.pid}"}
	anna.AwaitSaying(`\A(shop-\d \| \d+\n){3}\z`, pids...)
	before := anna.Ctl(pids...)
	one.prints(`.`, "node", "logs", "w", "--tail", "5")
	one.AwaitSaying(`cgroup`, "node", "check", "w")
	two.Ctl("node", "restart", "b")
	anna.Ctl("site", "each", "all", "--", "cluster", "upgrade", release.File, "--probation", "2s")
	upgraded := `(^shop-\d +Connected +` + regexp.QuoteMeta(release.Version) + ` \(.*Unconfirmed.*\n){3}`
	anna.AwaitSaying(upgraded, "site", "ls")
	if after := anna.Ctl(pids...); after != before {
		t.Errorf("the processes of the tasks were\n%sand are\n%s", before, after)
	}

	t.Log("a site falls silent and returns, and another is revoked")
	b.KillWarren()
	anna.AwaitSaying(`^shop-2 +Silent .* Unknown `, "site", "ls")
	two.fails("site shop-2 is not connected to the relay; the last contact", "get", "nodes")
	anna.fails(`1 of 3 sites: shop-2\s+not begun: shop-3`,
		"site", "each", "all", "--parallel", "1", "--fail-fast", "--", "whoami")
	anna.AwaitText(`FAILED site/shop-2[^{]*\z`, o.posts.String)
	b.Start("run", keys)
	anna.AwaitText(`recovered site/shop-2[^{]*\z`, o.posts.String)
	anna.fails("not confirmed", "site", "remove", "shop-3")
	anna.Ctl("site", "rm", "shop-3", "--yes")
	three.fails("revoked", "get", "nodes")
	anna.at("shop-4").fails(`no context "shop-4", and the relay has no site shop-4`, "get", "nodes")
}

// TestColleagues connects a running cluster, shares it, and loses the laptop that did so.
func TestColleagues(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob := o.anna, o.laptop("bob")
	old, fresh := o.Add("old"), o.shop("fresh")[0]
	old.StartCluster()
	anna.at("old").Ctl("login", old.APIAddress(), "--token",
		old.Ctl("token", "create", "--role", "admin", "--user", "anna"))
	token := anna.token("site", "add", "old")
	anna.fails("damaged", "site", "connect", token[:len(token)-3])
	anna.prints("site/old is connected", "site", "connect", token, "--timeout", "90s")
	anna.at("site:old").AwaitSaying(`^user +anna-relay$`, "whoami")
	anna.at("old").prints(`^user +anna$`, "whoami")
	anna.fails("--replace", "site", "add", "old")

	anna.fails("has not logged in", "site", "grant", "bob", "viewer", "all")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob", "--admin"))
	bob.at("old").fails("site old has no user bob", "get", "nodes")
	anna.prints(`^old \| user/bob is viewer$`, "site", "grant", "bob", "viewer", "old")
	bob.Ctl("config", "use-context", "old")
	bob.prints(`^\* +old +site:old +bob`, "config", "get-contexts")
	bob.prints(`^old$`, "__complete", "--context", "")
	bob.fails("viewer", "node", "cordon", "old")
	anna.Ctl("site", "grant", "bob", "admin", "all")
	bob.prints(`"roleAtNewSites": "admin"`, "site", "users", "-o", "json")

	token = anna.token("site", "add", "fresh")
	anna.fails("this cluster is the site old", "site", "connect", token)
	config := writeFile(t, "config.yaml", "node-name: fresh\nrelay-token: "+token+"\n")
	fresh.Env = []string{"WARREN_NODE_CONFIG=" + config}
	fresh.Start("run")
	bob.AwaitSaying(`"verdict": "Healthy"`, "site", "ls", "fresh", "--output", "json")
	bob.at("fresh").prints(`^role +admin$`, "whoami")

	anna.fails("without an administrator", "site", "revoke", "anna", "all")
	anna.Ctl("site", "add", "boxed")
	bob.prints(`(?s)site/boxed removed.*user/anna-relay removed`, "site", "revoke", "anna", "all")
	anna.fails("site invite", "site", "ls")
	anna.at("site:old").fails("no longer a user", "--server", old.APIAddress(), "get", "nodes")
	fresh.KillWarren()
	fresh.Start("run")
	bob.at("fresh").AwaitSaying(`^bob`, "user", "ls")

	t.Log("other programs reach the API through a local port")
	bob.fails("site forward", "login", "--docker")
	bob.AwaitText("-> site/fresh", bob.Begin("site", "forward", "fresh", "7071").String)
	password := bob.at("fresh").token("login", "--docker", "--print")
	r := bob.Run("user = bob:"+password,
		"curl", "-fsSk", "--noproxy", "*", "-K-", "https://127.0.0.1:7071/v2/")
	if !r.OK() {
		t.Errorf("the registry: %v", r)
	}

	scraper := bob.at("fresh").token("token", "create", "--role", "metrics", "--program", "prometheus")
	for path, want := range map[string]string{"targets": `["127.0.0.1:7071"]`, "nodes/fresh": "warren_leader 1"} {
		r := bob.Run("oauth2-bearer = "+scraper,
			"curl", "-fsSk", "--noproxy", "*", "-K-", "https://127.0.0.1:7071/metrics/"+path)
		if !r.OK() || !strings.Contains(r.Out, want) {
			t.Errorf("/metrics/%s lacks %s: %v\n%.500s%s", path, want, r.Err, r.Out, r.Stderr)
		}
	}

	t.Log("the relay has a second address")
	o.relay.Run("", "ip", "address", "add", "198.51.100.200/24", "dev", "eth0").Must()
	bob.Ctl("site", "each", "all", "--", "site", "connect", "--address", "198.51.100.200:443")
	bob.prints("198.51.100.200", "site", "login", "--address", "198.51.100.200:443")
	if users := bob.at("fresh").Ctl("user", "ls"); strings.Contains(users, "anna") {
		t.Errorf("the token in the configuration has brought a user back:\n%s", users)
	}

	t.Log("a site is installed again")
	next := o.shop("next")[0]
	next.Start("run", "--node-name", "next", "--relay-token", bob.token("site", "add", "fresh", "--replace"))
	bob.AwaitSaying(`"next"`, "site", "ls", "-o", "json")
	bob.at("fresh").AwaitSaying("config delete-context site:fresh", "get", "nodes")
	bob.Ctl("config", "delete-context", "site:fresh")
	bob.at("fresh").AwaitSaying(`^next +Ready`, "get", "nodes")

	t.Log("the relay has lost its data")
	o.relay.KillWarren()
	harness.Must(t, os.RemoveAll(o.relay.DataDir))
	o.startRelay()
	bob.fails("another relay", "site", "login", o.adminToken())
	bob.Ctl("site", "login", o.adminToken(), "--replace")
	anna.Ctl("site", "connect", bob.token("site", "add", "old"), "--replace")
	bob.AwaitSaying(`^old +Ready`, "get", "nodes")
}

// TestNewFleetSecret follows the steps in the help.
func TestNewFleetSecret(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	old, next := o.anna.at("shop"), o.laptop("next").at("shop")
	o.shop("a")[0].Start("run", "--node-name", "a", "--relay-token", old.token("site", "add", "shop"))
	old.AwaitSaying(`^a +Ready`, "get", "nodes")

	o.relay.KillWarren()
	harness.Must(t, os.Remove(filepath.Join(o.relay.DataDir, "admin.token")))
	o.startRelay()
	next.Ctl("site", "login", o.adminToken(), "--user", "anna-2")
	next.AwaitSaying("cannot prove", "whoami")
	old.Feed(next.token("site", "add", "shop", "--replace"), "site", "connect", "-").Must()
	next.AwaitSaying(`^role +admin`, "whoami")

	old.Ctl("site", "login", next.token("site", "invite", "anna", "--admin"))
	next.Ctl("site", "grant", "anna", "admin", "all")
	old.Ctl("config", "delete-context", "shop")
	old.prints(`^role +admin`, "whoami")
}
