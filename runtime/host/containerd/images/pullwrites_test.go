package images

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/containerd/v2/plugins/snapshots/native"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestPullProtectsTheLayersThatItSkips(t *testing.T) {
	p := newPushed(t)
	files, err := native.NewSnapshotter(t.TempDir())
	p.check(err)
	defer func() { p.check(files.Close()) }()
	blobs, err := local.NewStore(p.dir)
	p.check(err)
	p.db = metadata.NewDB(p.db, blobs, map[string]snapshots.Snapshotter{Snapshotter: files})
	cs, layers := LabelOnArrival(p.db.ContentStore()), SkipHeldLayers(p.db.Snapshotter(Snapshotter))
	p.client, err = client.New("", client.WithServices(client.WithContentStore(cs),
		client.WithSnapshotters(p.db.Snapshotters()), client.WithLeasesService(p.client.LeasesService())))
	p.check(err)

	diffs := []digest.Digest{digest.FromString("a"), digest.FromString("b"), digest.FromString("new")}
	data, err := json.Marshal(ocispec.Image{RootFS: ocispec.RootFS{DiffIDs: diffs}})
	p.check(err)
	base := identity.ChainIDs(diffs)[:2]
	ctx, parent := p.scoped(t.Context()), ""
	for _, id := range base {
		_, err := layers.Prepare(ctx, "unpacking", parent)
		p.check(err)
		parent = id.String()
		p.check(layers.Commit(ctx, parent, "unpacking"))
	}

	ctx, err = p.pulls.partials.hold(withPullNotes(ctx, "a.io/web:2"), "a.io/web:2")
	p.check(err)
	config := descriptor(ocispec.MediaTypeImageConfig, string(data))
	p.check(content.WriteBlob(ctx, cs, "config", bytes.NewReader(data), config))
	_, err = p.pulls.holdBase(images.Handlers()).Handle(ctx, config)
	p.check(err)
	p.collect()
	for i, id := range base {
		label := snapshots.WithLabels(map[string]string{snapshots.LabelSnapshotRef: id.String()})
		commits := p.commits(func() { _, err = layers.Prepare(ctx, "unpacking", "", label) })
		if commits != 0 || !errdefs.IsAlreadyExists(err) {
			t.Errorf("layer %d: %v after %d commits, want that it exists after 0", i, err, commits)
		}
		_, err = layers.Stat(ctx, id.String())
		p.check(err)
	}
}

func TestResumedManifestGetsItsLabels(t *testing.T) {
	p := newPushed(t)
	data := p.manifest("web", "layer")
	d := descriptor(ocispec.MediaTypeImageManifest, string(data))
	ctx, cs := withPullNotes(p.scoped(t.Context()), "a.io/web:1"), LabelOnArrival(p.client.ContentStore())
	w, err := cs.Writer(ctx, content.WithRef("manifest"), content.WithDescriptor(d))
	p.check(err)
	_, err = w.Write(data[:10])
	p.check(err)
	p.check(w.Close())
	p.check(content.WriteBlob(ctx, cs, "manifest", bytes.NewReader(data), d))
	_, err = images.SetChildrenLabels(cs, images.ChildrenHandler(cs))(ctx, d)
	p.check(err)
	info, err := cs.Info(ctx, d.Digest)
	p.check(err)
	if !refersToContent(info) {
		t.Errorf("labels = %v, want references to the parts", info.Labels)
	}
}
