//go:build e2e

package node

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// answers runs warrenctl on a terminal on which a line has been typed, and returns its standard output.
func answers(w *harness.Node, line string, args ...string) (string, error) {
	w.T.Helper()
	master, tty := pty(w.T, 200, 50)
	defer tty.Close()
	if _, err := master.WriteString(line + "\n"); err != nil {
		w.T.Fatal(err)
	}
	var out bytes.Buffer
	cmd := w.Program(w.Binary("warrenctl"), args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, &out, tty
	err := cmd.Run()
	return out.String(), err
}

// TestUndoSaysWhatItLeaves makes a good change, then a mistake in networks, and then another change outside the template.
func TestUndoSaysWhatItLeaves(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	web := func(host, network string) string {
		return service("web", image+"update: {minHealthyTime: 100ms}\nhostname: "+host+"\nnetworks: ["+network+"]")
	}
	host := func() string {
		return strings.TrimSpace(w.Ctl("get", "service/web", "-o", "jsonpath={.spec.hostname}"))
	}
	w.Apply(web("first", "shop"), "--wait")
	w.Apply(web("second", "shop"), "--wait")
	w.Apply(web("second", "shpo"), "--wait")
	w.Ctl("scale", "service/web=2")

	for _, verb := range [][]string{{"rollout", "undo", "service/web"}, {"service", "rollback", "web"}} {
		if out, err := answers(w, "no", verb...); err == nil || out != "" || host() != "second" {
			t.Fatalf("%s after the answer no: %q, %v", verb, out, err)
		}
	}
	r := w.Try("rollout", "undo", "service/web", "--wait")
	if r.Code != 1 || !strings.Contains(r.Stderr, `spec.networks ["shop"] -> ["shpo"]`) || host() != "second" {
		t.Fatalf("in a script: %+v, want a refusal", r)
	}
	if a := w.Get("/v1/services/web/undo"); a.Code != http.StatusConflict {
		t.Errorf("over HTTP: %d %s, want a refusal", a.Code, a.Body)
	}
	r = w.Try("rollout", "undo", "service/web", "--to", "1", "--wait")
	checkResult(t, "with a revision", r, 0, "service/web returns to revision 1\n", "going back to revision 1 reverts:")
	contains(t, "undo", r.Stderr, "spec.hostname   second -> first", `spec.networks ["shop"] -> ["shpo"]`, "spec.replicas 1 -> 2")

	for _, c := range []struct {
		typed, host string
		verb        []string
	}{
		{"yes", "second", []string{"rollout", "undo", "service/web", "--wait"}},
		{"no", "first", []string{"rollout", "undo", "service/web", "--wait", "--yes"}},
		{"no", "second", []string{"service", "rollback", "web", "--detach", "--yes"}},
	} {
		if out, err := answers(w, c.typed, c.verb...); err != nil || host() != c.host {
			t.Fatalf("%s after the answer %s: %q, %v", c.verb, c.typed, out, err)
		}
	}
}

// TestBadChangeOfABroker reviews a change of a config file, and applies one that takes the only task down.
func TestBadChangeOfABroker(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	broker := func(level string, anonymous bool, args string) string {
		conf := fmt.Sprintf("log_type %s\n\nlistener 1883\npersistence true\n\nallow_anonymous %v\n", level, anonymous)
		return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: Config\nmetadata: {name: broker}\nspec: {data: {conf: %q}}\n", conf) +
			portSecret("8080", "user\nhunter-"+level) +
			service("broker", image+quickRestarts+"update: {order: StopFirst}\nmounts: [{config: broker, path: /conf}]\nargs: "+args)
	}
	w.Apply(broker("error", false, "[]"), "--wait")

	r := w.Feed(broker("debug", true, "[]"), "diff", "-f", "-")
	contains(t, "diff", r.Out, "\n      @@ -1,", "\n      +log_type debug\n", "\n      -allow_anonymous false\n      +allow_anonymous true\n", "~ secret/web")
	if r.Code != 3 || strings.Contains(r.Text(), "hunter") {
		t.Errorf("diff: %+v", r)
	}

	if r := w.Feed(broker("error", false, "[-exit, '1']"), "apply", "-f", "-", "--wait"); r.Code != 3 {
		t.Fatalf("apply: %+v", r)
	}
	w.Await("the outage leads", func() bool {
		return strings.HasPrefix(w.Ctl("why", "service/broker"), "service/broker is down: ") &&
			strings.Contains(w.Try("rollout", "status", "service/broker").Stderr, "warrenctl: service/broker is down; the update")
	})
}

func TestDiffOfACommit(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	w.StartAlone()
	w.AwaitReady()
	repo := serveGit(w)
	commit := func(conf string) {
		repo.Commit(map[string]string{"broker.conf": conf,
			"a.yaml": "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: broker}\nspec: {files: [broker.conf]}\n"})
	}
	commit("listener 1883\nallow_anonymous false\n")
	followWithPrune(w, repo)
	w.Ctl("wait", "gitsource/site", "--for", "condition=Applied")
	w.Ctl("gitops", "suspend", "site")
	commit("listener 1884\r\nallow_anonymous true")
	checkResult(t, "gitops diff", w.Try("gitops", "diff", "site"), 3,
		"      +listener 1884\\r\n      +allow_anonymous true\n      \\ No newline at end of file\n", "")
}
