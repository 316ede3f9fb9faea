package registry

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	server "github.com/google/go-containerregistry/pkg/registry"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// habits are the ways in which registries differ.
type habits struct {
	// forgets is Quay: a manifest without a tag is unknown, and so are in time the blobs that only it had.
	forgets bool
	// deleteAction is what a token needs for a deletion. Without one, nobody may delete.
	deleteAction string
	isImmutable  bool
}

var (
	quay            = habits{forgets: true, deleteAction: "push"}
	harbor          = habits{deleteAction: "delete"}
	withoutDeletion = habits{}
)

// pipeline pushes builds to a registry with some habits.
type pipeline struct {
	*testing.T
	habits
	source *Source
	pusher *publisher
	notes  []string
	blobs  http.Handler

	mu        sync.Mutex
	manifests map[string][]byte // by digest
	tags      map[string]string
	collected map[string]bool // blobs
	blocked   string          // a manifest
	pulls     int             // of manifests
	onUpload  func()
}

func newPipeline(t *testing.T, h habits) *pipeline {
	t.Helper()
	p := &pipeline{T: t, habits: h, source: newSource(t, Config{}), blobs: server.New(server.Logger(log.New(io.Discard, "", 0))),
		manifests: map[string][]byte{}, tags: map[string]string{}, collected: map[string]bool{}}
	registry := httptest.NewServer(p)
	t.Cleanup(registry.Close)
	p.pusher = &publisher{repository: strings.TrimPrefix(registry.URL, "http://") + "/app", hosts: p.source.publishingHosts(false)}
	return p
}

func (p *pipeline) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	hook := p.onUpload
	if r.Method == http.MethodPost && hook != nil {
		p.onUpload = nil
		p.mu.Unlock()
		hook()
		p.mu.Lock()
	}
	defer p.mu.Unlock()
	token, hasToken := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	switch name := path.Base(r.URL.Path); {
	case name == "token":
		scopes := strings.Join(r.URL.Query()["scope"], ",")
		if p.forgets && strings.Contains(scopes, "delete") {
			w.WriteHeader(http.StatusBadRequest)
		}
		json.NewEncoder(w).Encode(map[string]string{"token": scopes})
	case !hasToken || r.Method == http.MethodDelete && !strings.Contains(token, p.deleteAction):
		w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="test"`)
		w.WriteHeader(http.StatusUnauthorized)
	case name == "list":
		json.NewEncoder(w).Encode(map[string][]string{"tags": slices.Sorted(maps.Keys(p.tags))})
	case strings.Contains(r.URL.Path, "/manifests/"):
		p.serveManifest(w, r, name)
	case p.collected[name]:
		w.WriteHeader(http.StatusNotFound)
	default:
		delete(p.collected, r.URL.Query().Get("digest"))
		p.blobs.ServeHTTP(w, r)
	}
}

func (p *pipeline) serveManifest(w http.ResponseWriter, r *http.Request, name string) {
	sum, isTag := p.tags[name]
	if !isTag {
		sum = name
	}
	switch {
	case r.Method == http.MethodPut:
		data, _ := io.ReadAll(r.Body)
		if p.isImmutable && isTag || slices.ContainsFunc(blobsOf(data), func(blob string) bool { return p.collected[blob] }) {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		sum = digest.FromBytes(data).String()
		p.manifests[sum], p.tags[name] = data, sum
		w.Header().Set("Docker-Content-Digest", sum)
		w.WriteHeader(http.StatusCreated)
	case p.manifests[sum] == nil || p.forgets && !p.isTagged(sum):
		w.WriteHeader(http.StatusNotFound)
	case sum == p.blocked:
		w.WriteHeader(http.StatusPreconditionFailed)
	case r.Method == http.MethodDelete && p.deleteAction == "":
		w.WriteHeader(http.StatusMethodNotAllowed)
	case r.Method == http.MethodDelete:
		maps.DeleteFunc(p.tags, func(_, target string) bool { return target == sum })
		if !p.forgets {
			delete(p.manifests, sum)
		}
		w.WriteHeader(http.StatusAccepted)
	default:
		if r.Method == http.MethodGet {
			p.pulls++
		}
		w.Header().Set("Docker-Content-Digest", sum)
		w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(p.manifests[sum]))
	}
}

func (p *pipeline) isTagged(sum string) bool {
	return slices.Contains(slices.Collect(maps.Values(p.tags)), sum)
}

func blobsOf(manifest []byte) (all []string) {
	var m ocispec.Manifest
	json.Unmarshal(manifest, &m)
	for _, d := range append(m.Layers, m.Config) {
		all = append(all, d.Digest.String())
	}
	return all
}

// collect removes the manifests without a tag, and the blobs that only they had.
func (p *pipeline) collect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for sum, data := range p.manifests {
		if !p.isTagged(sum) {
			delete(p.manifests, sum)
			for _, blob := range blobsOf(data) {
				p.collected[blob] = true
			}
		}
	}
	for _, data := range p.manifests {
		for _, blob := range blobsOf(data) {
			delete(p.collected, blob)
		}
	}
}

// ours counts the manifests that are not images.
func (p *pipeline) ours() (all, untagged int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for sum, data := range p.manifests {
		if slices.Contains(blobsOf(data), digest.FromBytes(emptyConfig).String()) {
			if all++; !p.isTagged(sum) {
				untagged++
			}
		}
	}
	return all, untagged
}

func (p *pipeline) put(tag, mediaType string, data []byte) ocispec.Descriptor {
	p.Helper()
	d := describe(mediaType, data)
	if err := p.pusher.push(p.Context(), tag, d, bytes.NewReader(data)); err != nil {
		p.Fatal(err)
	}
	return d
}

// buildLayer returns the smallest layer that gets deltas.
func buildLayer(build int) []byte {
	data := make([]byte, 17<<10)
	rand.NewChaCha8([32]byte{}).Read(data)
	return fmt.Append(data, build)
}

// pushLayer pushes an image as a reproducible build does, without a time.
func (p *pipeline) pushLayer(layer []byte, tags ...string) (image digest.Digest) {
	p.Helper()
	config := ocispec.Image{Platform: ocispec.Platform{OS: "linux", Architecture: "amd64"}}
	config.RootFS.DiffIDs = []digest.Digest{digest.FromBytes(layer)}
	manifest := toJSON(ocispec.Manifest{Versioned: specs.Versioned{SchemaVersion: 2},
		Config: p.put("any", ocispec.MediaTypeImageConfig, toJSON(config)),
		Layers: []ocispec.Descriptor{p.put("any", ocispec.MediaTypeImageLayer, layer)}})
	for _, tag := range tags {
		image = p.put(tag, ocispec.MediaTypeImageManifest, manifest).Digest
	}
	return image
}

func (p *pipeline) push(build int, tags ...string) digest.Digest {
	p.Helper()
	return p.pushLayer(buildLayer(build), tags...)
}

func (p *pipeline) publish(tag string) {
	p.Helper()
	err := p.source.PublishDeltas(p.Context(), Publication{Image: p.pusher.repository + ":" + tag, Versions: 5,
		OnSkipped: func(err error) { p.notes = append(p.notes, err.Error()) }, OnUpdate: func(DeltaCost) {}})
	if err != nil {
		p.Fatal(err)
	}
}

// build pushes a build, and publishes its deltas under the first tag.
func (p *pipeline) build(build int, tags ...string) digest.Digest {
	p.Helper()
	image := p.push(build, tags...)
	p.publish(tags[0])
	return image
}

// covers checks that a node of any release finds a delta to an image from each of some builds, and from few others.
func (p *pipeline) covers(image digest.Digest, builds ...int) {
	p.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	var index ocispec.Manifest
	json.Unmarshal(p.manifests[p.tags[deltaTag(image)]], &index)
	deltas := deltasIn(index)
	for _, build := range builds {
		if !slices.ContainsFunc(deltas, func(d publishedDelta) bool { return d.base == digest.FromBytes(buildLayer(build)) }) {
			p.Errorf("none of the %d deltas is from build %d; notes: %q", len(deltas), build, p.notes)
		}
	}
	if len(deltas) > 10 {
		p.Errorf("there are %d deltas", len(deltas))
	}
}

func commitTag(build int) string { return "sha-" + digest.FromString(fmt.Sprint(build)).Encoded()[:7] }

func TestSeriesOfTags(t *testing.T) {
	for series, tags := range map[string][]string{
		"v#.#.#": {"v1.2.3", "v10.0.12"}, "*": {"abc1234", "1234567", strings.Repeat("f0", 20)}, "#": {"7", "20270105"},
		"main-*": {"main-0badc0d"}, "#.#-#-g*": {"1.2-14-gabcdef0"}, "prod": {"prod"}, "build-#": {"build-991"},
	} {
		for _, tag := range tags {
			if got := seriesOf(tag); got != series {
				t.Errorf("%s is in the series %s, want %s", tag, got, series)
			}
		}
	}
}

func TestShopIsSeveralBuildsBehind(t *testing.T) {
	if testing.Short() {
		t.Skip("it makes many deltas")
	}
	for name, tag := range map[string]func(int) string{
		"moving": func(int) string { return "shops" }, "moving number": func(int) string { return "1.3" },
		"commit": commitTag, "number": func(build int) string { return fmt.Sprint("build-", build+5) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPipeline(t, quay)
			var image digest.Digest
			for build := 1; build <= 7; build++ {
				image = p.build(build, tag(build))
				p.collect()
			}
			if p.covers(image, 2, 3, 4, 5, 6); len(p.notes) > 0 {
				t.Error(p.notes)
			}
		})
	}
}

// The command runs only after each build, and learns of the promotions by itself.
func TestPromotedBuildsAndReleasesAreCovered(t *testing.T) {
	if testing.Short() {
		t.Skip("it makes hundreds of deltas")
	}
	p := newPipeline(t, quay)
	var image digest.Digest
	for build := 1; build <= 32; build++ {
		pulls := p.pulls
		image = p.build(build, commitTag(build), "latest")
		if build > 3 && p.pulls-pulls > 6 {
			t.Errorf("the run for build %d has pulled %d manifests", build, p.pulls-pulls)
		}
		switch build {
		case 2, 9:
			p.push(build-1, "prod")
		case 3, 6, 11:
			p.push(build, fmt.Sprint("v1.", build, ".0"))
		}
		p.collect()
	}
	p.covers(image, 1, 8, 3, 6, 11, 27, 28, 29, 30, 31)
	p.covers(p.push(8, "prod"), 1) // its index outlasts those of later builds
	if all, _ := p.ours(); all != maxRemembered+1 || len(p.notes) > 0 {
		t.Errorf("%d manifests are ours; notes: %q", all, p.notes)
	}
}

func TestBranchesDoNotCrowdReleasesOut(t *testing.T) {
	if testing.Short() {
		t.Skip("it makes hundreds of deltas")
	}
	p := newPipeline(t, harbor)
	for build := 1; build <= 3; build++ {
		p.build(build, "prod")
	}
	for build := 4; build <= 24; build++ {
		p.build(build, "topic-"+string(rune('a'+build)))
	}
	p.covers(p.build(25, "prod"), 1, 2, 3)
}

func TestNoManifestIsLeftUntagged(t *testing.T) {
	if testing.Short() {
		t.Skip("it makes many deltas")
	}
	for name, h := range map[string]habits{"with deletion": harbor, "without": withoutDeletion, "immutable": {isImmutable: true}} {
		t.Run(name, func(t *testing.T) {
			p := newPipeline(t, h)
			for build := 1; build <= 4; build++ {
				p.build(build, commitTag(build))
				p.publish(commitTag(build)) // a job is repeated
			}
			p.covers(p.build(5, commitTag(5)), 1, 2, 3, 4)
			if all, untagged := p.ours(); all != 5+1 || untagged > 0 || len(p.notes) > 0 {
				t.Errorf("%d manifests are ours, and %d have no tag; notes: %q", all, untagged, p.notes)
			}
		})
	}
}

func TestSecondRunReplacesTheIndex(t *testing.T) {
	for h, want := range map[habits]int{harbor: 0, withoutDeletion: 1} {
		p := newPipeline(t, h)
		p.build(1, commitTag(1))
		p.build(2, commitTag(2))
		p.covers(p.build(2, "shops"), 1)
		if _, untagged := p.ours(); untagged != want || strings.Count(fmt.Sprint(p.notes), "cannot delete") != want {
			t.Errorf("%+v: %d manifests have no tag; notes: %q", h, untagged, p.notes)
		}
	}
}

func TestLostLayersAreReported(t *testing.T) {
	p := newPipeline(t, habits{forgets: true})
	p.build(1, "prod")
	second := p.build(2, "prod")
	p.push(3, "prod")
	p.collect()
	p.covers(p.build(3, "prod"), 1)
	if want := "no deltas from prod@" + second.String(); !strings.Contains(fmt.Sprint(p.notes), want) {
		t.Errorf("the notes are %q", p.notes)
	}
}

func TestOverlappingRunsAreBothRemembered(t *testing.T) {
	p := newPipeline(t, harbor)
	for build := 1; build <= 2; build++ {
		p.build(build, commitTag(build))
	}
	p.push(3, commitTag(3))
	p.onUpload = func() { p.build(4, commitTag(4)) }
	p.publish(commitTag(3))
	p.covers(p.build(5, commitTag(5)), 1, 2, 3, 4)
}

func TestMalformedHistoryDeletesNoImage(t *testing.T) {
	p := newPipeline(t, harbor)
	image := p.push(1, "1")
	decoy := digest.FromString("decoy")
	p.push(1, deltaTag(decoy), basesTag)
	past := history{Indexes: []digest.Digest{"nonsense", decoy}, Versions: []version{
		{Tag: "0", Digest: "nonsense"}, {Tag: "0", Digest: decoy, Variants: []variant{{Platform: "linux/amd64"}}}}}
	manifest, err := p.pusher.newIndex(t.Context(), past)
	if err != nil {
		t.Fatal(err)
	}
	p.put(lastDeltaTag, manifest.MediaType, toJSON(manifest))
	if p.covers(p.build(2, "2"), 1); p.tags["1"] != image.String() {
		t.Error("the image is gone")
	}
}

func TestPoorDeltaIsExplainedOnce(t *testing.T) {
	p := newPipeline(t, harbor)
	for build := range byte(3) {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		for i, name := range []string{"app/model", "app/web.jar"} {
			data := make([]byte, 200<<10>>i)
			rand.NewChaCha8([32]byte{byte(i) * (build + 1)}).Read(data)
			copy(data, "PK\x03\x04")
			w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))})
			w.Write(data)
		}
		w.Close()
		p.pushLayer(archive.Bytes(), fmt.Sprint(build))
	}
	p.publish("2")
	want := `nodes still download 33% of layer 1 for linux/amd64: "/app/web.jar" costs the most; it is a zip or jar file`
	if len(p.notes) != 1 || !strings.HasPrefix(p.notes[0], want) {
		t.Errorf("the notes are %q", p.notes)
	}
}

func TestLargeLayersLimitTheOtherSeries(t *testing.T) {
	defer func(limit int64) { maxExtraDownload = limit }(maxExtraDownload)
	maxExtraDownload = 1
	p := newPipeline(t, harbor)
	for build, tag := range []string{"v1", "v2", "build-2", "build-3"} {
		p.push(build, tag)
	}
	if p.covers(p.build(4, "build-4"), 3, 2, 1); len(p.notes) != 1 || !strings.HasSuffix(p.notes[0], "with --from v1") {
		t.Errorf("the notes are %q", p.notes)
	}
}

func TestBranchesDoNotDeleteTheDeltasOfAnotherTag(t *testing.T) {
	if testing.Short() {
		t.Skip("it makes many deltas")
	}
	p := newPipeline(t, harbor)
	p.build(1, "shops")
	image := p.build(2, "shops")
	for build := range maxSeries + 1 {
		p.build(3+build, "topic-"+string(rune('g'+build)))
	}
	p.covers(image, 1)
}

// Harbor can refuse the manifests of vulnerable images.
func TestUnreadableTagIsSkipped(t *testing.T) {
	p := newPipeline(t, harbor)
	p.blocked = p.push(1, "v0.1").String()
	p.push(2, "build-2")
	if p.covers(p.build(3, "build-3"), 2); len(p.notes) != 1 || !strings.HasPrefix(p.notes[0], "no deltas from v0.1: ") {
		t.Errorf("the notes are %q", p.notes)
	}
}

func TestPublisherStoresOneEarlierVersionAtATime(t *testing.T) {
	p, dir := newPipeline(t, harbor), t.TempDir()
	t.Setenv("TMPDIR", dir)
	for build := 1; build <= 5; build++ {
		p.push(build, fmt.Sprint(build))
	}
	var copies []int // of a layer, after each version
	count := func(DeltaCost) {
		n := 0
		filepath.Walk(dir, func(_ string, file fs.FileInfo, err error) error {
			if err == nil && file.Size() >= int64(len(buildLayer(0))) {
				n++
			}
			return err
		})
		copies = append(copies, n)
	}
	err := p.source.PublishDeltas(t.Context(), Publication{Image: p.pusher.repository + ":5", Versions: 5, OnUpdate: count})
	if err != nil || len(copies) != 4 || slices.Max(copies) != copies[0] {
		t.Errorf("%v; files: %v", err, copies)
	}
}
