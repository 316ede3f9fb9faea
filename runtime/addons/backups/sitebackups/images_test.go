package sitebackups

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestLayersBeginWithABlock(t *testing.T) {
	var plain, aligned bytes.Buffer
	var layers [][]byte
	random, out := rand.New(rand.NewPCG(1, 2)), tar.NewWriter(&plain)
	for i := range byte(200) {
		layers = append(layers, targettest.Noise(i, random.IntN(4*blocks.Size)))
		must(t, out.WriteHeader(&tar.Header{Name: fmt.Sprintf("blobs/sha256/%064d", i), Size: int64(len(layers[i]))}))
		_, err := out.Write(layers[i])
		must(t, err)
	}
	must(t, out.Close())
	must(t, align(&aligned, bytes.NewReader(plain.Bytes())))
	size, in := aligned.Len(), tar.NewReader(&aligned)
	for i, want := range layers {
		_, err := in.Next()
		must(t, err)
		if at := size - aligned.Len(); len(want) > blocks.Size && at%blocks.Size != 0 {
			t.Errorf("layer %d begins at %d", i, at)
		}
		if got, err := io.ReadAll(in); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("layer %d has changed: %v", i, err)
		}
	}
	failure := errors.New("a layer is damaged")
	if err := align(io.Discard, io.MultiReader(&plain, iotest.ErrReader(failure))); !errors.Is(err, failure) {
		t.Errorf("error after the end of the archive = %v, want %v", err, failure)
	}
}

type withImageWeb struct{ Machine }

func (withImageWeb) ListImages(context.Context) ([]host.Image, error) {
	return []host.Image{{Name: "web", Digest: "sha256:a"}}, nil
}

func TestMissingImage(t *testing.T) {
	n, cluster := newNode(t, "m"), memstore.New()
	n.Store = func() (store.Store, error) { return cluster, nil }
	n.Machine = func() (Machine, error) { return withImageWeb{}, nil }
	for _, name := range []string{"web", "lost"} {
		image := meta.New[v1.ImageCopy](name)
		image.Spec = v1.ImageCopySpec{Name: name, Digest: "sha256:a", Imported: true}
		_, err := cluster.Commit(t.Context(), store.CreateOp(image))
		must(t, err)
	}
	c, err := n.images(t.Context(), repository.Inventory{})
	if err != nil || c.source == nil || c.incomplete == nil || len(c.meta.Images) != 1 {
		t.Errorf("content = %+v, %v; want web, and a complaint", c, err)
	}
	var last repository.Backup
	last.Meta, err = json.Marshal(restore.SiteMeta{Images: []v1.ImageCopySpec{{Name: "lost"}}})
	must(t, err)
	if _, err := n.images(t.Context(), repository.Inventory{Foreign: []repository.Backup{last}}); err == nil {
		t.Error("a backup without the image supersedes its last copy")
	}
}

type withEarlierBuild struct{ Machine }

func (withEarlierBuild) ListImages(context.Context) ([]host.Image, error) {
	return []host.Image{{Name: "web", Digest: "sha256:a"}, {Name: "other", Digest: "sha256:old"}}, nil
}

func TestImageThatRunsIsBackedUp(t *testing.T) {
	n, cluster := newNode(t, "m"), memstore.New()
	n.Store = func() (store.Store, error) { return cluster, nil }
	n.Machine = func() (Machine, error) { return withEarlierBuild{}, nil }
	image, svc := meta.New[v1.ImageCopy]("web"), meta.New[v1.Service]("web")
	image.Spec = v1.ImageCopySpec{Name: "web", Digest: "sha256:a", Imported: true}
	svc.Spec.Image = "web@sha256:old"
	_, err := cluster.Commit(t.Context(), store.CreateOp(image), store.CreateOp(svc))
	must(t, err)
	c, err := n.images(t.Context(), repository.Inventory{})
	if err != nil || c.incomplete != nil || len(c.meta.Images) != 2 {
		t.Fatalf("content = %+v, %v; want both builds", c, err)
	}
	n.Machine = func() (Machine, error) { return withImageWeb{}, nil }
	if c, err := n.images(t.Context(), repository.Inventory{}); err != nil || c.incomplete == nil {
		t.Errorf("content = %+v, %v; want a complaint about the build that runs", c, err)
	}
}

type withoutImages struct{ Machine }

func (withoutImages) ListImages(context.Context) ([]host.Image, error) { return nil, nil }

func TestBackupWaitsForRecoveredImages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, cluster := newNode(t, "m"), memstore.New()
		n.Recovered = make(chan struct{})
		n.Store = func() (store.Store, error) { return cluster, nil }
		n.Machine = func() (Machine, error) { return withoutImages{}, nil }
		image := meta.New[v1.ImageCopy]("web")
		image.Spec = v1.ImageCopySpec{Name: "web", Digest: "sha256:a", Imported: true}
		_, err := cluster.Commit(t.Context(), store.CreateOp(image))
		must(t, err)
		go func() {
			synctest.Wait()
			n.Machine = func() (Machine, error) { return withImageWeb{}, nil }
			close(n.Recovered)
		}()
		if c, err := n.images(t.Context(), repository.Inventory{}); err != nil || c.incomplete != nil || c.source == nil {
			t.Errorf("content = %+v, %v; want a complete backup", c, err)
		}
	})
}
