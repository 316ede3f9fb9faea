//go:build e2e

package sites

import (
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestMistakesAndRefusals checks that no slip locks head office out, and that each refusal gives its true reason.
func TestMistakesAndRefusals(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob := o.anna.at("shop"), o.laptop("bob").at("shop")
	o.shop("a")[0].Start("run", "--node-name", "a", "--relay-token", anna.token("site", "add", "shop"))
	anna.AwaitSaying(` 1/1 `, "get", "relays")

	const onSite = "somebody on site"
	viewer := writeFile(t, "anna.yaml",
		"{apiVersion: warren.io/v1, kind: User, metadata: {name: anna}, spec: {role: viewer}}")
	anna.fails(onSite, "delete", "relay/warren")
	anna.fails(onSite, "delete", "users", "--all")
	anna.fails(onSite, "user", "rm", "anna")
	anna.fails(onSite, "user", "set-role", "anna", "viewer")
	anna.fails(onSite, "apply", "-f", viewer)
	anna.fails("found no user bbo", "site", "revoke", "bbo", "all")

	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "admin", "all")
	bob.Try("user", "set-role", "bob", "operator", "--yes") // the change may cut off its own answer
	bob.AwaitSaying(`^role +operator`, "whoami")
	bob.fails("to restart.* requires the role admin", "node", "restart", "a")
	r := bob.Try("site", "grant", "anna", "viewer", "shop")
	if r.OK() || strings.Contains(r.Stderr, "are back") {
		t.Errorf("a grant by an operator: %v", r)
	}

	anna.Ctl("image", "import", artifacts.HelloTar)
	anna.Feed(till, "apply", "-f", "-", "--wait").Must()
	streams := []*harness.Process{bob.Begin("logs", "-f", "service/till"), bob.Begin("get", "services", "-w")}
	for _, s := range streams {
		bob.AwaitText(".", s.String)
	}
	anna.Ctl("site", "revoke", "bob", "all")
	for _, s := range streams {
		bob.AwaitText("^try: warrenctl site login", s.String)
	}

	anna.prints("still connected by the former one",
		"site", "each", "all", "--", "site", "connect", "--address", o.address()+"1")
	anna.Ctl("delete", "relay/warren", "--yes")
	anna.AwaitSaying(`^shop +Silent`, "site", "ls")
}
