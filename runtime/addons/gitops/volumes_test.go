package gitops

import (
	"maps"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// webAndVolume returns the manifests of web, and of a volume whose data is deleted with it.
func webAndVolume(image string) map[string]string {
	files := map[string]string{"db.yaml": "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\nspec: {retain: Delete}\n"}
	maps.Copy(files, web(image))
	return files
}

var volumeKey = meta.Key{Kind: "Volume", Name: "db"}

// fillVolume does what an agent does when a task uses the volume.
func (w *world) fillVolume(name string) {
	w.t.Helper()
	w.until("the volume has data", func() bool {
		o, err := w.store.Get(w.t.Context(), meta.Key{Kind: "Volume", Name: name})
		if err != nil {
			return false
		}
		v := o.Clone().(*v1.Volume)
		v.Metadata.Finalizers, v.Status.Made = []string{"agent/volumes"}, true
		_, err = w.store.Commit(w.t.Context(), store.UpdateOp(v))
		return err == nil
	})
}

func (w *world) awaitKeptData() {
	w.t.Helper()
	w.until("the volume is deleted", func() bool {
		o, err := w.store.Get(w.t.Context(), volumeKey)
		if err != nil || o.Meta().Deleted.IsZero() {
			return false
		}
		if retain := o.(*v1.Volume).Spec.Retain; retain != v1.RetainKeep {
			w.t.Errorf("it is deleted with retain: %s", retain)
		}
		return true
	})
}

func TestPruneKeepsData(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.repo.Commit(webAndVolume("web:1"))
	w.write(func(s *v1.GitSource) { s.Spec.Prune = true })
	w.fillVolume("db")
	w.repo.Git(w.repo.Work, "rm", "-q", "db.yaml")
	w.repo.Commit(nil)
	w.sync()
	w.awaitKeptData()
}

func TestRollbackKeepsData(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.repo.Commit(web("web:1"))
	w.write(func(*v1.GitSource) {})
	w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return s.Status.Healthy == first })
	w.repo.Commit(webAndVolume("web:2"))
	w.sync()
	w.fillVolume("db")
	w.runs(false)
	w.write(func(s *v1.GitSource) { s.Spec.HealthTimeout = meta.Duration(time.Second) })
	w.awaitKeptData()
	w.await("it says so", func(s *v1.GitSource) bool {
		return strings.HasSuffix(applies(s).Message, "; it is rolled back to commit "+v1.ShortCommit(first))
	})
}

func TestMovedProjectKeepsItsDataUntilForced(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.followWithPrune(map[string]string{"shop/compose.yaml": "services: {db: {image: 'db:1', volumes: ['data:/data']}}\nvolumes: {data: }\n"})
	w.fillVolume("shop-data")
	w.repo.Git(w.repo.Work, "mv", "shop", "store")
	w.refuses(nil, "to start without the data: warrenctl gitops sync site --force")
	if !w.has("Service", "shop-db") || w.has("Volume", "store-data") {
		t.Fatal("a part of the commit was applied")
	}
	w.write(func(s *v1.GitSource) { s.Metadata.Annotate(v1.AnnotationSyncAt, "now"+v1.SyncForce) })
	w.until("the project has moved", func() bool { return w.has("Service", "store-db") })
	w.fillVolume("store-data")
	w.repo.Git(w.repo.Work, "mv", "store", "shop") // back to data that is there
	w.takes(nil)
}

func TestClaimOfAPersistentVolumeNeedsItsData(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.followWithPrune(web("web:1"))
	const claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: db}, spec: {volumeName: disk-7}}"
	w.refuses(map[string]string{"db.yaml": claim}, "volume db stands for the PersistentVolume disk-7")
}
