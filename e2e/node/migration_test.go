//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// migratingProject has a migration that takes some seconds, and exits with 0 at the stop signal.
func migratingProject(seconds int) string {
	return fmt.Sprintf(`name: shop
services:
  migrate:
    image: warren.io/hello:1
    command: [-lines, "%d", -rate, "1", -exit, "0"]
    restart: "no"
  app:
    image: warren.io/hello:1
    depends_on: {migrate: {condition: service_completed_successfully}}
`, seconds)
}

func TestMigrationOutlastsItsTrial(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const name, endless = "shop-migrate", -1
	file := filepath.Join(t.TempDir(), "compose.yaml")
	apply := func(seconds int, flags ...string) {
		write(t, file, migratingProject(seconds))
		w.Ctl(append([]string{"apply", "-f", file}, flags...)...)
	}
	apply(0, "--wait")
	apply(endless, "--confirm", "1h")
	tried := w.AwaitTask(name, "runs", ready)
	w.Ctl("confirm", "--undo")
	awaitWhy(w, "service/"+name, "waits until the running migration "+tried.Metadata.Name, "replicas: 0")

	w.Warren("stop", "--tasks").Want(0, "")
	w.StartAlone()
	w.AwaitReady()
	awaitWhy(w, "service/"+name, "migration "+tried.Metadata.Name+" was interrupted")
	w.AwaitTask("shop-app", "runs", ready)
	if history := w.Ctl("get", "revision/"+v1.RevisionName(name, tried.Spec.TemplateHash)); strings.Contains(history, "Good") {
		t.Errorf("the history calls it good:\n%s", history)
	}

	apply(endless)
	w.AwaitTask(name, "runs again", ready)
	w.Ctl("delete", "-f", file, "--wait")
}

// TestNewContentWithAMigration brings new content under the same tag: by a kiosk's directory, by a bundle with a job that
// needs the volume of its service, and by a bundle with the same manifests and a broken image.
func TestNewContentWithAMigration(t *testing.T) {
	t.Parallel()
	desk := t.TempDir()
	at := func(name string) string { return filepath.Join(desk, name) }
	harness.Local(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", at("key")).Must()
	public, err := os.ReadFile(at("key.pub"))
	if err != nil {
		t.Fatal(err)
	}
	object := func(kind, name, spec string) string {
		return "---\napiVersion: warren.io/v1\nkind: " + kind + "\nmetadata: {name: " + name + "}\nspec: {" + spec + "}\n"
	}
	const quickly = "update: {minHealthyTime: 200ms, monitor: 1s}, restart: {delay: 100ms}"
	writeArchive(t, at("images/sign.tar"), "warren.io/sign:1", helloImage(t, "sign 1", ""))
	write(t, at("boot/site.yaml"), object("Service", "sign", "image: 'warren.io/sign:1', "+quickly)+
		object("Bundle", "site", "verify: ['"+strings.TrimSpace(string(public))+"']"))
	w := harness.New(t).Add("a")
	w.StartAlone("--images", at("images"), "--manifests", at("boot"))
	sign := w.AwaitTask("sign", "runs", ready)

	deliver := func(number string, content ggcr.Image) {
		writeArchive(t, at("shop.tar"), "warren.io/shop:1", content)
		w.Ctl("bundle", "create", "-f", at("site"), "--name", "site", "--number", number, "--image", at("shop.tar"),
			"--key", at("key"), "-o", at(number+".bundle"))
		w.Ctl("bundle", "apply", at(number+".bundle"))
	}
	release := func(number string) {
		const writer = "image: 'warren.io/shop:1', mounts: [{volume: data, path: /data}], "
		write(t, at("site/shop.yaml"), object("Volume", "data", "")+
			object("Job", "migrate-"+number, writer+"args: [-exit, '0'], dependsOn: [{service: sign}]")+
			object("Service", "shop", writer+"dependsOn: [{job: migrate-"+number+"}], "+quickly))
		deliver(number, helloImage(t, "shop "+number, ""))
	}
	runsOtherThan := func(old v1.Task) func(v1.Task) bool {
		return func(x v1.Task) bool { return ready(x) && x.Status.ImageDigest != old.Status.ImageDigest }
	}
	release("1")
	first := w.AwaitTask("shop", "runs", ready)
	release("2")
	writeArchive(t, at("images/sign.tar"), "warren.io/sign:1", helloImage(t, "sign 2", ""))
	second := w.AwaitTask("shop", "runs the new content", runsOtherThan(first))
	migration := w.Tasks(v1.JobService("migrate-2"))[0].Status
	if migration.Phase != v1.TaskComplete || second.Status.StartedAt.Before(migration.FinishedAt) {
		t.Fatalf("the shop started at %s, want after its migration: %+v", second.Status.StartedAt, migration)
	}
	w.AwaitTask("sign", "runs the new content", runsOtherThan(sign))

	set := func() v1.SetStatus { return harness.First[v1.Set](w, "sets").Status } // that of the bundle sorts first
	w.Await("the second bundle has run well", func() bool { return set().Good.Name == "2" })
	broken, err := mutate.Config(helloImage(t, "shop 3", ""), ggcr.Config{Entrypoint: []string{"/missing"}})
	if err != nil {
		t.Fatal(err)
	}
	deliver("3", broken)
	w.Await("the third bundle has failed", func() bool { return len(set().Failed) == 1 })
	w.AwaitTask("shop", "runs the earlier content", func(x v1.Task) bool {
		return ready(x) && x.Status.ImageDigest == second.Status.ImageDigest
	})
}
