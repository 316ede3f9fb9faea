//go:build e2e

package sites

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/pki"
)

// TestCredentialThroughTheRelay has a site without a port, and a CI job with nothing but a variable.
func TestCredentialThroughTheRelay(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, job := o.anna, o.laptop("job")
	o.shop("till")[0].Start("run", "--node-name", "till", "--relay-token", anna.token("site", "add", "shop"))
	anna.Ctl("site", "add", "other")
	anna.at("shop").AwaitSaying(`^till +Ready`, "get", "nodes")
	credential := anna.at("shop").token("token", "create", "--role", "operator", "--program", "ci")
	job.Env = append(job.Env, "WARREN_CREDENTIAL="+credential)
	job.prints(`^till +Ready`, "get", "nodes")
	job.Ctl("label", "node/till", "by=ci")
	anna.at("shop").prints(`token/ci \(operator\) via `, "audit")
	anna.at("shop").prints(`^ci .* ago$`, "token", "list")
	anna.prints(`^token-ci-shop-\w+ +no .* shop$`, "site", "users")
	job.fails("no site other", "site", "forward", "other", "0")

	job.AwaitText("-> site/shop", job.Begin("site", "forward", "shop", "7071").String)
	r := job.Run(job.Ctl("cluster", "ca"), "curl", "-fsS", "--noproxy", "*", "--cacert", "/dev/stdin",
		"-H", "Authorization: Bearer "+credential, "https://127.0.0.1:7071/metrics")
	if !r.OK() || !strings.Contains(r.Out, "warren_") {
		t.Errorf("curl: %v", r)
	}
	token, err := pki.ParseProgramToken(credential)
	harness.Must(t, err)
	registry, err := os.ReadFile(filepath.Join(o.relay.DataDir, "registry.json"))
	harness.Must(t, err)
	if strings.Contains(string(registry)+o.relay.Log(), token.Secret) {
		t.Error("the relay knows the secret")
	}

	t.Log("only an administrator of the relay lets a credential through")
	bob := o.laptop("bob")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "admin", "shop")
	bob.at("shop").fails("through the relay", "token", "create", "--role", "viewer", "--program", "his")
	anna.at("shop").fails("not found", "get", "token/his")

	anna.at("shop").Ctl("token", "revoke", "ci")
	job.fails("revoked at the relay", "get", "nodes")
	if r := anna.Try("site", "users"); strings.Contains(r.Text(), "token-ci") {
		t.Errorf("the relay still has the credential:\n%s%s", r.Out, r.Stderr)
	}
}
