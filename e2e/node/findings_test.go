//go:build e2e

package node

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// TestFindingsByEveryWayIn brings the same two mistakes to a node in every way, and expects the same findings.
func TestFindingsByEveryWayIn(t *testing.T) {
	t.Parallel()
	files := func(name string) string {
		return "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: " + name + "}\nspec: {access: SingleWriter}\n" +
			service(name, image+"replicas: 2\nmounts: [{volume: "+name+", path: /data}, {hostPath: /srv/menu, path: /menu, readOnly: true}]") +
			service(name+"-broken", image+"command: [/no/such/program]")
	}
	kiosk, dir := t.TempDir(), t.TempDir()
	write(t, filepath.Join(kiosk, "a.yaml"), portSecret("1", ""))
	w := startNode(t, "--manifests", kiosk)
	awaitManifestsOK(w)

	answer, err := w.HTTP().Post("http://warren/v1/check", "application/yaml", strings.NewReader(files("by-api")))
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var plan struct{ Findings []manifest.Finding }
	if err := json.NewDecoder(answer.Body).Decode(&plan); err != nil || len(plan.Findings) != 2 {
		t.Fatalf("findings = %+v, %v; want one about the host path and one about the volume", plan.Findings, err)
	}
	expect := func(way, name, output string) {
		t.Helper()
		for _, f := range plan.Findings {
			contains(t, way, manifest.Finding{Message: output}.Line(), strings.ReplaceAll(f.Line(), "by-api", name))
		}
		if n := strings.Count(output, "warning: "); n != len(plan.Findings) {
			t.Errorf("%s has %d warnings, want %d:\n%s", way, n, len(plan.Findings), output)
		}
	}
	// One service is rejected, so each revision fails within a second. Its warnings have to outlast that.
	expectOfSource := func(ref, name string) {
		t.Helper()
		var text string
		w.Await(ref+" has failed", func() bool {
			text = w.Try("why", ref).Out
			return strings.HasPrefix(text, ref+" has failed")
		})
		expect("why "+ref, name, text)
	}

	write(t, filepath.Join(dir, "a.yaml"), files("by-hand"))
	expect("diff", "by-hand", w.Try("diff", "-f", dir).Stderr)
	expect("a dry run", "by-hand", w.Try("apply", "-f", dir, "--dry-run").Stderr)
	expect("apply", "by-hand", w.Try("apply", "-f", dir).Stderr)

	write(t, filepath.Join(kiosk, "b.yaml"), files("by-kiosk"))
	expectOfSource("set/manifests", "by-kiosk")

	bundle := filepath.Join(t.TempDir(), "site.bundle")
	write(t, filepath.Join(dir, "a.yaml"), files("by-bundle"))
	w.Ctl("bundle", "create", "-f", dir, "--key", acceptBundles(w), "--allow-missing", "-o", bundle)
	expect("bundle apply", "by-bundle", w.Try("bundle", "apply", bundle).Stderr)
	expectOfSource("bundle/site", "by-bundle")

	repo := serveGit(w)
	repo.Commit(map[string]string{"a.yaml": files("by-git")})
	followWithPrune(w, repo)
	expectOfSource("gitsource/site", "by-git")
	w.Ctl("gitops", "suspend", "site")
	repo.Commit(map[string]string{"a.yaml": files("by-next")})
	expect("gitops diff", "by-next", w.Try("gitops", "diff", "site").Out)
}

func TestRestartAfterRollback(t *testing.T) {
	t.Parallel()
	w, quick := startNode(t), "update: {minHealthyTime: 2s}\n"
	w.Apply(portSecret("8080", "")+checkedWeb("1", quick), "--wait")
	if r := w.Feed(checkedWeb("2", quick+"args: [-no-such-flag]"), "apply", "-f", "-", "--wait"); r.Code != 3 {
		t.Fatalf("apply = %+v, want a rollback", r)
	}
	for _, verb := range [][]string{{"restart", "service/web", "--wait"}, {"service", "update", "web", "--force"}} {
		before := awaitVersion(w, "1").Metadata.Name
		r := w.Try(verb...)
		if r.Code != 0 || !strings.Contains(r.Stderr, "stays on revision 1") {
			t.Fatalf("%s = %+v, want a restart of revision 1", verb, r)
		}
		if !slices.ContainsFunc(w.Tasks("web"), func(x v1.Task) bool { return ready(x) && x.Metadata.Name != before }) {
			t.Errorf("%s has ended before a new task was ready", verb)
		}
		checkAlive(w, awaitVersion(w, "1"))
		if r := w.Service("web").Status.Rollout; r.Phase != v1.RolledBack || r.Revision != 2 {
			t.Errorf("rollout = %+v, want revision 2 rolled back", r)
		}
	}
	body := w.Get("/v1/services/web/undo").Body
	contains(t, "the undo", body, `"to":1`, `"findings":[]`)
	body = w.Get("/v1/images").Body
	contains(t, "the images", body, "warren.io/hello:1", `"services":["web"]`)

	r := w.Try("rollout", "restart", "service/web", "--wait")
	contains(t, "the retry", r.Stderr, "trying revision 2 again", "was rolled back to revision 1")
}
