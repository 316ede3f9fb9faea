//go:build e2e

package ui

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestColleagueOnAPhone follows a limited operator who has only a browser, from her link until her removal.
func TestColleagueOnAPhone(t *testing.T) {
	t.Parallel()
	cluster := harness.New(t)
	m := cluster.Add("office")
	flags, mounts := hostPrograms()
	m.StartManager(flags...)
	setUpShop(m)
	publish(m)
	c := newColleague(newVisitor(cluster.Add("laptop"), m), m, "phone")
	c.enter(m, "anna", "--role", "operator", "--project", "shop")
	c.deployShop()
	c.restoreShop()

	granted := slices.DeleteFunc(flags, func(word string) bool { return word == "--allow-host-path" })
	m.Apply(object("Project", "shop", "{grants: {hostPaths: ["+strings.Join(granted, ", ")+"]}}"))
	c.follow("/cluster/projects/shop", "shop")
	c.click(`[data-deploy=""]`)
	c.fill("#deploy-text", object("Service", "shop-tools", fmt.Sprintf("{image: shop/web:1, %s, mounts: [%s]}", withPath, mounts)))
	c.click("#deploy-preview")
	c.sees("#deploy-diff", `\+ service/shop-tools`)
	c.click("#deploy-confirm")
	c.succeeds("service/shop-tools created")
	c.checkKeepsBothDeployments()
	c.follow("/cluster/services/shop-tools", "shop-tools")
	c.useShell("warrenctl exec -it task/shop-tools-1-1 -- sh")
	m.AwaitSaying(`anna \(project-operator\)`, "audit", "--for", "task/shop-tools-1-1")
	c.checkSawOnlyTheShop()
	c.checkConsole()

	t.Log("a task on another port of the page's host gets nothing, even with her token")
	token := c.eval("localStorage.getItem('token')")
	c.open("http://" + pageHost + ":8080/")
	for what, expression := range map[string]string{
		"the stored token": "localStorage.length || document.cookie ? 'got it' : 'refused'",
		"a page": fmt.Sprintf("fetch('%s/-/page?url=/', {headers: {Authorization: 'Bearer %s'}}).then(() => 'got it', () => 'refused')",
			pageURL, token),
		"a shell": fmt.Sprintf(`new Promise((resolve) => {
			const s = new WebSocket('wss://%s/-/shell?site=cluster&task=shop-tools-1-1&program=sh', ['shell', 'bearer.%s']);
			s.onopen = () => resolve('got it');
			s.onerror = () => resolve('refused');
		})`, pageHost, token),
	} {
		if got := c.eval(expression); got != "refused" {
			t.Errorf("another origin asks for %s: %s", what, got)
		}
	}

	t.Log("her removal ends the open shell")
	c.open(pageURL + "/cluster/services/shop-tools")
	c.click("[data-shell]")
	c.openShell()
	m.Ctl("user", "rm", "anna")
	c.sees("body", "^Log in to Warren Your session has ended")
	alive := regexp.MustCompile(`(?m)^[^Z] +sh$`)
	m.Await("the shell has no process", func() bool {
		return !alive.MatchString(m.Ctl("exec", "shop-tools-1-1", "--", "ps", "-eo", "state=,comm="))
	})
}

// checkKeepsBothDeployments begins and ends on the page of the project, to which a Compose file and a manifest were deployed.
func (c colleague) checkKeepsBothDeployments() {
	c.T.Helper()
	c.click(`[data-deploy="projects/shop"]`)
	c.sees("#deploy-files", "^compose.yaml web.env service-shop-tools.yaml$")
	c.holds("document.querySelector('#deploy-text').value.startsWith('services:')")
	c.click("#deploy [data-close]")

	c.click(`[data-deploy=""]`)
	c.fill("#deploy-text", "services: {other: {image: 'shop/web:1'}}")
	c.click("#deploy-prune input")
	c.click("#deploy-preview")
	c.sees("#deploy-losses", "^Deletes from the cluster: .*service/shop-tools.* Replaces .*: compose.yaml, web.env, service-shop-tools.yaml$")
	c.sees("#deploy-confirm", "^Apply and delete 4$")
	c.look("deploy-deletes")
	c.click("#deploy [data-close]")
}
