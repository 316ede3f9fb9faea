package upload

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"testing"

	godigest "github.com/opencontainers/go-digest"
)

// registry has blobs by their digests.
type registry map[string][]byte

// receive returns the size of the archive.
func (r registry) receive(x *Image) (int, error) {
	var sent bytes.Buffer
	if err := x.WriteArchive(&sent, func(digest string) bool { return r[digest] != nil }); err != nil {
		return 0, err
	}
	size := sent.Len()
	for in := tar.NewReader(&sent); ; {
		h, err := in.Next()
		if err != nil {
			return size, nil
		}
		r["sha256:"+path.Base(h.Name)], _ = io.ReadAll(in)
	}
}

func (r registry) fetch(d godigest.Digest) ([]byte, error) {
	if r[d.String()] == nil {
		return nil, fs.ErrNotExist
	}
	return bytes.Clone(r[d.String()]), nil
}

func randomFiles(count, size int) files {
	all, random := files{}, rand.NewChaCha8([32]byte{})
	for i := range count {
		data := make([]byte, size)
		_, _ = random.Read(data)
		all[fmt.Sprint("file", i)] = "password=" + string(data)
	}
	return all
}

func TestOnlyChangedPartsAreSent(t *testing.T) {
	all, blobs := randomFiles(2, 12<<20), registry{}
	for round, most := range []int{25 << 20, 2 * maxPart, 2 * maxPart} {
		x, err := NewImage("shop-dir:files", all.writeTar)
		must(t, err)
		if sent, err := blobs.receive(x); err != nil || sent > most {
			t.Fatalf("round %d has sent %d bytes, want at most %d: %v", round, sent, most, err)
		}
		s := &site{T: t, Dir: t.TempDir()}
		must(t, Extract(FromParts(x.Keys(), blobs.fetch), s.Dir, Owner{os.Getuid(), os.Getgid()}))
		if !maps.Equal(s.read(), all) || len(x.Index) != len(all)+1 {
			t.Fatalf("round %d has brought other files", round)
		}
		all["file1"] = all["file1"][:5<<20] + "inserted" + all["file1"][5<<20:]
	}
	for _, blob := range blobs {
		if bytes.Contains(blob, []byte("password=")) || bytes.Contains(blob, []byte("file0")) {
			t.Error("a blob can be read without the Secret")
		}
	}
}

func TestFilesThatChangeWhileTheyAreSent(t *testing.T) {
	all := files{"a": "1"}
	x, err := NewImage("shop-dir:files", all.writeTar)
	must(t, err)
	all["a"] = "2"
	if _, err := (registry{}).receive(x); !errors.Is(err, ErrChanged) {
		t.Errorf("got %v, want %v", err, ErrChanged)
	}
}

func TestAMissingPartIsNoFaultOfTheTask(t *testing.T) {
	x, err := NewImage("shop-dir:files", files{"a": "1"}.writeTar)
	must(t, err)
	if _, err := FromParts(x.Keys(), registry{}.fetch).Index(); !errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrInvalid) {
		t.Errorf("got %v", err)
	}
}
