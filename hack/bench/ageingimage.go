package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/go-digest"
	spec "github.com/opencontainers/image-spec/specs-go/v1"
)

// baseImage is an image that all nodes have.
type baseImage struct {
	manifest spec.Manifest
	config   spec.Image
}

func blobPath(d digest.Digest) string {
	return filepath.Join(spec.ImageBlobsDir, "sha256", d.Encoded())
}

// readBaseImage reads the first image of an archive.
func readBaseImage(path string) (base baseImage) {
	files := map[string][]byte{}
	for t := tar.NewReader(bytes.NewReader(must(os.ReadFile(path)))); ; {
		header, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		check(err)
		files[header.Name] = must(io.ReadAll(t))
	}
	for data := files[spec.ImageIndexFile]; ; {
		var index spec.Index
		check(json.Unmarshal(data, &index))
		if len(index.Manifests) == 0 {
			check(json.Unmarshal(data, &base.manifest))
			check(json.Unmarshal(files[blobPath(base.manifest.Config.Digest)], &base.config))
			return base
		}
		data = files[blobPath(index.Manifests[0].Digest)]
	}
}

// version makes the archive of an image that adds a layer of 200 kB to the base. It has only that layer.
func (base baseImage) version(dir string, number int) archive {
	data := make([]byte, 200_000)
	randomBytes(rand.New(rand.NewPCG(uint64(number), 1)), data)
	var plain, packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	t := tar.NewWriter(io.MultiWriter(z, &plain))
	put(t, "app", data)
	check(t.Close(), z.Close())

	blobs := blobSet{}
	config, manifest := base.config, base.manifest
	config.RootFS.DiffIDs = append(slices.Clip(config.RootFS.DiffIDs), digest.FromBytes(plain.Bytes()))
	manifest.Layers = append(slices.Clip(manifest.Layers), blobs.keep(spec.MediaTypeImageLayerGzip, packed.Bytes()))
	a := archive{path: filepath.Join(dir, "app.tar"), name: fmt.Sprintf("warren.io/app:%d", number)}
	a.write(blobs, manifest, config)
	return a
}
