//go:build e2e

package node

import (
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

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
