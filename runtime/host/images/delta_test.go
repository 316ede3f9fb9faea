package images

import (
	"bytes"
	"compress/gzip"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
)

// packedVersion adds a version of a layer in gzip, and returns its archive, too.
func (o *origin) packedVersion(number byte, level int) (testLayer, deltas.Blob) {
	archive := make([]byte, 200<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(archive)
	_, _ = rand.NewChaCha8([32]byte{number}).Read(archive[100<<10:][:4<<10])
	var blob bytes.Buffer
	w, _ := gzip.NewWriterLevel(&blob, level)
	_, _ = w.Write(archive)
	_ = w.Close()
	diffID := digest.FromBytes(archive)
	return testLayer{o.add(ocispec.MediaTypeImageLayerGzip, blob.Bytes()), diffID},
		deltas.Blob{Digest: diffID, Size: int64(len(archive)), Data: bytes.NewReader(archive)}
}

func TestDeltaBetweenArchives(t *testing.T) {
	for name, isDamaged := range map[string]bool{"intact": false, "damaged": true} {
		t.Run(name, func(t *testing.T) {
			o := newOrigin(t)
			n := o.newNode()
			first, base := o.packedVersion(1, gzip.HuffmanOnly)
			second, archive := o.packedVersion(2, gzip.BestSpeed)
			n.pull(o.image(first))
			var events []host.Event
			n.cfg.Registry.OnEvent = func(e host.Event) { events = append(events, e) }

			encoder, err := deltas.NewEncoder(t.TempDir())
			n.check(err)
			defer encoder.Close()
			result, err := encoder.EncodeArchive(t.Context(), archive, []deltas.Blob{base})
			n.check(err)
			data, err := os.ReadFile(result.File)
			n.check(err)
			if isDamaged {
				data[len(data)/2]++
			}
			delta := o.add(deltas.MediaType, data)
			delta.Annotations = map[string]string{"io.warren.delta.layer": second.diffID.String(), "io.warren.delta.base": first.diffID.String()}
			index := o.addJSON(ocispec.MediaTypeImageManifest, ocispec.Manifest{Layers: []ocispec.Descriptor{delta}})
			image := o.image(second)
			tag := strings.NewReplacer("site.example/app@", "", ":", "-").Replace(image) + ".delta"
			o.mu.Lock()
			o.blobs[tag], o.types[tag] = o.blobs[index.Digest.String()], index.MediaType
			o.mu.Unlock()

			n.pull(image)
			if status := n.listed(image).Status; status != "" || n.hasBlob(second) != isDamaged || (o.requests(second.Descriptor) > 0) != isDamaged {
				t.Errorf("the image is %q after %d requests for its layer", status, o.requests(second.Descriptor))
			}
			isReported := len(events) == 1 && events[0].Reason == host.ReasonDeltaInvalid
			if isReported != isDamaged || len(events) > 1 {
				t.Errorf("the events are %+v", events)
			}
		})
	}
}
