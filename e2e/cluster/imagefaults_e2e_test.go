//go:build e2e

package cluster

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"go.etcd.io/bbolt"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

const large = "warren.io/large:1"

// TestTransferIsCutOff kills the sender and the receiver of an image, and cuts the link, each at a random moment. All bytes arrive, hardly any twice, and
// nothing is left over. SEED chooses other moments, and ROUNDS more of them.
func TestTransferIsCutOff(t *testing.T) {
	t.Parallel()
	seed, rounds := number("SEED", 1), number("ROUNDS", 3)
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a, b)
	archive, size := largeImage(t, random, 96<<20)
	a.AwaitCtl("image", "import", archive)
	m.Await("managers know it", func() bool { return strings.Contains(m.Ctl("get", "node", "a", "-o", "yaml"), large) })
	faults := []func(){func() { restartWith(a, nil) }, func() { restartWith(b, nil) }, func() { cutFor(b, time.Duration(random.IntN(3000))*time.Millisecond) }}
	slow := "add table inet slow; add chain inet slow out { type filter hook output priority 0; }; " +
		"add rule inet slow out meta l4proto udp limit rate over 20 mbytes/second burst 1 mbytes drop"
	if r := a.Run("", "nft", slow); !r.OK() { // or all of it has passed before anything happens
		t.Fatal(r)
	}
	before := received(b)
	moves, arrived, fired := make(chan struct{}), make(chan struct{}), make(chan int)
	go func() {
		defer close(fired)
		for i := range rounds {
			select {
			case <-moves:
			case <-arrived:
				fired <- i
				return
			}
			time.Sleep(time.Duration(random.IntN(500)) * time.Millisecond)
			faults[(i+seed)%len(faults)]()
		}
		fired <- rounds
	}()
	m.Await("the image is on b", func() bool {
		err := pullLarge(t, m, b, moves)
		t.Logf("seed %d: %v", seed, err)
		return err == nil
	})
	close(arrived)
	if n := <-fired; n < rounds {
		t.Errorf("the image arrived after %d of %d faults", n, rounds)
	}
	got := received(b) - before
	t.Logf("b received %d bytes for an image of %d", got, size)
	if got < size || got > size+size/5+int64(rounds)*(4<<20) {
		t.Error("that is not once")
	}
	checkBlobs(t, b)
	b.Await("what was begun before a kill is collected", func() bool {
		left, _ := filepath.Glob(filepath.Join(b.DataDir, "containerd/io.containerd.content.v1.content/ingest/*"))
		return len(left) == 0
	})
	b.KillWarren()
	checkNothingLeft(t, b)
}

func number(variable string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		return n
	}
	return otherwise
}

// largeImage writes an archive with an image that cannot be compressed.
func largeImage(t *testing.T, random *rand.Rand, size int) (file string, layer int64) {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(random.Uint64())}).Read(data)
	if err := w.WriteHeader(&tar.Header{Name: "noise", Mode: 0o644, Size: int64(size)}); err != nil {
		t.Fatal(err)
	}
	_, _ = w.Write(data)
	_ = w.Close()
	img, err := mutate.AppendLayers(artifacts.HelloImage(t), static.NewLayer(b.Bytes(), "application/vnd.oci.image.layer.v1.tar"))
	if err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(t.TempDir(), "large.tar")
	tag, err := name.NewTag(large)
	if err == nil {
		err = tarball.WriteToFile(file, tag, img)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file, int64(b.Len())
}

// pullLarge has a node fetch the image, and tells when some of the layer has come.
func pullLarge(t *testing.T, m, to *harness.Node, moves chan<- struct{}) error {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := m.Store().Host.PullImage(client.WithNode(ctx, to.Name), host.PullRequest{Image: large}, func(p host.Pull) error {
		if p.Done > 4<<20 {
			select {
			case moves <- struct{}{}:
			default:
			}
		}
		return nil
	})
	return err
}

func cutFor(m *harness.Node, d time.Duration) {
	if err := m.Cut(); err != nil {
		m.T.Error(err)
	}
	time.Sleep(d)
	if err := m.Heal(); err != nil {
		m.T.Error(err)
	}
}

// received returns how many bytes have come over the machine's cable.
func received(m *harness.Node) (sum int64) {
	m.T.Helper()
	out := m.Run("", "cat", "/proc/net/dev").Must().Out
	for line := range strings.Lines(out) {
		if link, counts, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && strings.HasPrefix(link, "eth") {
			n, _ := strconv.ParseInt(strings.Fields(counts)[0], 10, 64)
			sum += n
		}
	}
	return sum
}

// checkBlobs compares everything in the image with its digest.
func checkBlobs(t *testing.T, m *harness.Node) {
	t.Helper()
	in, out := io.Pipe()
	go func() { _ = out.CloseWithError(m.Store().Host.ExportImages(t.Context(), out, []string{large}, nil)) }()
	blobs := 0
	for r := tar.NewReader(in); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		sum := sha256.New()
		if _, err := io.Copy(sum, r); err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(h.Name, "blobs/sha256/") && h.Typeflag == tar.TypeReg {
			if blobs++; hex.EncodeToString(sum.Sum(nil)) != path.Base(h.Name) {
				t.Errorf("%s has other content", h.Name)
			}
		}
	}
	if blobs < 4 {
		t.Errorf("the image has %d blobs", blobs)
	}
}

// checkNothingLeft looks for content that no image has, and for leases of pulls.
func checkNothingLeft(t *testing.T, m *harness.Node) {
	t.Helper()
	databases := 0
	err := filepath.WalkDir(m.DataDir, func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case filepath.Base(filepath.Dir(file)) == "ingest":
			t.Errorf("left: %s", file)
		case d.Name() == "meta.db":
			databases++
			db, err := bbolt.Open(file, 0o600, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
			if err != nil {
				return err
			}
			defer db.Close()
			return db.View(func(tx *bbolt.Tx) error {
				return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { return checkLeases(t, b) })
			})
		}
		return nil
	})
	if err != nil || databases == 0 {
		t.Errorf("%d databases; %v", databases, err)
	}
}

func checkLeases(t *testing.T, b *bbolt.Bucket) error {
	return b.ForEachBucket(func(k []byte) error {
		if strings.HasPrefix(string(k), "pull-") {
			t.Errorf("left: lease %s", k)
		}
		return checkLeases(t, b.Bucket(k))
	})
}
