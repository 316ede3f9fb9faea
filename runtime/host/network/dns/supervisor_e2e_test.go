//go:build e2e

package dns

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr/testr"
	"github.com/miekg/dns"

	"warren.io/warren/runtime/host/machine/daemon"
)

// TestMain also runs as the DNS server, which is this test program.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == ProcessName {
		self, err := daemon.Attach()
		if err == nil {
			err = Serve(self, os.Args[2:])
		}
		if err != nil {
			os.Stderr.WriteString(err.Error())
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// post is a running Supervisor.
type post struct {
	*Supervisor
	changes atomic.Int64
	leave   func()
}

func keep(t *testing.T, run, version string, at netip.Addr) (*post, error) {
	p := &post{Supervisor: &Supervisor{RunDir: run, Version: version, Log: testr.New(t)}}
	p.OnChange = func() { p.changes.Add(1) }
	err := p.ServeAt(at)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { p.Run(ctx); close(ended) }()
	p.leave = func() { cancel(); <-ended }
	return p, err
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not in time: %s", what)
		}
	}
}

// answers reports whether a process of this program's version answers.
func (p *post) answers() bool {
	_, err := p.Stats(context.Background())
	record, _ := os.ReadFile(filepath.Join(p.RunDir, "companions", ProcessName))
	return err == nil && bytes.Contains(record, []byte(`"version":"`+p.Version+` `))
}

// TestReplacedWithoutAGap: a newer program replaces an older one without losing a question.
func TestReplacedWithoutAGap(t *testing.T) {
	at, run := netip.MustParseAddr("127.0.0.154"), t.TempDir()
	t.Cleanup(func() { _ = daemon.StopAll(context.Background(), run) })
	names := ZoneFile{RunDir: run, Networks: func() []netip.Prefix { return nil }}
	if err := names.SetServices(t.Context(), someServices); err != nil {
		t.Fatal(err)
	}
	first, err := keep(t, run, "1", at)
	if err != nil {
		t.Fatal(err)
	}
	end, asked, failed := make(chan struct{}), 0, make(chan error, 1)
	go func() {
		defer close(failed)
		c := dns.Client{Timeout: patience}
		for {
			select {
			case <-end:
				return
			default:
			}
			m, _, err := c.Exchange(ask("web", "A"), netip.AddrPortFrom(at, port).String())
			if asked++; err != nil || m.Rcode != dns.RcodeSuccess {
				failed <- err
				return
			}
		}
	}()
	for _, version := range []string{"2", "2", "3"} {
		await(t, "names are answered", first.answers)
		first.leave()
		if first, err = keep(t, run, version, at); err != nil {
			t.Fatal(err)
		}
	}
	await(t, "names are answered", first.answers)
	close(end)
	if err, some := <-failed; some {
		t.Errorf("question %d: %v", asked, err)
	}
	t.Log(asked, "questions")
	first.leave()
}

// TestPortIsTaken: while another server has the port, tasks use those of the host.
func TestPortIsTaken(t *testing.T) {
	at, run := netip.MustParseAddr("127.0.0.155"), t.TempDir()
	t.Cleanup(func() { _ = daemon.StopAll(context.Background(), run) })
	other, err := net.ListenPacket("udp4", netip.AddrPortFrom(at, port).String())
	if err != nil {
		t.Fatal(err)
	}
	p, err := keep(t, run, "1", at)
	defer p.leave()
	if err == nil {
		t.Error("names are said to be answered by two")
	}
	other.Close()
	await(t, "the port is taken over", func() bool { return p.changes.Load() == 1 && p.ServeAt(at) == nil && p.answers() })
}

// TestSocketsStay: a later warren gets the sockets of a process that has run for long, and one that has opened its own keeps running.
func TestSocketsStay(t *testing.T) {
	at, run := netip.MustParseAddr("127.0.0.165"), t.TempDir()
	t.Cleanup(func() { _ = daemon.StopAll(context.Background(), run) })
	p := daemon.Program{Name: ProcessName, RunDir: run, Args: []string{run, at.String()}, Version: "1 " + at.String()}
	if _, err := p.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	k, err := keep(t, run, "1", at)
	if err != nil {
		t.Fatalf("beside a process with sockets of its own: %v", err)
	}
	await(t, "names are answered", k.answers)
	k.leave()

	if err := daemon.StopAll(t.Context(), run); err != nil {
		t.Fatal(err)
	}
	names := ZoneFile{RunDir: run, Networks: func() []netip.Prefix { return nil }}
	if err := names.SetServices(t.Context(), someServices); err != nil {
		t.Fatal(err)
	}
	defer func(env []string) { ProcessEnv = env }(ProcessEnv)
	ProcessEnv = []string{"GOGC=1"} // like after hours
	if k, err = keep(t, run, "1", at); err != nil {
		t.Fatal(err)
	}
	defer func() { k.leave() }()
	await(t, "names are answered", k.answers)
	c := dns.Client{Timeout: patience}
	for range 2000 {
		if _, _, err := c.Exchange(ask("web", "A"), netip.AddrPortFrom(at, port).String()); err != nil {
			t.Fatal(err)
		}
	}
	sockets, err := daemon.Files(run, ProcessName, 2)
	if err != nil || !ListenAt(sockets, at) {
		t.Errorf("the sockets after 2000 questions: %v %v", sockets, err)
	}
	CloseSockets(sockets)
}
