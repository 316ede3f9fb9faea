//go:build e2e

package sites

import (
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestSiteWithoutQuorum loses one of two managers without a word, and repairs the site from head office.
func TestSiteWithoutQuorum(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob := o.anna.at("shop"), o.laptop("bob").at("shop")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "viewer", "all")
	machines := o.shop("a", "b")
	a, b := machines[0], machines[1]
	b.StartManager("--relay-token", anna.token("site", "add", "shop"))
	anna.AwaitSaying(`^b +Ready`, "get", "nodes")
	anna.Ctl("image", "import", artifacts.HelloTar)
	anna.Apply(till, "--wait")
	token := anna.token("token", "create", "--role", "manager")
	a.Start("join", b.APIAddress(), "--token", token, "--node-name", "a", "--listen", a.APIAddress())
	anna.AwaitSaying(`^a +follower +yes`, "cluster", "status")
	anna.AwaitSaying(`on node a$`, "--server", "a", "version")
	anna.fails("leader", "cluster", "takeover", "--yes")

	harness.Must(t, a.Cut())
	anna.AwaitSaying(`^shop +NoQuorum .* Unknown `, "site", "ls")
	anna.AwaitText("FAILED site/shop.*quorum", o.posts.String)
	bob.prints(`^till`, "get", "services")                           // a first visit
	anna.fails("no quorum", "site", "grant", "bob", "viewer", "all") // although he has that role
	anna.prints(`hello`, "logs", "service/till")
	anna.Ctl("exec", "service/till", "/hello", "-ask", "8080")
	anna.Begin("port-forward", "service/till", "8080")
	anna.AwaitText("on node b", func() string { return anna.get("8080", "/") })
	anna.prints(`.`, "node", "logs", "b", "--tail", "5")
	anna.prints("node/b has taken over", "cluster", "takeover", "--yes")
	anna.AwaitText("recovered site/shop", o.posts.String)
	bob.AwaitText(`"signer"`, func() string { // a rotation will wait for him
		bob.Try("whoami")
		return anna.Ctl("get", "user/bob", "-o", "json")
	})
}

// TestKeysAndDataOfASite runs the verbs that move data or change keys at a site without an API port.
func TestKeysAndDataOfASite(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob := o.anna.at("shop"), o.laptop("bob").at("shop")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "viewer", "all")
	a := o.shop("a")[0]
	a.Start("run", "--node-name", "a", "--relay-token", anna.token("site", "add", "shop"))
	anna.AwaitSaying(`^a +Ready`, "get", "nodes")

	passphrase := writeFile(t, "passphrase", "correct horse battery")
	anna.Ctl("volume", "import", "db", artifacts.HelloTar)
	for _, verb := range [][]string{
		{"volume", "export", "db"},
		{"volume", "backup", "db", "--passphrase-file", passphrase},
		{"backup", "create", "--passphrase-file", passphrase},
		{"debug", "bundle"},
	} {
		file := filepath.Join(t.TempDir(), "out")
		anna.Ctl(append(verb, "-o", file)...)
		if info, err := os.Stat(file); err != nil || info.Size() == 0 {
			t.Errorf("%q has written nothing: %v", verb, err)
		}
	}

	key := anna.token("cluster", "update", "--autolock")
	a.KillWarren()
	a.Start("run")
	anna.AwaitSaying(`^shop +Connected .*locked`, "site", "ls")
	bob.fails("locked", "whoami")
	anna.Ctl("site", "add", "shop", "--replace") // must leave her the login
	anna.Feed(key, "cluster", "unlock").Must()
	anna.Ctl("cluster", "rotate-ca")
	anna.AwaitSaying(`^role +admin`, "whoami")
	bob.AwaitSaying(`^role +viewer`, "whoami")
}
