package embedded

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images"
)

// CollectOrphans has containerd remove the files of root file systems and images without a record. It removes a record first and its files later,
// and after a kill in between it would look for them only at the next removal of the same kind, which may never come. So something small of each
// kind is made and removed.
func (d *Daemon) CollectOrphans(ctx context.Context) error {
	const name = images.TaskPrefix + "nothing"
	roots := d.Client.SnapshotService(images.Snapshotter)
	_, err := roots.Prepare(ctx, name, "")
	if err == nil || errdefs.IsAlreadyExists(err) {
		err = roots.Remove(ctx, name)
	}
	files, data := d.Client.ContentStore(), []byte("warren: nothing\n")
	blob := ocispec.Descriptor{MediaType: "text/plain", Digest: digest.FromBytes(data), Size: int64(len(data))}
	written := content.WriteBlob(ctx, files, name, bytes.NewReader(data), blob)
	if written == nil {
		written = files.Delete(ctx, blob.Digest)
	}
	for _, err := range []error{err, written} {
		if err != nil && !errdefs.IsNotFound(err) { // containerd may have collected them itself, which is as good
			return fmt.Errorf("collect files without a record: %w", err)
		}
	}
	return nil
}

// removePartialIngests removes content that containerd had just begun to write when it was killed: it can neither resume a file whose name it had
// not noted yet nor remove it. containerd must not run.
func removePartialIngests(root string) error {
	begun, err := filepath.Glob(filepath.Join(root, "io.containerd.content.v1.content", "ingest", "*"))
	for _, dir := range begun {
		if name, e := os.ReadFile(filepath.Join(dir, "ref")); len(name) == 0 && (e == nil || os.IsNotExist(e)) {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}
