//go:build e2e

package node

import (
	"strings"
	"testing"

	"warren.io/warren/runtime/git/gittest"
)

const shortProbation = "update: {monitor: 12s, minHealthyTime: 1s}\n"

// TestProvenCommit has a commit fail its probation. The next one changes a password, and leaves the database alone.
func TestProvenCommit(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	l := w.Listen("127.0.0.1:0")
	repo := gittest.Serve(t, l)
	db := func(args string) string { return service("db", image+quickRestarts+shortProbation+"args: "+args) }
	till := func(password string) string {
		return service("till", image+shortProbation+"envFrom: [{secret: till}]") +
			"---\napiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: till}\nspec: {stringData: {PASSWORD: " + password + "}}\n"
	}
	fails := func(want string) {
		t.Helper()
		exits(w, 3, want, "gitops", "sync", "site", "--proven")
	}
	repo.Commit(map[string]string{"db.yaml": db("[]"), "till.yaml": till("old")})
	w.Apply("---\napiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: login}\nspec: {stringData: {username: anna, password: secret}}\n" +
		"---\napiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\nspec: {url: \"" + repo.URL + "\", interval: 1h, credentials: login}\n")
	contains(t, "sync", w.Ctl("gitops", "sync", "site", "--proven"), "is proven")

	repo.Commit(map[string]string{"db.yaml": db("[-fail-after, 5s]"), "till.yaml": till("undone")})
	fails("earlier values again: secret/till; it is rolled back")
	w.Ctl("rollout", "status", "service/db", "service/till")
	tasksOf := func(name string) int64 { return w.Service(name).Status.Count }
	dbs, tills := tasksOf("db"), tasksOf("till")

	repo.Commit(map[string]string{"till.yaml": till("new")})
	fails("without its changes to service/db,")
	w.Await("the till has the new password", func() bool { return tasksOf("till") > tills })
	w.Ctl("wait", "service/till", "--proven")
	if got := tasksOf("db"); got != dbs {
		t.Errorf("db has had %d tasks, want %d", got, dbs)
	}

	fails("(in part)")
	if tasksOf("db") == dbs || tasksOf("till") != tills+1 {
		t.Errorf("after a retry, db has %d new tasks and till %d; want some and 1", tasksOf("db")-dbs, tasksOf("till")-tills)
	}
}

// TestProvenService applies versions that pass their update and crash later, as a new service and as an update.
func TestProvenService(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	web := func(args string) string { return service("web", image+quickRestarts+shortProbation+"args: "+args) }
	file := t.TempDir() + "/web.yaml"
	write(t, file, web("[-fail-after, 5s]"))
	exits(w, 3, "service/web", "apply", "-f", file, "--proven")
	w.Apply(web("[]"), "--proven")
	if r := w.Service("web").Status.Rollout; r != nil && r.Probation {
		t.Errorf("rollout = %+v, want no probation", r)
	}
	exits(w, 3, "service/web", "apply", "-f", file, "--proven")
	w.Apply(service("web", image+"update: {monitor: 3s, minHealthyTime: 1s}"), "--wait")
	for _, verb := range []string{"service update web --env-add A=b", "rollout undo service/web", "service rollback web",
		"restart service/web", "rollout restart service/web"} {
		w.Ctl(append(strings.Fields(verb), "--proven")...)
		if r := w.Service("web").Status.Rollout; r.Probation {
			t.Errorf("after %s: rollout = %+v, want no probation", verb, r)
		}
	}
	exits(w, 4, "on probation", "service", "create", "new", "--image", w.Service("web").Spec.Image, "--proven", "--timeout", "20s")
}
