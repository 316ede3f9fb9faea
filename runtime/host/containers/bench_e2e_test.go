//go:build e2e

package containers

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/contrib/seccomp"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/oci"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images"
)

// TestStartLatency compares a start, from Set to the running process, with the same image through containerd's own client
// and its socket, alternating in one run. make bench-peers measures many starts at once.
func TestStartLatency(t *testing.T) {
	w := newHarness(t)
	plain := newPlain(t, w)
	const n = 15
	var ours, theirs []time.Duration
	for i := range n {
		theirs = append(theirs, plain.start(fmt.Sprintf("plain-%d", i)))
		name := fmt.Sprintf("ours-%d", i)
		began := time.Now()
		w.set(task(name, "sleep"))
		w.awaitPhase(name, host.Running)
		ours = append(ours, time.Since(began))
		w.set()
		w.awaitNone()
	}
	slices.Sort(ours)
	slices.Sort(theirs)
	t.Logf("p50 %v, p95 %v; containerd's client p50 %v, p95 %v", ours[n/2], ours[n*95/100], theirs[n/2], theirs[n*95/100])
	if ours[n/2] > 2*theirs[n/2] {
		t.Error("more than twice as slow")
	}
}

func TestMoreStartsThanSlots(t *testing.T) {
	w := newHarness(t)
	var many []host.Task
	for i := range min(2*cap(w.host.createSlots), 50) {
		many = append(many, task(fmt.Sprint("many-", i), "sleep"))
	}
	w.set(many...)
	w.await("all run", allIn(host.Running, len(many)))
	w.set()
	w.awaitNone()
	w.assertClean()
}

// plain starts containers in the way of containerd's examples.
type plain struct {
	t      *testing.T
	w      *harness
	ctx    context.Context
	client *client.Client
	image  client.Image
}

func newPlain(t *testing.T, w *harness) *plain {
	t.Helper()
	c, err := client.New(w.host.paths.Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	p := &plain{t: t, w: w, ctx: namespaces.WithNamespace(bg(), "warren"), client: c}
	if p.image, err = c.GetImage(p.ctx, "docker.io/library/prog:1"); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *plain) start(id string) time.Duration {
	p.t.Helper()
	began := time.Now()
	k, err := p.begin(id)
	if err != nil {
		p.t.Fatal(err)
	}
	took := time.Since(began)
	p.end(id, k)
	return took
}

func (p *plain) begin(id string) (client.Task, error) {
	c, err := p.client.NewContainer(p.ctx, id, client.WithNewSnapshot(id, p.image), client.WithSnapshotter(images.Snapshotter),
		client.WithRuntime(p.w.host.programs.Shim, &options.Options{BinaryName: p.w.host.programs.Runc, Root: p.w.host.paths.Runc}),
		client.WithNewSpec(oci.WithImageConfig(p.image), oci.WithProcessArgs("/prog", "sleep"), seccomp.WithDefaultProfile()))
	if err != nil {
		return nil, err
	}
	k, err := c.NewTask(p.ctx, cio.NullIO)
	if err != nil {
		return nil, err
	}
	return k, k.Start(p.ctx)
}

func (p *plain) end(id string, k client.Task) {
	p.t.Helper()
	if _, err := k.Delete(p.ctx, client.WithProcessKill); err != nil {
		p.t.Fatal(err)
	}
	c, err := p.client.LoadContainer(p.ctx, id)
	if err != nil {
		p.t.Fatal(err)
	}
	if err := c.Delete(p.ctx, client.WithSnapshotCleanup); err != nil {
		p.t.Fatal(err)
	}
}

// TestExistingContainerd works on the socket of a containerd that another host runs.
func TestExistingContainerd(t *testing.T) {
	owner := newHarness(t)
	w := emptyHarness(t)
	cfg := testConfig(w.data, w.run, "c1", func() {
		select {
		case w.changed <- struct{}{}:
		default:
		}
	})
	cfg.Socket = owner.host.paths.Socket
	h, err := Open(bg(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	w.host = h
	w.await("ready", func([]host.State) bool { return true })
	w.importImage()
	w.set(task("a", "sleep"), task("b", "exit", "3"))
	before := w.awaitPhase("a", host.Running)
	if s := w.awaitPhase("b", host.Exited); s.ExitCode != 3 {
		t.Errorf("%+v", s)
	}
	w.close()
	if w.host, err = Open(bg(), cfg); err != nil {
		t.Fatal(err)
	}
	if s := w.awaitPhase("a", host.Running); s.PID != before.PID {
		t.Errorf("%+v", s)
	}
	w.set()
	w.awaitNone()
	w.assertClean()
}
