//go:build e2e

package containers

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/network/netif"
)

func bg() context.Context { return context.Background() }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// harness is a node's folders and the node that works on them.
type harness struct {
	t         *testing.T
	data, run string
	host      *Host
	changed   chan struct{}
	config    func(*Config) // may change with what it is opened
	events    eventLog
}

func testConfig(data, run, cluster string, poke func()) Config {
	return Config{DataDir: data, RunDir: run, NodeName: "node-1", Cluster: cluster, OnChange: poke, Log: testLog(),
		Network: &fakeNetwork{dir: filepath.Join(run, "netns")}, Decrypt: openPlain, HostPaths: []string{filepath.Dir(data) + "/shared"}}
}

// openPlain opens what was never encrypted.
func openPlain(s host.Source) (all map[string][]byte, err error) {
	err = json.Unmarshal([]byte(s.Sealed), &all)
	return all, err
}

// delivered is a version of a Secret or Config with these keys and values.
func delivered(kind, name string, version int64, pairs ...string) host.Source {
	all := map[string][]byte{}
	for i := 0; i < len(pairs); i += 2 {
		all[pairs[i]] = []byte(pairs[i+1])
	}
	sealed, _ := json.Marshal(all)
	return host.Source{Source: v1.Source{Kind: kind, Name: name, Version: version}, Sealed: string(sealed)}
}

// newWorld opens a host in fresh folders, with the test image, and leaves nothing behind.
func newHarness(t *testing.T) *harness {
	t.Helper()
	w := emptyHarness(t)
	w.open()
	w.importImage()
	return w
}

func emptyHarness(t *testing.T) *harness {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "wc")
	if err != nil {
		t.Fatal(err)
	}
	w := &harness{t: t, data: dir + "/d", run: dir + "/r", changed: make(chan struct{}, 1)}
	t.Cleanup(func() {
		w.clean()
		_ = os.RemoveAll(dir)
	})
	w.linkPrograms()
	return w
}

func (w *harness) open() {
	w.t.Helper()
	c := testConfig(w.data, w.run, "c1", func() {
		select {
		case w.changed <- struct{}{}:
		default:
		}
	})
	c.OnEvent = w.events.add
	if w.config != nil {
		w.config(&c)
	}
	h, err := Open(bg(), c)
	if err != nil {
		w.t.Fatal(err)
	}
	w.host = h
	w.await("ready", func([]host.State) bool { return true })
}

func (w *harness) close() {
	w.t.Helper()
	if w.host != nil {
		if err := w.host.Close(); err != nil {
			w.t.Error(err)
		}
		w.host = nil
	}
}

func (w *harness) clean() {
	if w.host == nil {
		w.open()
	}
	ctx, cancel := context.WithTimeout(bg(), patience)
	defer cancel()
	if err := w.host.Reset(ctx); err != nil {
		w.t.Error(err)
	}
	w.host = nil
	if m := mountsBelow(w.t, filepath.Dir(w.data)); len(m) > 0 {
		w.t.Errorf("mounts are left: %v", m)
		for _, p := range slices.Backward(m) {
			_ = unix.Unmount(p, unix.MNT_DETACH)
		}
	}
	if dirs, _ := cgroups.Dirs("/warren-" + InstanceOf(w.data)); len(dirs) > 0 {
		w.t.Errorf("cgroups are left: %v", dirs)
	}
}

// patience is how long a busy machine may take, on which checks of images have the lowest priority.
const patience = 2 * time.Minute

// await waits until the observed states are as wanted.
func (w *harness) await(what string, ok func([]host.State) bool) []host.State {
	w.t.Helper()
	deadline := time.After(patience)
	for {
		states, err := w.host.Observe(bg())
		if err == nil && ok(states) {
			return states
		}
		select {
		case <-w.changed:
		case <-time.After(200 * time.Millisecond):
		case <-deadline:
			w.t.Fatalf("waiting for %s: %+v %v", what, states, err)
		}
	}
}

func (w *harness) set(tasks ...host.Task) {
	w.t.Helper()
	if err := w.host.Set(bg(), tasks); err != nil {
		w.t.Fatal(err)
	}
}

// awaitPhase waits until the task has come to phase.
func (w *harness) awaitPhase(name string, phase host.Phase) host.State {
	w.t.Helper()
	var found host.State
	w.await(name+" "+string(phase), func(states []host.State) bool {
		i := slices.IndexFunc(states, func(s host.State) bool { return s.Name == name && s.Phase == phase })
		if i >= 0 {
			found = states[i]
		}
		return i >= 0
	})
	return found
}

func (w *harness) awaitNone() {
	w.t.Helper()
	w.await("nothing", func(states []host.State) bool { return len(states) == 0 })
}

func (w *harness) log(name string) []host.LogLine {
	w.t.Helper()
	var lines []host.LogLine
	err := w.host.ReadLogs(bg(), name, host.LogOptions{Tail: -1}, func(l host.LogLine) error {
		lines = append(lines, l)
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return lines
}

func (w *harness) importImage() {
	w.t.Helper()
	if _, err := w.host.ImportImage(bg(), bytes.NewReader(testImage(w.t)), host.ImportOptions{}); err != nil {
		w.t.Fatal(err)
	}
}

// task is a wish for the test program with args.
func task(name string, args ...string) host.Task {
	// A short grace period, because process 1 is deaf to SIGTERM until it has set up a handler.
	return host.Task{Name: name, UID: 1, Service: "svc", Attempt: 1, Template: v1.TaskTemplate{
		Image: "prog:1", Args: args, StopGracePeriod: new(meta.Duration(time.Second))}}
}

// testImage is an archive in docker's form with the test program.
func testImage(t *testing.T) []byte {
	t.Helper()
	return packImage(runtime.GOARCH, "prog:1", testProgram(t))
}

func packImage(arch, tag string, prog []byte) []byte {
	layer := tarOf(
		file{"prog", prog, 0o755}, file{"etc/passwd", []byte("root:x:0:0::/:/x\nweb:x:101:102::/home:/x\n"), 0o644},
		file{"etc/group", []byte("root:x:0:\nweb:x:102:\nextra:x:103:web\n"), 0o644}, file{"work/here", nil, 0o644},
		file{"away", []byte(strings.Repeat("../", 20) + "tmp"), link})
	sum := sha256.Sum256(layer)
	config, _ := json.Marshal(map[string]any{
		"architecture": arch, "os": "linux",
		"config": map[string]any{"Entrypoint": []string{"/prog"}, "Cmd": []string{"exit", "0"},
			"Env": []string{"PATH=/bin", "FROM_IMAGE=1"}, "WorkingDir": "/work"},
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{"sha256:" + hex.EncodeToString(sum[:])}},
	})
	manifest, _ := json.Marshal([]any{map[string]any{
		"Config": "config.json", "RepoTags": []string{tag}, "Layers": []string{"layer.tar"}}})
	return tarOf(file{"layer.tar", layer, 0o644}, file{"config.json", config, 0o644}, file{"manifest.json", manifest, 0o644})
}

type file struct {
	name string
	data []byte
	mode int64
}

// link is the mode of a link to what its data says.
const link = -1

func tarOf(files ...file) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		if f.mode == link {
			_ = w.WriteHeader(&tar.Header{Name: f.name, Typeflag: tar.TypeSymlink, Linkname: string(f.data)})
			continue
		}
		_ = w.WriteHeader(&tar.Header{Name: f.name, Mode: f.mode, Size: int64(len(f.data))})
		_, _ = w.Write(f.data)
	}
	_ = w.Close()
	return b.Bytes()
}

func mountsBelow(t *testing.T, dir string) []string {
	t.Helper()
	raw, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for line := range strings.Lines(string(raw)) {
		if f := strings.Fields(line); len(f) > 4 && strings.HasPrefix(f[4], dir) {
			out = append(out, f[4])
		}
	}
	return out
}

// fakeNetwork gives each task an empty network namespace.
type fakeNetwork struct {
	dir  string
	late chan struct{} // if set, the network is configured when it is closed
	mu   sync.Mutex
}

func (n *fakeNetwork) Configure(context.Context, host.NetworkConfig) error { return nil }

func (n *fakeNetwork) Configured() <-chan struct{} {
	if n.late != nil {
		return n.late
	}
	done := make(chan struct{})
	close(done)
	return done
}

func (n *fakeNetwork) Attach(_ context.Context, id string, want netip.Addr) (host.Attachment, error) {
	select {
	case <-n.Configured():
	default:
		return host.Attachment{}, host.ErrNotReady
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if id == "refused" {
		return host.Attachment{}, errors.New("no address is free")
	}
	path := filepath.Join(n.dir, id)
	resolv := filepath.Join(filepath.Dir(n.dir), "resolv.conf")
	if !want.IsValid() {
		sum := sha256.Sum256([]byte(id + itoa(os.Getpid()))) // a restarted host gets an address back only if it asks for it
		want = netip.AddrFrom4([4]byte{10, 0, sum[0], sum[1]})
	}
	a := host.Attachment{ID: id, NetNS: path, Address: netip.PrefixFrom(want, 24), ResolvConf: resolv}
	if err := os.MkdirAll(n.dir, 0o755); err != nil {
		return a, err
	}
	if err := os.WriteFile(resolv, []byte("nameserver 10.0.1.1\n"), 0o644); err != nil {
		return a, err
	}
	h, _, err := netif.OpenNamespace(path) // a killed host may have left the file without the namespace
	if err == nil {
		h.Close()
	}
	return a, err
}

func (n *fakeNetwork) HostNetwork(context.Context) (host.Attachment, error) {
	resolv := filepath.Join(filepath.Dir(n.dir), "resolv.conf")
	return host.Attachment{Address: netip.MustParsePrefix("127.0.0.1/8"), Gateway: netip.MustParseAddr("127.0.0.1"), ResolvConf: resolv},
		os.WriteFile(resolv, []byte("nameserver 10.0.1.1\n"), 0o644)
}

func (n *fakeNetwork) Adopt(context.Context, string, int) error { return nil }

func (n *fakeNetwork) Detach(_ context.Context, id string) error {
	path := filepath.Join(n.dir, id)
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && err != syscall.EINVAL && err != syscall.ENOENT {
		return err
	}
	if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
		return err
	}
	return nil
}

func (n *fakeNetwork) List(context.Context) ([]string, error) {
	entries, err := os.ReadDir(n.dir)
	if os.IsNotExist(err) {
		return nil, nil
	}
	var ids []string
	for _, e := range entries {
		ids = append(ids, e.Name())
	}
	return ids, err
}

func (n *fakeNetwork) Join(ctx context.Context, id string) (host.Attachment, error) {
	return n.Attach(ctx, id, netip.Addr{})
}

func (n *fakeNetwork) AttachInternal(ctx context.Context, id string, want netip.Addr) (host.Attachment, error) {
	return n.Attach(ctx, id, want)
}
