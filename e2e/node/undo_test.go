//go:build e2e

package node

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// versioned returns a service that shows its version at a port of the node.
func versioned(name string, version, port int, spec string) string {
	return service(name, image+quickRestarts+shortProbation+fmt.Sprintf(
		"env: {VERSION: %s-v%d}\nports: [{port: 8080, publish: Cluster, hostPort: %d}]\n", name, version, port)+spec)
}

// TestFrontEndGoesBackWithAPI has an API fail in a commit that also changes an unrelated service with a volume.
func TestFrontEndGoesBackWithAPI(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	repo := serveGit(w)
	commit := func(version int, api string) string {
		return repo.Commit(map[string]string{"shop.yaml": api +
			versioned("front", version, 8072, "dependsOn: [{service: api}]") +
			versioned("stock", version, 8073, "mounts: [{volume: stock, path: /data}]") +
			"---\napiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: stock}\nspec: {}\n"})[:7]
	}
	serves := func(versions ...string) {
		t.Helper()
		w.Ctl("rollout", "status", "service/api", "service/front", "service/stock")
		for i, version := range versions {
			awaitPage(w, fmt.Sprintf("http://127.0.0.1:%d/env", 8071+i), version)
		}
	}
	first := commit(1, versioned("api", 1, 8071, ""))
	followWithPrune(w, repo)
	w.Ctl("gitops", "sync", "site", "--proven")

	broken := versioned("api", 2, 8071, "args: [-fail-after, 6s]")
	second := commit(2, broken)
	w.Ctl("gitops", "sync", "site")
	awaitPage(w, "http://127.0.0.1:8072/env", "front-v2")
	exits(w, 3, "except for service/stock", "wait", "gitsource/site", "--proven")
	serves("api-v1", "front-v1", "stock-v2")
	w.Await("the status names only the first commit for front", func() bool { // both, until it has seen the other task go
		status := w.Try("gitops", "status").Out
		return strings.Contains(status, "service stock: commit "+second) &&
			regexp.MustCompile(`service front: commit `+first+`\w*\n`).MatchString(status)
	})
	contains(t, "why", w.Try("why", "gitsource/site").Out, "service/front goes back, because it needs service/api")

	commit(3, broken)
	exits(w, 3, "without its changes to service/api, service/front,", "gitops", "sync", "site", "--wait")
	serves("api-v1", "front-v1", "stock-v3")

	commit(4, broken)
	w.Ctl("gitops", "sync", "site", "--retry")
	awaitPage(w, "http://127.0.0.1:8071/env", "api-v2")
}

// TestUndoneTrialOpensNoRoute lets a trial expire that has closed a route and changed a password.
func TestUndoneTrialOpensNoRoute(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	shop := func(password, rule string) string {
		return service("web", image+"ports: [{port: 8080}]\nenv: {PASSWORD: "+password+"}") +
			"---\napiVersion: warren.io/v1\nkind: Ingress\nmetadata: {name: door}\nspec: {rules: [{service: web, port: 8080}" + rule + "]}\n"
	}
	w.Apply(shop("old-word", ""))
	awaitPage(w, "http://127.0.0.1/env", "old-word")
	w.Apply(shop("new-word", ", {path: /admin, service: web, port: 8080, allow: {addresses: [192.0.2.0/24]}}"), "--confirm", "10s")

	var said string
	w.Await("the trial has ended", func() bool {
		said = w.Ctl("get", "trials", "-o", "wide")
		return strings.Contains(said, "restored")
	})
	contains(t, "trial", said, "ingress/door stays, because a route would lose its protection", "PASSWORD of service/web")
	awaitPage(w, "http://127.0.0.1/env", "old-word")
	c := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: w.Dial, DisableKeepAlives: true}}
	if a := harness.Fetch(c, "http://127.0.0.1/admin"); a.Err != nil || a.Code != http.StatusForbidden {
		t.Errorf("/admin answers %+v, %v; want 403", a, a.Err)
	}
}
