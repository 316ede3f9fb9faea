//go:build e2e

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// TestGitOps checks that pushed commits run, and that a wrong one leaves the last good one, also without the server and after kill -9.
func TestGitOps(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	l := w.Listen("127.0.0.1:0")
	repo := gittest.Serve(t, l)
	web := func(greeting string) string { return service("web", image+"env: {GREETING: "+greeting+"}") }
	first := repo.Commit(map[string]string{"site/web.yaml": web("one"), "site/more/other.yaml": service("other", image), "other/x.yaml": "no: manifest"})
	w.Apply("---\napiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: login}\nspec: {stringData: {username: anna, password: secret}}\n" +
		"---\napiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\nspec: {url: \"" + repo.URL + "\", path: site, interval: 5s, prune: true, credentials: login}\n")
	status := func() v1.GitSourceStatus { return harness.First[v1.GitSource](w, "gitsources").Status }
	applied := func(commit string) {
		t.Helper()
		w.Await("commit "+commit+" is applied", func() bool { return status().Applied == commit })
	}
	refused := func(why ...string) {
		t.Helper()
		w.Ctl("gitops", "sync", "site")
		w.Await("it is refused: "+why[0], func() bool {
			out := w.Ctl("gitops", "status")
			for _, part := range why {
				if !strings.Contains(out, part) {
					return false
				}
			}
			return true
		})
	}
	applied(first)
	w.AwaitTask("web", "runs", ready)
	w.AwaitTask("other", "runs", ready)
	contains(t, "status", w.Ctl("gitops", "status", "site"), "site  Applied", "commit "+first[:12]+" by Anna: change (2 objects)")

	// A pushed change, and one that somebody has made here by hand.
	second := repo.Commit(map[string]string{"site/web.yaml": web("two")})
	w.Ctl("gitops", "sync", "site")
	applied(second)
	w.Ctl("scale", "service/other", "--replicas", "2")
	w.Ctl("gitops", "sync", "site")
	w.AwaitTask("other", "has one task again", ready)
	contains(t, "audit", w.Ctl("audit"), "gitsource site, commit "+second[:12]+" of Anna")
	contains(t, "why", w.Ctl("why", "service/web"), "gitsource site, commit "+second[:12]+" of Anna")

	// Mistakes change nothing.
	bad := repo.Commit(map[string]string{"site/web.yaml": strings.Replace(web("three"), "image:", "imag:", 1)})
	refused("commit "+bad[:12], "web.yaml:7", "imag")
	if err := os.RemoveAll(filepath.Join(repo.Work, "site")); err != nil {
		t.Fatal(err)
	}
	repo.Commit(map[string]string{"site/.keep": ""})
	refused("holds no objects")
	repo.Commit(map[string]string{"site/third.yaml": service("third", image)})
	refused("would remove more than half")
	w.KillWarren()
	w.StartAlone()
	w.AwaitReady()
	w.AwaitTask("web", "goes on", ready)
	w.AwaitTask("other", "goes on", ready)
	if st := status(); st.Applied != second {
		t.Errorf("something has changed: %+v", st)
	}

	// Repaired, with one service less.
	fourth := repo.Commit(map[string]string{"site/web.yaml": web("four"), "site/third.yaml": service("third", image)})
	w.Ctl("gitops", "sync", "site")
	applied(fourth)
	w.Await("what it has not any more is gone", func() bool { return len(w.Tasks("other")) == 0 })

	// With autolock, a restart stops a repository that needs a secret.
	key := w.Ctl("cluster", "update", "--autolock")
	w.KillWarren()
	waiting := repo.Commit(map[string]string{"site/web.yaml": web("unlocked")})
	w.StartAlone()
	w.AwaitOutput("locked", "gitops", "status")
	if st := status(); st.Applied != fourth {
		t.Errorf("a locked manager has applied a commit: %+v", st)
	}
	if r := w.Feed(key, "cluster", "unlock"); r.Code != 0 {
		t.Fatalf("unlock: %+v", r)
	}
	applied(waiting)

	w.Ctl("gitops", "suspend", "site")
	repo.Commit(map[string]string{"site/web.yaml": web("five")})
	if r := w.Try("gitops", "sync", "site"); r.Code != 1 {
		t.Errorf("a suspended source syncs: %+v", r)
	}
	contains(t, "status", w.Ctl("gitops", "status"), "site  Suspended")
	w.Ctl("delete", "gitsource/site")
	w.AwaitTask("web", "stays", ready)
	if status := w.Ctl("gitops", "status"); !strings.Contains(status, "follows no repository") {
		t.Errorf("status: %s", status)
	}
}
