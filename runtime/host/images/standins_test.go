package images

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/host/images/standin"
)

// seeded is a node that has pulled an image whose base it had in another compression. The seed is gone.
type seeded struct {
	*node
	origin        *origin
	standIn, base testLayer
	name          string
}

func newSeeded(t *testing.T, how compression.Compression) seeded {
	t.Helper()
	o := newOrigin(t)
	s := seeded{node: o.newNode(), origin: o, standIn: o.layer("base", how), base: o.layer("base", compression.Gzip)}
	seed := o.image(s.standIn)
	s.name = o.image(s.base, o.layer("app", compression.Gzip))
	s.pull(seed, s.name)
	s.check(s.RemoveImage(t.Context(), seed))
	s.collect()
	return s
}

func (s seeded) target() ocispec.Descriptor {
	found, err := s.named(s.ctx(), s.name)
	s.check(err)
	return found[0].Target
}

func (s seeded) export() *bytes.Buffer {
	var archive bytes.Buffer
	s.check(s.ExportImages(s.t.Context(), &archive, []string{s.name}, nil))
	return &archive
}

func TestPullSkipsLayerInOtherCompression(t *testing.T) {
	all := []compression.Compression{compression.Uncompressed, compression.Gzip, compression.Zstd}
	for _, had := range all {
		for _, wanted := range slices.DeleteFunc(slices.Clone(all), func(c compression.Compression) bool { return c == had }) {
			t.Run(fmt.Sprint(had, " for ", wanted), func(t *testing.T) {
				o := newOrigin(t)
				n, layer := o.newNode(), o.layer("base", wanted)
				unpacked, packed := o.image(layer, o.layer("app", wanted)), o.image(o.layer("below", wanted), layer)
				n.pull(o.image(o.layer("base", had)), unpacked, packed)
				if got := o.requests(layer.Descriptor); got > 0 || n.listed(unpacked).Status != "" || n.listed(packed).Status != "" {
					t.Errorf("%d requests for the layer; images: %+v", got, n.list())
				}
			})
		}
	}
}

func TestStandInLivesAsLongAsItsImage(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	if img := s.listed(s.name); img.Status != "" || img.Size < s.standIn.Size {
		t.Errorf("without its seed: %+v", img)
	}
	gain, err := s.gc.gainOf(s.ctx(), []candidate{{digest: s.target().Digest.String()}}, nil)
	if err != nil || gain.Bytes < s.standIn.Size {
		t.Errorf("its removal frees %+v, %v; the stand-in has %d bytes", gain, err, s.standIn.Size)
	}
	a := s.admission.newArrival(s.name, true)
	a.layers = s.layersOf(s.ctx(), s.target())
	if need := a.need(s.ctx()); need.Bytes != 0 {
		t.Errorf("it needs %+v more", need)
	}
	s.check(s.RemoveImage(t.Context(), s.name))
	s.collect()
	if s.hasBlob(s.standIn) {
		t.Error("the stand-in outlives the image")
	}
}

func TestStandInIsUnpackedAgain(t *testing.T) {
	s := newSeeded(t, compression.Zstd)
	for _, l := range slices.Backward(s.layersOf(s.ctx(), s.target())) {
		s.check(s.client.SnapshotService(Snapshotter).Remove(s.ctx(), l.chain))
	}
	if _, err := s.Find(s.ctx(), s.name, ""); err != nil || s.origin.requests(s.base.Descriptor) > 0 {
		t.Errorf("%v, after %d requests", err, s.origin.requests(s.base.Descriptor))
	}
}

func TestStandInIsCheckedAndRepaired(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	c := checker{s.catalog, s.cfg}
	if damaged, _, err := c.findDamaged(s.ctx(), time.Time{}); len(damaged) > 0 || err != nil {
		t.Fatal(damaged, err)
	}
	file := blobPath(s.dir, s.standIn.Digest)
	s.check(os.Remove(file))
	s.check(os.WriteFile(file, make([]byte, s.standIn.Size), 0o600))
	damaged, _, err := c.findDamaged(s.ctx(), time.Time{})
	if len(damaged) != 1 || err != nil {
		t.Fatal(damaged, err)
	}
	s.check(c.removeDamaged(s.ctx(), damaged[0]))
	if s.listed(s.name).Status == "" {
		t.Error("the image is complete without its stand-in")
	}
	s.Store.ctx = s.ctx()
	if complete, _ := s.repairAll(true); !complete || !s.hasBlob(s.base) {
		t.Errorf("after the repair: %+v", s.list())
	}
}

func TestPeersGetTheStandIn(t *testing.T) {
	for name, c := range map[string]struct{ isRemote, isOffline, wantsStandIn bool }{
		"at the site":                         {wantsStandIn: true},
		"not over a link, since it is larger": {isRemote: true},
		"over a link, without a registry":     {isRemote: true, isOffline: true, wantsStandIn: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSeeded(t, compression.Uncompressed)
			n := s.origin.newNode()
			n.peers = []registry.Peer{s.asPeer(s.name)}
			n.peers[0].Remote = c.isRemote
			if c.isOffline {
				clear(s.origin.blobs)
			}
			n.pull(s.name)
			n.collect()
			if n.hasBlob(s.standIn) != c.wantsStandIn || n.hasBlob(s.base) == c.wantsStandIn || n.listed(s.name).Status != "" {
				t.Errorf("stand-in: %t, layer: %t, %+v", n.hasBlob(s.standIn), n.hasBlob(s.base), n.list())
			}
		})
	}
}

func TestWrongStandInOfPeerIsIgnored(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	wrong := s.origin.layer("wrong", compression.Uncompressed)
	s.pull(s.origin.image(wrong))
	manifests, err := images.Children(s.ctx(), s.client.ContentStore(), s.target())
	s.check(err)
	key := "containerd.io/gc.ref.content.standin." + s.base.Digest.String()
	lie := content.Info{Digest: manifests[0].Digest, Labels: map[string]string{key: wrong.Digest.String()}}
	_, err = s.client.ContentStore().Update(s.ctx(), lie, "labels."+key)
	s.check(err)
	n := s.origin.newNode()
	n.peers = []registry.Peer{s.asPeer(s.name)}
	n.pull(s.name)
	wasFetched := n.hasBlob(wrong)
	if n.collect(); !wasFetched || n.hasBlob(wrong) || !n.hasBlob(s.base) {
		t.Errorf("the wrong blob was fetched: %t, and is kept: %t; the layer: %t", wasFetched, n.hasBlob(wrong), n.hasBlob(s.base))
	}
}

func TestOnlyExactCopyReplacesStandIn(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	fetch := func(from *node, exact bool) {
		t.Helper()
		s.peers = []registry.Peer{from.asPeer(s.name)}
		_, err := s.PullImage(t.Context(), host.PullRequest{Image: s.name, AllPlatforms: true, Exact: exact}, func(host.Pull) error { return nil })
		s.check(err)
		s.collect()
	}
	alike, whole := s.origin.newNode(), s.origin.newNode()
	alike.pull(s.origin.image(s.standIn), s.name)
	whole.pull(s.name)
	fetch(whole, false)
	fetch(alike, true)
	if s.hasBlob(s.base) || s.listed(s.name).Status != "" {
		t.Errorf("the layer is here: %t, %+v", s.hasBlob(s.base), s.list())
	}
	fetch(whole, true)
	if !s.hasBlob(s.base) || s.hasBlob(s.standIn) {
		t.Errorf("the layer: %t, its stand-in: %t", s.hasBlob(s.base), s.hasBlob(s.standIn))
	}
}

func TestRegistryExplainsStandIn(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	for sum, isExplained := range map[string]bool{s.base.Digest.String(): true, descriptor("", "other").Digest.String(): false} {
		_, err := s.pushes.OpenBlob(t.Context(), sum)
		if !errors.Is(err, host.ErrNotFound) || strings.Contains(err.Error(), "another compression") != isExplained {
			t.Errorf("%s: %v", sum, err)
		}
	}
}

func TestReceiptNamesOnlyBlobsThatAreHere(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	all, err := s.ImageContents(t.Context(), []string{s.name})
	if err != nil || len(all) != 1 || len(all[0].Layers) != 2 {
		t.Fatal(all, err)
	}
	if missing, err := s.MissingContent(t.Context(), all[0].Layers); len(missing) > 0 || err != nil {
		t.Error(missing, err)
	}
}

func TestExportWithStandInImportsOffline(t *testing.T) {
	guarded := host.WithImageGuard(t.Context(), func(string, []string) error { return nil })
	for name, c := range map[string]struct {
		how         compression.Compression
		ctx         context.Context
		keepsDigest bool
	}{
		"tar":          {compression.Uncompressed, t.Context(), true},
		"zstd":         {compression.Zstd, t.Context(), true},
		"in a project": {compression.Zstd, guarded, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSeeded(t, c.how)
			n := newOrigin(t).newNode()
			_, err := n.ImportImage(c.ctx, s.export(), host.ImportOptions{})
			n.check(err)
			n.collect()
			if img := n.listed(s.name); img.Status != "" || (img.Digest == s.target().Digest.String()) != c.keepsDigest {
				t.Errorf("%+v", img)
			}
		})
	}
}

func TestBundleNeedsNoStandIn(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	for name, restores := range map[string]bool{"app:1": false, "": true} {
		set, err := ociarchive.NewImageSet(t.TempDir())
		s.check(err)
		_, err = set.Add(t.Context(), s.export(), name)
		s.check(err)
		blobs, err := set.Blobs(t.Context())
		if err != nil || slices.ContainsFunc(blobs, func(b ociarchive.Blob) bool { return !b.Present }) {
			t.Errorf("%q: %+v, %v", name, blobs, err)
		}
		if index, err := set.Index(); err != nil || strings.Contains(string(index), standin.AnnotationRestore) != restores {
			t.Errorf("%q: %s, %v", name, index, err)
		}
	}
}

func TestArchiveCannotRestoreOtherImage(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	ctx, cs := s.ctx(), s.client.ContentStore()
	rewritten, err := standin.Of(ctx, cs, s.target()).Rewrite(ctx, cs, s.target())
	s.check(err)
	variants, err := images.Children(ctx, cs, rewritten)
	s.check(err)
	genuine, err := content.ReadBlob(ctx, cs, variants[0])
	s.check(err)
	parts, err := images.Children(ctx, cs, variants[0])
	s.check(err)
	for _, part := range parts[:2] { // the configuration, and the stand-in
		forged := strings.Replace(string(genuine), part.Digest.String(), parts[2].Digest.String(), 1)
		d := descriptor(ocispec.MediaTypeImageManifest, forged)
		d.Annotations = variants[0].Annotations
		s.check(content.WriteBlob(ctx, cs, "forged", strings.NewReader(forged), d))
		if _, err := standin.Restore(ctx, cs, d); err == nil {
			t.Errorf("an image with another %s is restored", part.MediaType)
		}
	}
}

func TestClaimedDiffIDMisleadsNoOtherImage(t *testing.T) {
	o := newOrigin(t)
	good, evil := o.layer("good", compression.Gzip), o.layer("evil", compression.Uncompressed)
	t.Run("a blob that claims the content of another", func(t *testing.T) {
		n, zstd := o.newNode(), o.layer("evil", compression.Zstd)
		liar := o.image(testLayer{zstd.Descriptor, good.diffID})
		_, err := n.pulls.pull(n.ctx(), liar, "", source{release: true}, func(*Image) {}) // stored and not unpacked, as after a push
		n.check(err)
		if blob, err := n.FindLayer(t.Context(), good.diffID); !errdefs.IsNotFound(err) {
			t.Errorf("found %+v, %v", blob, err)
		}
		if n.pull(o.image(good)); !n.hasBlob(good) {
			t.Error("the honest image has not fetched its layer")
		}
	})
	t.Run("content that claims the blob of another", func(t *testing.T) {
		n := o.newNode()
		n.pull(o.image(evil), o.image(testLayer{good.Descriptor, evil.diffID}), o.image(good))
		if blob, err := n.FindLayer(t.Context(), good.diffID); blob.Digest != good.Digest {
			t.Errorf("found %+v, %v", blob, err)
		}
	})
	t.Run("while that blob arrives", func(t *testing.T) {
		n := o.newNode()
		n.pull(o.image(evil))
		below := o.layer("below", compression.Gzip)
		n.pull(o.image(below))
		n.onApply = func() {
			blob := bytes.NewReader(o.blobs[good.Digest.String()])
			if err := content.WriteBlob(n.ctx(), n.db.ContentStore(), "honest", blob, good.Descriptor); err != nil {
				t.Error(err)
			}
		}
		n.pull(o.image(below, testLayer{good.Descriptor, evil.diffID}))
		if got, err := images.GetDiffID(n.ctx(), n.db.ContentStore(), good.Descriptor); got != good.diffID {
			t.Errorf("the blob counts as %s, %v", got, err)
		}
	})
}

func TestFindLayerThatWasNeverUnpacked(t *testing.T) {
	o := newOrigin(t)
	n, layer := o.newNode(), o.layer("base", compression.Zstd)
	_, err := n.pulls.pull(n.ctx(), o.image(layer), "", source{release: true}, func(*Image) {})
	n.check(err)
	if blob, err := n.FindLayer(t.Context(), layer.diffID); blob.Digest != layer.Digest || blob.MediaType != layer.MediaType {
		t.Errorf("found %+v, %v", blob, err)
	}
}

func TestFetcherCanPutStandIn(t *testing.T) {
	o := newOrigin(t)
	n, layer := o.newNode(), o.layer("base", compression.Gzip)
	name := o.image(layer)
	_, err := n.pulls.pull(n.ctx(), name, "", source{release: true}, func(*Image) {})
	n.check(err)
	n.check(n.client.ContentStore().Delete(n.ctx(), layer.Digest))
	found, err := n.named(n.ctx(), name)
	n.check(err)
	for _, word := range []string{"evil", "base"} {
		isRight := word == "base"
		ctx, s := n.pulls.newSubstitution(n.ctx(), nil, nil)
		n.check(s.set.Add(ctx, n.client.ImageService(), found[0].Target))
		err := s.fetchLayer(ctx, images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
			return nil, errors.Join(errdefs.ErrAborted, standin.From(ctx).Put(ctx, d.Digest, strings.NewReader(strings.Repeat(word, 1000)), 4000))
		}), layer.Descriptor)
		if (err == nil) != isRight || (n.listed(name).Status == "") != isRight {
			t.Errorf("%s: %v, %+v", word, err, n.list())
		}
	}
}

// onRequest lets a test see and change the answers of a peer.
type onRequest struct {
	http.RoundTripper
	do func(*http.Request, *http.Response)
}

// RoundTrip implements http.RoundTripper.
func (o onRequest) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := o.RoundTripper.RoundTrip(r)
	o.do(r, answer)
	return answer, err
}

func TestBrokenExactCopyIsNotDone(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	whole := s.origin.newNode()
	whole.pull(s.name)
	peer, isCut := whole.asPeer(s.name), true
	peer.Client.Transport = onRequest{peer.Client.Transport, func(r *http.Request, answer *http.Response) {
		if isCut && strings.HasSuffix(r.URL.Path, s.base.Digest.String()) {
			sent := int64(10)
			if r.Header.Get("Range") != "" {
				sent = 0
			}
			answer.Body = io.NopCloser(io.MultiReader(io.LimitReader(answer.Body, sent), iotest.ErrReader(syscall.ECONNRESET)))
		}
	}}
	s.peers = []registry.Peer{peer}
	for _, isCut = range []bool{true, false} {
		_, err := s.PullImage(t.Context(), host.PullRequest{Image: s.name, AllPlatforms: true, Exact: true}, func(host.Pull) error { return nil })
		if (err != nil) != isCut || s.hasBlob(s.base) == isCut {
			t.Errorf("cut: %t; the layer is here: %t; %v", isCut, s.hasBlob(s.base), err)
		}
	}
}

// A node may be killed during any request, so each one looks at the name.
func TestCopyWhileNeededNeverHasALastingName(t *testing.T) {
	o := newOrigin(t)
	name, from := o.image(o.layer("app", compression.Gzip)), o.newNode()
	from.pull(name)
	renamed := o.newNode()
	renamed.pull(name)
	_, err := renamed.TagImage(t.Context(), name, "other:1")
	renamed.check(errors.Join(err, renamed.RemoveImage(t.Context(), name)))
	for how, n := range map[string]*node{"fetched": o.newNode(), "renamed": renamed} {
		check := func(*http.Request, *http.Response) {
			if img, err := n.client.ImageService().Get(n.ctx(), name); err == nil && img.Labels[labelRetained] == "" {
				t.Errorf("%s: the name has the labels %v", how, img.Labels)
			}
		}
		peer := from.asPeer(name)
		peer.Client.Transport = onRequest{peer.Client.Transport, check}
		n.peers = []registry.Peer{peer}
		_, err := n.PullImage(t.Context(), host.PullRequest{Image: name, AllPlatforms: true, WhileNeeded: true}, func(host.Pull) error { return nil })
		n.check(err)
		check(nil, nil)
	}
}

func TestCopyWhileNeededGetsOtherPlatformsLater(t *testing.T) {
	o := newOrigin(t)
	foreign := o.layer("foreign", compression.Gzip)
	name := o.index(o.variant(platforms.DefaultSpec(), o.layer("app", compression.Gzip)),
		o.variant(ocispec.Platform{OS: "linux", Architecture: "s390x"}, foreign))
	n := o.newNode()
	n.pull(name)
	n.peers = []registry.Peer{{ImagePeer: host.ImagePeer{Address: "peer", Rank: host.PeerOrdinary}, Client: &http.Client{Transport: o}}}
	_, err := n.PullImage(t.Context(), host.PullRequest{Image: name, AllPlatforms: true, WhileNeeded: true}, func(host.Pull) error { return nil })
	if err != nil || !n.hasBlob(foreign) {
		t.Errorf("the other platform is here: %t; %v", n.hasBlob(foreign), err)
	}
}

func TestDeltaComesBeforeTheStandInOfAnotherSite(t *testing.T) {
	for name, isInterrupted := range map[string]bool{"applied": false, "interrupted": true} {
		t.Run(name, func(t *testing.T) {
			s := newSeeded(t, compression.Uncompressed)
			n := s.origin.newNode()
			_, err := n.pulls.pull(n.ctx(), s.name, "", source{release: true}, func(*Image) {})
			n.check(err)
			n.check(n.client.ContentStore().Delete(n.ctx(), s.base.Digest))
			n.peers = []registry.Peer{s.asPeer(s.name)}
			n.peers[0].Remote = true
			resolver := n.cfg.Registry.Resolver()
			_, target, err := resolver.Resolve(n.ctx(), s.name)
			n.check(err)
			ctx, pull := n.pulls.newSubstitution(n.ctx(), resolver, nil)
			n.check(pull.set.Add(ctx, n.client.ImageService(), target))
			err = pull.fetchLayer(ctx, images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
				if d.Digest != s.base.Digest {
					t.Error("the stand-in crosses the link")
				}
				if isInterrupted {
					return nil, deltas.ErrInterrupted
				}
				archive := bytes.NewReader(s.origin.blobs[s.standIn.Digest.String()])
				return nil, errors.Join(errdefs.ErrAborted, pull.set.Put(ctx, d.Digest, archive, archive.Size()))
			}), s.base.Descriptor)
			if (err != nil) != isInterrupted {
				t.Error(err)
			}
		})
	}
}

// A manager passes the images of a bundle on without the layers that the site has.
func TestImportWithoutLayerTakesItsStandIn(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	manager, next := s.origin.newNode(), s.origin.image(s.base, s.origin.layer("next", compression.Gzip))
	manager.pull(next)
	var archive bytes.Buffer
	s.check(manager.ExportImages(t.Context(), &archive, []string{next}, []string{s.base.Digest.String()}))
	_, err := s.ImportImage(t.Context(), &archive, host.ImportOptions{})
	s.check(err)
	s.check(s.RemoveImage(t.Context(), s.name))
	if s.collect(); s.listed(next).Status != "" {
		t.Errorf("%+v", s.listed(next))
	}
}

func TestBundleKeepsTheDigestThatAManifestNames(t *testing.T) {
	s := newSeeded(t, compression.Uncompressed)
	set, err := ociarchive.NewImageSet(t.TempDir())
	s.check(err)
	names, err := set.Add(t.Context(), s.export(), "app:1")
	s.check(err)
	original := s.target().Digest.String()
	set.KeepDigest("app:1@" + original)
	index, err := set.Index()
	s.check(err)
	if !set.Has("app:1@"+original) || set.Digest(names[0]) != original || !strings.Contains(string(index), standin.AnnotationRestore) {
		t.Errorf("%s", index)
	}
}
