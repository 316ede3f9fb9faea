//go:build e2e

package secrets

import (
	"fmt"
	"strings"
	"testing"
)

const (
	shopGrants = `{apiVersion: warren.io/v1, kind: Project, metadata: {name: shop}, spec: {grants: {images: [warren.io/hello], secrets: [%s]}}}`
	smtp       = `{apiVersion: warren.io/v1, kind: Secret, metadata: {name: smtp}, spec: {stringData: {password: %s}}}`
	mailer     = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: %[1]s-%[2]s, annotations: {warren.io/project: %[1]s}},
  spec: {image: "warren.io/hello:1", placement: {constraints: [node.name == a]}, update: {minHealthyTime: 1s},
    mounts: [{secret: smtp, onChange: %[3]s}]}}`
)

// TestARevokedSecretStaysAsItWas changes a password that another project on the same worker goes on using.
func TestARevokedSecretStaysAsItWas(t *testing.T) {
	t.Parallel()
	c := start(t, "m", "a")
	m := c.Nodes[0]
	has := func(service, password string) bool {
		return readInTask(awaitTasks(m, service, 1)[0], "/run/secrets/smtp/password") == password
	}
	m.Apply(fmt.Sprintf(shopGrants, "smtp") + "\n---\n" + fmt.Sprintf(smtp, "one"))
	m.Apply(strings.Join([]string{fmt.Sprintf(mailer, "shop", "follows", "None"), fmt.Sprintf(mailer, "shop", "restarts", "Restart"),
		fmt.Sprintf(mailer, "office", "follows", "None"), fmt.Sprintf(mailer, "office", "restarts", "Restart")}, "\n---\n"), "--wait")

	m.Apply(fmt.Sprintf(shopGrants, ""))
	m.Apply(fmt.Sprintf(smtp, "two"))
	c.Await("the office has the new password", func() bool { return has("office-follows", "two") && has("office-restarts", "two") })
	const wayOn = `add "smtp" to spec.grants.secrets of project/shop`
	for _, service := range []string{"shop-follows", "shop-restarts"} {
		if !has(service, "one") {
			t.Errorf("%s has not kept its password", service)
		}
		if out := m.Try("why", "service/"+service).Out; !strings.Contains(out, wayOn) {
			t.Errorf("why does not name the grant:\n%s", out)
		}
	}
	if r := m.Try("restart", "service/shop-restarts", "--wait", "--timeout", "3s"); r.OK() || !strings.Contains(r.Text(), wayOn) {
		t.Errorf("the wait for a restart: %v", r)
	}
	another := fmt.Sprintf(mailer, "shop", "another", "None")
	if r := m.Feed(another, "apply", "-f", "-"); r.OK() || !strings.Contains(r.Stderr, wayOn) {
		t.Errorf("an admin's service without the grant: %v", r)
	}

	m.Apply(fmt.Sprintf(shopGrants, "smtp"))
	c.Await("the shop has the new password", func() bool { return has("shop-follows", "two") && has("shop-restarts", "two") })
}
