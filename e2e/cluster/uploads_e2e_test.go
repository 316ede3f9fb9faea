//go:build e2e

package cluster

import (
	"archive/tar"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testrelease"
)

func TestUploadContinues(t *testing.T) {
	t.Parallel()
	m := harness.New(t).Add("m")
	m.StartManager()
	m.ImportImage(m)
	const size = 32 << 20
	checkUploadContinues(t, m, size, "image", "import", randomImage(t, size), "--name", "large:1")
	m.Apply(strings.NewReplacer("warren.io/hello", "large", "replicas: 3", "replicas: 1").Replace(web), "--wait")
}

func TestUploadOfReleaseContinues(t *testing.T) {
	t.Parallel()
	m := harness.New(t).Add("m")
	m.StartManager("--release-keys", testrelease.KeysFile(t))
	m.ImportImage(m)
	const size = 32 << 20
	program, file := make([]byte, size), filepath.Join(t.TempDir(), "release.tar")
	_, _ = rand.Read(program)
	r := testrelease.Pack(t, meta.Release+"+large", time.Now(), map[string][]byte{runtime.GOARCH: program})
	if err := errors.Join(r.Sign(testrelease.Key(t)), r.WriteFile(file)); err != nil {
		t.Fatal(err)
	}
	checkUploadContinues(t, m, size, "cluster", "upgrade", file, "--pause")
	m.Await("the node has verified the program", func() bool {
		nodes := harness.Items[v1.Node](m, "nodes")
		return len(nodes) == 1 && v1.UpgradeStateOf(&nodes[0]) == v1.UpgradeStaged
	})
}

// checkUploadContinues interrupts a command that uploads size bytes, and repeats it twice.
func checkUploadContinues(t *testing.T, m *harness.Node, size int64, command ...string) {
	t.Helper()
	upload := func(limit int64) (int64, error) {
		socket, sent := limitedLink(t, m, limit)
		r := m.Try(append([]string{"--server", "unix://" + socket}, command...)...)
		t.Logf("sent %d bytes: %s%s", sent.Load(), r.Out, r.Stderr)
		return sent.Load(), r.Err
	}
	if _, err := upload(size * 3 / 4); err == nil {
		t.Fatal("the import succeeded although its link was cut")
	}
	if sent, err := upload(2 * size); err != nil || sent > size/2 {
		t.Fatalf("the second attempt sent %d bytes, want at most %d: %v", sent, size/2, err)
	}
	if sent, err := upload(2 * size); err != nil || sent > size/100 {
		t.Fatalf("an unchanged archive sent %d bytes, want at most %d: %v", sent, size/100, err)
	}
}

// randomImage returns an archive of the demo image with one more layer.
func randomImage(t *testing.T, size int) string {
	t.Helper()
	data := make([]byte, size)
	_, _ = rand.Read(data)
	dir, err := layout.Write(t.TempDir(), empty.Index)
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.Create(filepath.Join(t.TempDir(), "image.tar"))
	if err != nil {
		t.Fatal(err)
	}
	image, w := artifacts.ChunkedImage(t, "root", [][]byte{data}), tar.NewWriter(file)
	if err := errors.Join(dir.AppendImage(image), w.AddFS(os.DirFS(string(dir))), w.Close(), file.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Name()
}

type sentBytes struct{ atomic.Int64 }

func (s *sentBytes) Write(b []byte) (int, error) {
	s.Add(int64(len(b)))
	return len(b), nil
}

// limitedLink returns a socket that leads to the node's, and cuts each connection after it has sent limit bytes.
func limitedLink(t *testing.T, m *harness.Node, limit int64) (string, *sentBytes) {
	t.Helper()
	socket, sent := filepath.Join(t.TempDir(), "s"), &sentBytes{}
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	serve := func(in net.Conn) {
		defer in.Close()
		out, err := net.Dial("unix", filepath.Join(m.RunDir, "warren.sock"))
		if err != nil {
			return
		}
		defer out.Close()
		go func() { _, _ = io.Copy(in, out) }()
		_, _ = io.CopyN(io.MultiWriter(sent, out), in, limit)
	}
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			go serve(in)
		}
	}()
	return socket, sent
}
