package gitops

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/store"
)

// services returns a file for each of some services.
func services(names ...string) map[string]string {
	files := map[string]string{}
	for _, name := range names {
		files[name+".yaml"] = strings.ReplaceAll(web("web:1")["web.yaml"], "name: web", "name: "+name)
	}
	return files
}

func (w *world) has(kind, name string) bool {
	o, err := w.people.Get(w.t.Context(), meta.Key{Kind: kind, Name: name})
	return err == nil && o.Meta().Deleted.IsZero()
}

// takes commits files, and returns the source when it has applied them.
func (w *world) takes(files map[string]string) *v1.GitSource {
	w.t.Helper()
	commit := w.repo.Commit(files)
	w.sync()
	return w.await("the commit is applied", func(s *v1.GitSource) bool {
		return isAnswered(s) && s.Status.Wanted == commit && s.Status.Applied == commit && applies(s).Status == meta.True
	})
}

// isAnswered reports whether the conditions are about the latest request to sync.
func isAnswered(s *v1.GitSource) bool {
	return s.Status.Synced == s.Metadata.Annotations[v1.AnnotationSyncAt]
}

func (w *world) refuses(files map[string]string, why string) {
	w.t.Helper()
	commit := w.repo.Commit(files)
	w.sync()
	w.await("the commit is refused: "+why, func(s *v1.GitSource) bool {
		return s.Status.Refused == commit && strings.Contains(applies(s).Message, why)
	})
}

func (w *world) followWithPrune(files map[string]string) {
	w.t.Helper()
	w.repo.Commit(files)
	w.write(func(s *v1.GitSource) { s.Spec.Prune = true })
	w.takes(nil)
}

func TestFormerManifestIsNotPassedOver(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.followWithPrune(services("a", "b", "c", "d"))
	for _, text := range []string{"404: Not Found\n", "<html></html>\n", ""} {
		w.refuses(map[string]string{"a.yaml": text}, "a.yaml: is no longer a manifest")
	}
	if !w.has("Service", "a") {
		t.Fatal("its service was pruned")
	}
	// A file of another program that was there before does not hold up the commit that removes a service.
	w.takes(map[string]string{"a.yaml": services("a")["a.yaml"], "renovate.json": "{}"})
	w.repo.Git(w.repo.Work, "rm", "-q", "a.yaml")
	s := w.takes(nil)
	if message := applies(s).Message; w.has("Service", "a") || !strings.Contains(message, "skipped files that are not manifests: renovate.json") {
		t.Errorf("the service has stayed, or the file is not listed: %s", message)
	}

	// A set that begins with what the cluster has does not know which files were manifests.
	w.stop()
	set := meta.Key{Kind: "Set", Name: "git.site"}
	if _, err := w.store.Commit(t.Context(), store.Op{Verb: store.Delete, Key: set, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
	w.repo.Commit(map[string]string{"b.yaml": "404: Not Found\n"})
	w.lead()
	w.refuses(nil, "would prune although files are skipped: b.yaml, renovate.json; would remove Service/b")
	if w.takes(map[string]string{".warrenignore": "b.yaml\n*.json\n"}); w.has("Service", "b") {
		t.Error("the service of an ignored file has stayed")
	}
}

func TestRenamedAndDamagedManifest(t *testing.T) {
	t.Parallel()
	for _, prune := range []bool{true, false} {
		w := newWorld(t)
		w.repo.Commit(services("a", "b", "c"))
		w.write(func(s *v1.GitSource) { s.Spec.Prune = prune })
		w.takes(nil)
		w.repo.Git(w.repo.Work, "rm", "-q", "a.yaml")
		damaged := map[string]string{"till.yaml": "404: Not Found\n"}
		if !prune {
			w.takes(damaged)
			w.write(func(s *v1.GitSource) { s.Spec.Prune = true })
		}
		if w.refuses(damaged, "skipped: till.yaml; would remove Service/a"); !w.has("Service", "a") {
			t.Error("its service was pruned")
		}
	}
}

func TestComposeKeepsNamesAndVolumes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	files := services("a", "b", "c")
	files["compose.yaml"] = "services: {db: {image: 'db:1', volumes: ['data:/data']}}\nvolumes: {data: }\n"
	w.repo.Commit(files)
	byHand, err := loader.Read(t.Context(), loader.Options{}, filepath.Join(w.repo.Work, "compose.yaml"))
	if err == nil {
		_, err = manifest.Apply(t.Context(), w.people, byHand.Objects(), manifest.Options{Set: byHand.Project.Name})
	}
	if err != nil {
		t.Fatal(err)
	}
	w.followWithPrune(nil)
	project := byHand.Project.Name
	db, err := w.people.Get(t.Context(), meta.Key{Kind: "Service", Name: project + "-db"})
	if err != nil || db.Meta().Labels[v1.SetLabel] != "git.site" || db.Meta().Generation != 1 {
		t.Fatalf("the source has not taken the service over as it is: %v, %v", db, err)
	}
	w.repo.Git(w.repo.Work, "rm", "-q", "compose.yaml")
	w.takes(nil)
	if w.takes(services("d")); w.has("Service", project+"-db") || !w.has("Volume", project+"-data") {
		t.Error("the service has stayed, or the volume has not")
	}
}

func TestLinkToHiddenDirectory(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.followWithPrune(services("a"))
	if err := os.Symlink(".shared", filepath.Join(w.repo.Work, "base.d")); err != nil {
		t.Fatal(err)
	}
	if w.takes(map[string]string{".shared/b.yaml": services("b")["b.yaml"]}); !w.has("Service", "b") {
		t.Error("the link is not followed")
	}
}

func TestCloneName(t *testing.T) {
	for _, address := range []string{"https://host/a/shop.git", "https://host/shop/", "git@host:shop.git", "file:///srv/shop/.git"} {
		if got := cloneName(address); got != "shop" {
			t.Errorf("%s is cloned to %q", address, got)
		}
	}
}

func TestStatusHasFindings(t *testing.T) {
	t.Parallel()
	w, files := newWorld(t), map[string]string{
		"db.yaml":  "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\nspec: {access: SingleWriter}\n",
		"web.yaml": strings.Replace(web("web:1")["web.yaml"], "spec: {", "spec: {replicas: 2, mounts: [{volume: db, path: /data}], ", 1),
	}
	w.followWithPrune(services("a"))
	if message := applies(w.takes(files)).Message; !strings.Contains(message, "\nwarning: on arrival: ") {
		t.Errorf("the status has no warning about two writers: %s", message)
	}
	w.sync()
	s := w.await("the request is answered", isAnswered)
	if message := applies(s).Message; !strings.Contains(message, "\nwarning: on arrival: ") {
		t.Errorf("another sync of the same commit has dropped the warning: %s", message)
	}
}
