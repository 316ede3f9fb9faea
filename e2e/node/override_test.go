//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/git/gittest"
)

// TestHotfixOutsideWindow follows the manual with a repository that contains its own GitSource, and reverts the commit
// that added the Cluster.
func TestHotfixOutsideWindow(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	l := w.Listen("127.0.0.1:0")
	repo := gittest.Serve(t, l)
	source := func(more string) string {
		return fmt.Sprintf("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\n"+
			"spec: {url: %q, interval: 5s, prune: true, credentials: login%s}\n", repo.URL, more)
	}
	at := func(d time.Duration) string { return time.Now().UTC().Add(d).Format("15:04") }
	web := func(greeting string) string {
		return service("web", image+"env: {GREETING: "+greeting+"}\nupdate: {minHealthyTime: 0s}")
	}
	shows := func(text string) {
		t.Helper()
		w.Await("the status says "+text, func() bool { return strings.Contains(w.Ctl("gitops", "status"), text) })
	}
	hasWindows := func() bool { return len(harness.First[v1.GitSource](w, "gitsources").Spec.Windows) > 0 }

	repo.Commit(map[string]string{
		"web.yaml":     web("one"),
		"source.yaml":  source(fmt.Sprintf(", windows: [{from: %q, to: %q}]", at(5*time.Hour), at(6*time.Hour))),
		"cluster.yaml": "apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\n",
	})
	w.Apply("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: login}\nspec: {stringData: {username: anna, password: secret}}\n")
	w.Apply(source(""))
	w.Await("the repository has brought its windows", hasWindows)
	if err := os.Remove(filepath.Join(repo.Work, "cluster.yaml")); err != nil {
		t.Fatal(err)
	}
	hotfix := repo.Commit(map[string]string{"web.yaml": web("fixed")})
	shows("ready, waits for")

	w.Ctl("gitops", "suspend", "--object", "gitsource/site")
	w.Ctl("patch", "gitsource/site", "-p", `{"spec": {"windows": null, "timeZone": null}}`)
	contains(t, "sync", w.Ctl("gitops", "sync", "site", "--wait"), "commit "+hotfix[:12]+" is healthy")
	w.AwaitTask("web", "has the hotfix", func(t v1.Task) bool { return ready(t) && t.Spec.Env[0].Value == "fixed" })
	shows("gitsource/site is overridden")
	contains(t, "why", w.Try("why", "gitsource/site").Out, "is degraded: the repository is overridden for gitsource/site")

	w.Ctl("gitops", "resume", "--object", "gitsource/site")
	w.Await("the windows are back", hasWindows)
	repo.Commit(map[string]string{"web.yaml": web("next")})
	shows("ready, waits for")
}

// TestVersionByHandOutlastsRollback follows the manual: override, mend by hand, commit, resume. Then web crashes.
func TestVersionByHandOutlastsRollback(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const v2 = "warren.io/hello:2"
	w.Ctl("image", "tag", "warren.io/hello:1", v2)
	repo := serveGit(w)
	commit := func(dbImage, web string) {
		repo.Commit(map[string]string{"shop.yaml": web +
			service("db", "image: "+dbImage+"\n"+shortProbation+"mounts: [{volume: db, path: /data}]") +
			"---\napiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\nspec: {}\n"})
	}
	commit("warren.io/hello:1", versioned("web", 1, 8071, ""))
	followWithPrune(w, repo)
	w.Ctl("gitops", "sync", "site", "--proven")

	w.Ctl("gitops", "suspend", "--object", "service/db")
	w.Ctl("set", "image", "service/db", "db="+v2)
	w.Ctl("rollout", "status", "service/db")
	mended := w.AwaitTask("db", "runs version 2", func(t v1.Task) bool { return ready(t) && t.Spec.Image == v2 })

	commit(v2, versioned("web", 2, 8071, "args: [-fail-after, 8s]"))
	w.Ctl("gitops", "sync", "site")
	awaitPage(w, "http://127.0.0.1:8071/env", "web-v2")
	if r := w.Try("gitops", "resume", "--object", "service/db"); r.Code != 0 || r.Stderr != "" {
		t.Fatalf("resume: %+v", r)
	}
	exits(w, 3, "except for service/db", "wait", "gitsource/site", "--proven")
	awaitPage(w, "http://127.0.0.1:8071/env", "web-v1")
	checkAlive(w, mended)

	const v3 = "warren.io/hello:3"
	w.Ctl("image", "tag", v2, v3)
	w.Ctl("gitops", "suspend", "--object", "service/db")
	w.Ctl("set", "image", "service/db", "db="+v3)
	w.Ctl("rollout", "status", "service/db")
	exits(w, 1, v2+", which would start on data that "+v3+" has written", "gitops", "resume", "--object", "service/db")
}

// TestKioskOverride replaces a Secret of the kiosk directory as after a theft, and restarts the node.
func TestKioskOverride(t *testing.T) {
	t.Parallel()
	w, dir := harness.New(t).Add("a"), filepath.Join(t.TempDir(), "boot")
	secret := func(name, value string) string {
		return "---\napiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: " + name + "}\nspec: {stringData: {password: " + value + "}}\n"
	}
	has := func(name, value string) bool {
		file := filepath.Join(t.TempDir(), "secret.yaml")
		write(t, file, secret(name, value))
		return w.Try("diff", "-f", file).Code == 0
	}
	write(t, filepath.Join(dir, "secrets.yaml"), secret("db", "stolen")+secret("other", "stolen"))
	w.StartAlone("--manifests", dir)
	w.AwaitReady()
	awaitManifestsOK(w)
	w.Await("the directory is applied", func() bool { return has("db", "stolen") })

	w.Ctl("gitops", "suspend", "--object", "secret/db")
	for _, name := range []string{"db", "other"} {
		w.Ctl("create", "secret", name, "--overwrite", "--from-literal", "password=replaced")
	}
	w.KillWarren()
	w.StartAlone("--manifests", dir)
	w.AwaitReady()
	w.Await("the start has reverted the plain change", func() bool { return has("other", "stolen") })
	if !has("db", "replaced") {
		t.Error("the restart has reverted the overridden Secret")
	}
	contains(t, "why", w.Try("why", "set/manifests").Out, "the directory is overridden for secret/db")

	write(t, filepath.Join(dir, "secrets.yaml"), secret("db", "final")+secret("other", "final"))
	w.Await("the directory is applied again", func() bool { return has("other", "final") })
	if !has("db", "replaced") {
		t.Error("a change of the directory has reverted the overridden Secret")
	}
	w.Ctl("gitops", "resume", "--object", "secret/db")
	w.Await("the release brings the value of the directory", func() bool { return has("db", "final") })
}

// TestKioskWaitsForLock changes two services during a sale of one.
func TestKioskWaitsForLock(t *testing.T) {
	t.Parallel()
	w, dir, program := harness.New(t).Add("a"), filepath.Join(t.TempDir(), "boot"), insideProgram(t)
	ship := func(version string) {
		common := image + "env: {VERSION: " + version + "}\nupdate: {order: StopFirst, minHealthyTime: 0s}\n"
		till := common + "updateLock: {timeout: 1h}\nmounts: [{hostPath: " + program + ", path: /inside, readOnly: true}]"
		write(t, filepath.Join(dir, "shop.yaml"), service("api", common)+service("till", till))
	}
	runs := func(version string) func(v1.Task) bool {
		return func(t v1.Task) bool { return ready(t) && t.Spec.Env[0].Value == version }
	}
	ship("one")
	w.StartAlone("--manifests", dir, "--allow-host-path", program)
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	api, till := w.AwaitTask("api", "runs", runs("one")), w.AwaitTask("till", "runs", runs("one"))

	beginSale(w, till)
	ship("two")
	w.Await("the release waits", func() bool {
		return strings.Contains(w.Ctl("get", "sets", "-o", "wide"), "waits for the update lock of "+till.Metadata.Name)
	})
	awaitManifestsOK(w)
	checkAlive(w, api)
	endSale(w, till)
	w.AwaitTask("api", "is updated", runs("two"))
	w.AwaitTask("till", "is updated", runs("two"))
}
