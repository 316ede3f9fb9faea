//go:build e2e

package node

import (
	"bytes"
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
