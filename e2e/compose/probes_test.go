//go:build e2e

package compose

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"warren.io/warren/e2e/harness"
)

// probe is one run of internal/probe.
type probe struct {
	net.Conn
	service, version string
	// overlaps is set if it started while another version of its service ran.
	overlaps bool
	seen     chan facts
	// last has what it saw while it was stopped.
	last facts
}

// probes follows all probes of a machine.
type probes struct {
	mu             sync.Mutex
	running, ended []*probe
}

func listenToProbes(t *testing.T, dir string) *probes {
	socket := filepath.Join(dir, "socket")
	harness.Must(t, os.Mkdir(dir, 0o755))
	l, err := net.Listen("unix", socket)
	harness.Must(t, err)
	t.Cleanup(func() { l.Close() })
	harness.Must(t, os.Chmod(socket, 0o666))
	all := &probes{}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go all.follow(c)
		}
	}()
	return all
}

func (all *probes) follow(c net.Conn) {
	defer c.Close()
	in := json.NewDecoder(c)
	next := func() (f facts) {
		_ = in.Decode(&f) // nil at the end
		return f
	}
	hello := next()
	p := &probe{Conn: c, service: hello["service"], version: hello["version"], seen: make(chan facts, 1)}
	defer close(p.seen)
	all.mu.Lock()
	p.overlaps = slices.ContainsFunc(all.running, func(other *probe) bool {
		return other.service == p.service && other.version != p.version
	})
	all.running = append(all.running, p)
	all.mu.Unlock()
	for f := next(); f != nil; f = next() {
		if f["signal"] == "" {
			p.seen <- f
			continue
		}
		f["signal"] = strings.TrimSpace(p.last["signal"] + " " + f["signal"])
		p.last = f
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.running = slices.DeleteFunc(all.running, func(other *probe) bool { return other == p })
	all.ended = append(all.ended, p)
}

// of returns the running probes of some services, or all of them.
func (all *probes) of(services ...string) []*probe {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(all.running), func(p *probe) bool {
		return len(services) > 0 && !slices.Contains(services, p.service)
	})
}

// takeEnded returns the probes that have ended since the last call.
func (all *probes) takeEnded() (ended []*probe) {
	all.mu.Lock()
	defer all.mu.Unlock()
	ended, all.ended = all.ended, nil
	return ended
}

// probeImage builds the probe, and returns the path of its image.
func probeImage(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "probe")
	compiler := exec.Command("go", "build", "-o", path, "./internal/probe")
	compiler.Env, compiler.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	harness.Must(t, compiler.Run())
	program, err := os.ReadFile(path)
	harness.Must(t, err)
	files := []tarFile{
		{"probe", 0o755, 0, string(program)}, {"tmp/", 0o1777, 0, ""}, {"run/", 0o755, 0, ""}, {"etc/", 0o755, 0, ""},
		{"etc/passwd", 0o644, 0, "root:x:0:0::/root:/probe\napp:x:1000:1000::/home/app:/probe\n"},
		{"etc/group", 0o644, 0, "root:x:0:\ndialout:x:20:\nvideo:x:44:app\napp:x:1000:\n"},
		{"image/", 0o755, 0, ""},
	}
	for _, dir := range []string{"image/named/", "image/nocopy/", "image/anonymous/", "image/missing/"} {
		files = append(files, tarFile{dir, 0o750, 1000, ""}, tarFile{dir + "of-the-image", 0o644, 1000, ""})
	}
	layer := tarOf(t, files...)
	config := fmt.Sprintf(`{"os": "linux", "architecture": %q, "config": {"Entrypoint": ["/probe"], "Env": ["A=image"]},
		"rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, runtime.GOARCH, sha256.Sum256([]byte(layer)))
	const manifest = `[{"Config": "config.json", "RepoTags": ["warren.io/probe:1"], "Layers": ["layer.tar"]}]`
	write(t, path+".tar", tarOf(t, tarFile{"manifest.json", 0o644, 0, manifest},
		tarFile{"config.json", 0o644, 0, config}, tarFile{"layer.tar", 0o644, 0, layer}))
	return path + ".tar"
}

type tarFile struct {
	name  string
	mode  int64
	owner int
	text  string
}

func tarOf(t *testing.T, files ...tarFile) string {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		header := tar.Header{Name: f.name, Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.text))}
		harness.Must(t, w.WriteHeader(&header))
		_, err := w.Write([]byte(f.text))
		harness.Must(t, err)
	}
	harness.Must(t, w.Close())
	return out.String()
}
