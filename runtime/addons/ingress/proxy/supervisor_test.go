package proxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	probe "warren.io/warren/hack/machine"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
)

// TestMain also runs as the process, which is this test program.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == ProcessName {
		must(0, Serve(must(daemon.Attach()), os.Args[2:]))
		return
	}
	os.Exit(m.Run())
}

// machine outlives the warrens that run on it.
type machine struct {
	t             *testing.T
	runDir        string
	plain, secure netip.AddrPort
	pid           atomic.Int64
	decrypted     atomic.Int64
	revision      int64
}

var lastAddress atomic.Int32

func newMachine(t *testing.T) *machine {
	// Nothing else uses this address, so that its ports stay free while nobody listens.
	at := netip.AddrFrom4([4]byte{127, byte(1 + os.Getpid()%250), byte(os.Getpid() >> 8), byte(lastAddress.Add(1))})
	m := &machine{t: t, runDir: must(os.MkdirTemp("", "ingress")), plain: netip.AddrPortFrom(at, 18080), secure: netip.AddrPortFrom(at, 18443)}
	t.Cleanup(func() {
		if err := errors.Join(daemon.StopAll(context.Background(), m.runDir), os.RemoveAll(m.runDir)); err != nil {
			t.Error(err)
		}
	})
	return m
}

func (m *machine) startWarren(version string) (s *Supervisor, stop func()) {
	s = &Supervisor{RunDir: m.runDir, Version: version, Address: m.plain.Addr(), HTTPPort: int(m.plain.Port()), HTTPSPort: int(m.secure.Port()),
		Log: logr.Discard(), OnChange: func() {}, OnRunning: func(pid int) { m.pid.Store(int64(pid)) },
		Decrypt: func(s host.Source) (map[string][]byte, error) {
			m.decrypted.Add(1)
			chain, key, _ := strings.Cut(s.Sealed, "|")
			return map[string][]byte{"tls.crt": []byte(chain), "tls.key": []byte(key)}, nil
		}}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan bool)
	go func() { s.Run(ctx); close(done) }()
	stop = func() { cancel(); <-done }
	m.t.Cleanup(stop)
	return s, stop
}

func (m *machine) apply(s *Supervisor, c host.IngressConfig) host.IngressState {
	m.t.Helper()
	m.revision++
	c.Revision = m.revision
	s.SetIngress(c)
	eventually(m.t, "the config is applied", func() bool { return s.Ingress().Applied == c.Revision })
	return s.Ingress()
}

func (m *machine) get() string {
	res, err := dialRaw(m.t, m.plain.String()).send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
	if err != nil {
		return err.Error()
	}
	return summary(res)
}

func listens(at netip.AddrPort) bool {
	c, err := net.Dial("tcp", at.String())
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

func sealed(name string, hosts ...string) host.Certificate {
	chain, key := pair(name)
	return host.Certificate{Hosts: hosts, Source: host.Source{Source: v1.Source{Name: name}, Sealed: string(chain) + "|" + string(key)}}
}

func serving(b *task, certificates ...host.Certificate) host.IngressConfig {
	return host.IngressConfig{Routes: []host.Route{to(b.address)}, Certificates: certificates}
}

func TestRunsOnlyWhatIsNeeded(t *testing.T) {
	m, b := newMachine(t), startTask(t, says("ok"))
	s, _ := m.startWarren("1")
	for _, step := range []struct {
		config host.IngressConfig
		want   string
	}{
		{host.IngressConfig{}, "false false false"},
		{serving(b), "true true false"},
		{serving(b, sealed("a", "")), "true true true"},
		{serving(b), "true true false"},
		{host.IngressConfig{}, "false false false"},
		{serving(b, sealed("a", "")), "true true true"},
	} {
		state := m.apply(s, step.config)
		expect(t, "process, HTTP, HTTPS", fmt.Sprint(daemon.Running(m.runDir, ProcessName), listens(m.plain), listens(m.secure))+state.Error+".", step.want+".")
	}
	expect(t, "request", m.get(), "200 ok")
	expect(t, "stats", fmt.Sprint(must(s.Stats(t.Context())).Requests), "map[shop:[0 1 0 0 0]]")
}

func TestRestartWithAnotherAddress(t *testing.T) {
	t.Parallel()
	m, b := newMachine(t), startTask(t, says("ok"))
	s, stop := m.startWarren("1")
	m.apply(s, serving(b))
	stop()
	before := m.plain
	m.plain = newMachine(t).plain
	s, _ = m.startWarren("1")
	if state := m.apply(s, serving(b)); state.Error != "" || listens(before) || !listens(m.plain) {
		t.Fatalf("listens at the old address: %v, at the new one: %v; error %q", listens(before), listens(m.plain), state.Error)
	}
	expect(t, "request", m.get(), "200 ok")
}

// Any other answer would replace the process at each restart of warren.
func TestSocketsKnowTheirAddress(t *testing.T) {
	s, at := sockets{}, netip.MustParseAddr("127.0.0.1")
	defer s.close()
	must(0, s.open(t.Context(), at, endpoint{}))
	expect(t, "its own, IPv4 in IPv6, all", fmt.Sprint(s.areAt(at), s.areAt(netip.AddrFrom16(at.As16())), s.areAt(netip.Addr{})), "true true false")
	s.close()
	s[endpoint{}] = must(syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)) // not bound, so its address is that for all
	expect(t, "all, one", fmt.Sprint(s.areAt(netip.Addr{}), s.areAt(at)), "true false")
}

func TestPortInUse(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	other := must(net.Listen("tcp", m.plain.String()))
	s, _ := m.startWarren("1")
	b := startTask(t, says("ok"))
	inUse := "port 18080 is in use by another program (" + strings.TrimSpace(string(must(os.ReadFile("/proc/self/comm")))) + ")"
	expect(t, "error", m.apply(s, serving(b)).Error, inUse)
	expect(t, "error", m.apply(s, serving(b, sealed("a", ""))).Error, inUse)
	expect(t, "the other port", served(m.secure.String(), "a"), "a")
	_ = other.Close()
	eventually(t, "the error is gone", func() bool { return s.Ingress().Error == "" })
	expect(t, "request", m.get(), "200 ok")
}

func TestCertificatesAreDecryptedOnceAndStayOffTheDisk(t *testing.T) {
	m, a, b := newMachine(t), sealed("a", "a.test"), sealed("b", "b.test")
	s, _ := m.startWarren("1")
	m.apply(s, serving(startTask(t, says("1")), a, b))
	next := startTask(t, says("2"))
	m.apply(s, serving(next, a, b))
	m.apply(s, serving(next, a, sealed("renewed", "b.test")))
	expect(t, "served", fmt.Sprintln(served(m.secure.String(), "a.test"), served(m.secure.String(), "b.test"), m.decrypted.Load()), "a renewed 3\n")
	a.Source.Sealed, b.Source.Sealed = "no|key", ""
	bad := m.apply(s, serving(next, a, b)).BadCertificates
	expect(t, "garbage", bad["a"], "tls.crt and tls.key are not a certificate and its key")
	expect(t, "missing", bad["b"], "it has not been delivered")
	expect(t, "kept", served(m.secure.String(), "a.test"), "a")
	_ = filepath.WalkDir(m.runDir, func(path string, d fs.DirEntry, _ error) error {
		if d.Type().IsRegular() && len(must(os.ReadFile(path))) > 100 {
			t.Errorf("%s is large enough for a key", path)
		}
		return nil
	})
}

func TestProcessHasNoPrivileges(t *testing.T) {
	if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) {
		t.Skip("needs a build without cgo")
	}
	if why := probe.CannotRunNodes(); why != "" {
		t.Skip(why)
	}
	m := newMachine(t)
	s, _ := m.startWarren("1")
	m.apply(s, serving(startTask(t, says("ok"))))
	process := fmt.Sprint("/proc/", m.pid.Load())
	for _, thread := range must(filepath.Glob(process + "/task/*/status")) {
		for _, want := range []string{"Uid:\t65534\t65534\t65534", "Gid:\t65534\t65534\t65534", "CapPrm:\t0000000000000000", "NoNewPrivs:\t1"} {
			if !bytes.Contains(must(os.ReadFile(thread)), []byte(want)) {
				t.Errorf("%s lacks %q", thread, want)
			}
		}
	}
	if files := must(os.ReadDir(process + "/root")); len(files) > 0 {
		t.Errorf("the process sees %v", files)
	}
}

func TestProcessOutlivesWarrenAndIsRestarted(t *testing.T) {
	m, c := newMachine(t), serving(startTask(t, says("ok")), sealed("a", ""))
	s, stop := m.startWarren("1")
	m.apply(s, c)
	first, load := m.pid.Load(), startLoad(t, m.plain.String())
	stop()
	load.more()
	s, _ = m.startWarren("1")
	load.more()
	m.apply(s, c)
	load.more()
	if load.stop(); m.pid.Load() != first {
		t.Fatal("a restart of warren has replaced the process")
	}
	// A stopped process accepts nothing, so this connection waits in the socket when it is killed.
	must(0, syscall.Kill(int(first), syscall.SIGSTOP))
	eventually(t, "the process is stopped", func() bool {
		return !slices.ContainsFunc(must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", first))), func(stat string) bool {
			return !bytes.Contains(must(os.ReadFile(stat)), []byte(") T "))
		})
	})
	waiting := dialRaw(t, m.plain.String())
	must(0, syscall.Kill(int(first), syscall.SIGKILL))
	expect(t, "waiting connection", summary(must(waiting.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n"))), "200 ok")
	expect(t, "certificate", served(m.secure.String(), "a"), "a")
	_ = waiting.Close()
}

func TestProcessThatKeepsDyingIsReported(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	s, _ := m.startWarren("1")
	c := serving(startTask(t, says("ok")))
	for range maxImmediateRestarts {
		m.apply(s, c)
		pid := m.pid.Load()
		must(0, syscall.Kill(int(pid), syscall.SIGKILL))
		eventually(t, "it is restarted", func() bool { return m.pid.Load() != pid })
	}
	m.apply(s, c)
	must(0, syscall.Kill(int(m.pid.Load()), syscall.SIGKILL))
	eventually(t, "the failure is reported", func() bool { return s.Ingress().Error == "warren ingress has exited" })
	eventually(t, "it has recovered", func() bool { return s.Ingress().Error == "" })
	expect(t, "request", m.get(), "200 ok")
}

func TestUpgradeFailsNoRequest(t *testing.T) {
	t.Parallel()
	arrived, release, answer := make(chan bool), make(chan bool), make(chan string)
	var requests atomic.Int64
	m, old := newMachine(t), startTask(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1); r.URL.Path == "/slow" {
			arrived <- true
			<-release
		}
		says("old")(w, r)
	})
	certificate := sealed("a", "")
	s, stop := m.startWarren("1")
	m.apply(s, serving(old, certificate))
	first, load := m.pid.Load(), startLoad(t, m.plain.String())
	go func() { answer <- newClient(t, "h2", "", m.secure.String()).do("GET", "/slow", nil) }()
	await(t, "the slow request arrives", arrived)
	stop()

	s, _ = m.startWarren("2")
	if state := m.apply(s, serving(startTask(t, says("new")), certificate)); state.Error != "" || m.pid.Load() == first {
		t.Fatalf("the process was not replaced: %+v", state)
	}
	before := requests.Load()
	if load.more(); requests.Load() != before {
		t.Error("the old process starts requests after the change was applied")
	}
	close(release)
	expect(t, "request in flight", await(t, "it is answered", answer), "200 old")
	eventually(t, "the old process exits", func() bool { return !daemon.Running(m.runDir, replacedName) })
	load.more()
	load.stop()
}
