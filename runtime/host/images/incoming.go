package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/remotes"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/registry"
)

// incoming is content that this node is still fetching. Other nodes get it at the same time: behind a slow link they would otherwise wait for the whole
// layer, and begin it anew if this node fails. They check the digest themselves.
type incoming struct {
	*os.File
	part ocispec.Descriptor
	pull *registry.Pull
}

// growthTimeout is how long a reader waits for more before its request ends, so that a node that hangs is told from a slow registry.
const growthTimeout = 20 * time.Second

var errNoGrowth = errors.New("no more data arrived")

// openIncoming opens content that is being fetched if there is more than the first bytes of it, or returns nil.
func (s reader) openIncoming(ctx context.Context, pull *registry.Pull, part ocispec.Descriptor, first int64) *incoming {
	if s.cfg.ContentDir == "" {
		return nil // it belongs to another containerd
	}
	// containerd reads only what is complete. It notes what a file is for beside the data.
	files, _ := filepath.Glob(filepath.Join(s.cfg.ContentDir, "ingest", "*", "ref"))
	for _, file := range files {
		ref, err := os.ReadFile(file)
		if err != nil || !strings.HasPrefix(string(ref), s.cfg.Namespace+"/") || !strings.HasSuffix(string(ref), "/"+remotes.MakeRefKey(ctx, part)) {
			continue
		}
		f, err := os.Open(filepath.Join(filepath.Dir(file), "data"))
		if err != nil {
			continue
		}
		if info, err := f.Stat(); err == nil && info.Size() > first {
			return &incoming{f, part, pull}
		}
		_ = f.Close()
	}
	return nil
}

// Size implements host.SizedReaderAt.
func (a *incoming) Size() int64 { return a.part.Size }

// ReadAt implements io.ReaderAt. It waits for what has not come yet.
func (a *incoming) ReadAt(p []byte, at int64) (int, error) {
	if at >= a.part.Size {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), a.part.Size-at)]
	patience := time.NewTimer(growthTimeout)
	defer patience.Stop()
	for {
		more, fetching := a.pull.Grown(a.part.Digest) // before looking, so that nothing is missed
		n, err := a.File.ReadAt(p, at)
		switch {
		case n == len(p):
			return n, nil
		case !errors.Is(err, io.EOF):
			return n, err
		case !fetching:
			return n, fmt.Errorf("%s: %w", a.part.Digest, io.ErrUnexpectedEOF)
		}
		select {
		case <-more:
		case <-patience.C:
			return n, fmt.Errorf("%s: %w", a.part.Digest, errNoGrowth)
		}
	}
}
