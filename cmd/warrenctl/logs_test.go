package warrenctl

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/cmd/warrenctl/internal/tasks"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

func (n *live) tasks(names ...string) {
	n.t.Helper()
	for _, name := range names {
		x := meta.New[v1.Task](name)
		x.Spec.Service, x.Status.StartedAt = "web", ctltest.Noon
		if _, err := n.mem.Commit(n.t.Context(), store.Op{Verb: store.Put, Key: x.Key(), Object: x, Guard: store.Any}); err != nil {
			n.t.Fatal(err)
		}
	}
}

// stuckLogs has one task that says a line and then nothing for ever.
type stuckLogs struct{}

func (stuckLogs) ReadLogs(ctx context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error {
	for i := range 3 {
		if err := emit(host.LogLine{Time: ctltest.Noon.Add(time.Duration(i) * time.Second), Text: fmt.Sprintf("line %d", i)}); err != nil {
			return err
		}
		if task == "web-2" {
			<-ctx.Done()
			return ctx.Err()
		}
	}
	return nil
}

// TestSilentTask: one that does not answer is one line, and the rest is printed.
func TestSilentTask(t *testing.T) {
	was := tasks.SilenceTimeout
	t.Cleanup(func() { tasks.SilenceTimeout = was })
	tasks.SilenceTimeout = 2 * time.Second
	n := newLive(t, stuckLogs{})
	n.tasks("web-1", "web-2")
	n.run(false, "logs", "web-1", "web-2")
	if code := n.exit(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if got, want := n.out.String(), "web-1 | line 0\nweb-2 | line 0\nweb-1 | line 1\nweb-1 | line 2\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
	if got, want := n.err.String(), "no answer within 2s from web-2; the rest is missing\n"; got != want {
		t.Errorf("said %q, want %q", got, want)
	}
}

// TestSilentTasks: many that do not answer, as on a machine that was cut off, hold up no longer than one.
func TestSilentTasks(t *testing.T) {
	was := tasks.SilenceTimeout
	t.Cleanup(func() { tasks.SilenceTimeout = was })
	tasks.SilenceTimeout = time.Second
	n := newLive(t, mute{})
	args := []string{"logs"}
	for i := range 60 {
		args = append(args, fmt.Sprintf("web-%d", i))
	}
	n.tasks(args[1:]...)
	n.run(false, args...)
	if code := n.exit(); code != ctl.CodeFailed { // within 20 s, or the test ends
		t.Errorf("exit code %d", code)
	}
	if got := n.err.String(); strings.Count(got, "\n") != 1 || strings.Count(got, "web-") != 60 {
		t.Errorf("it says %q", got)
	}
}

// mute never answers.
type mute struct{}

func (mute) ReadLogs(ctx context.Context, _ string, _ host.LogOptions, _ func(host.LogLine) error) error {
	<-ctx.Done()
	return ctx.Err()
}

// awayLogs are those of tasks on a node that is away and comes back.
type awayLogs struct{ back chan struct{} }

func (a awayLogs) ReadLogs(ctx context.Context, task string, _ host.LogOptions, emit func(host.LogLine) error) error {
	select {
	case <-a.back:
		_ = emit(host.LogLine{Time: ctltest.Noon, Text: "here again"})
		<-ctx.Done()
		return ctx.Err()
	default:
		return fmt.Errorf("node n2 is not connected to n1: %w\ntry: warrenctl why node/n2", store.ErrUnavailable)
	}
}

// TestFollowOfANodeThatIsAway: one line for all of its tasks, and theirs when it is back.
func TestFollowOfANodeThatIsAway(t *testing.T) {
	a := awayLogs{make(chan struct{})}
	n := newLive(t, a)
	n.tasks("web-1", "web-2", "web-3")
	n.run(false, "logs", "-f", "web-1", "web-2", "web-3")
	n.prints(&n.err, "node n2 is not connected to n1")
	close(a.back)
	for _, task := range []string{"web-1", "web-2", "web-3"} {
		n.prints(&n.out, task+" | here again\n")
	}
	if got := n.err.String(); strings.Count(got, "\n") != 1 || !strings.HasSuffix(got, "; waiting for it\n") {
		t.Errorf("said %q", got)
	}
}

// brokenLogs breaks off between lines of the same time, and has a notice in it.
type brokenLogs struct{ calls *atomic.Int32 }

func (b brokenLogs) ReadLogs(ctx context.Context, _ string, o host.LogOptions, emit func(host.LogLine) error) error {
	call := b.calls.Add(1)
	for i := range 10 {
		line := host.LogLine{Time: ctltest.Noon.Add(time.Duration(i/4) * time.Second), Text: fmt.Sprintf("line %d", i)}
		if line.Time.Before(o.Since) {
			continue
		}
		if err := emit(line); err != nil {
			return err
		}
		if call == 1 && i == 5 {
			return fmt.Errorf("cut: %w", store.ErrUnavailable)
		}
	}
	_ = emit(host.LogLine{Time: ctltest.Noon, Stream: host.Notice, Text: "lines may be missing here"})
	<-ctx.Done()
	return ctx.Err()
}

// TestFollowOverBreak: each line once, also of those that share their time with the last one before the break.
func TestFollowOverBreak(t *testing.T) {
	n := newLive(t, brokenLogs{new(atomic.Int32)})
	n.tasks("web-1")
	n.run(false, "logs", "-f", "web-1")
	n.prints(&n.err, "task \"web-1\": lines may be missing here\n")
	n.prints(&n.out, "line 9\n")
	var want strings.Builder
	for i := range 10 {
		fmt.Fprintf(&want, "line %d\n", i)
	}
	if got := n.out.String(); got != want.String() {
		t.Errorf("printed %q", got)
	}
}

// lastLogs are those of a task that says something more while it is stopped.
type lastLogs struct{ removed chan struct{} }

func (l lastLogs) ReadLogs(ctx context.Context, task string, _ host.LogOptions, emit func(host.LogLine) error) error {
	_ = emit(host.LogLine{Time: ctltest.Noon, Text: "hello"})
	select {
	case <-l.removed:
		return emit(host.LogLine{Time: ctltest.Noon.Add(time.Second), Text: "bye"})
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TestFollowEnds: there is nothing to wait for when the service is gone, and its tasks have said their last.
func TestFollowEnds(t *testing.T) {
	l := lastLogs{make(chan struct{})}
	n := newLive(t, l)
	web := meta.New[v1.Service]("web")
	web.Spec.Image = "hello:1"
	if _, err := n.mem.Commit(t.Context(), store.Op{Verb: store.Put, Key: web.Key(), Object: web, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
	n.tasks("web-1-1")
	n.run(false, "logs", "-f", "service/web")
	n.prints(&n.out, "hello\n")
	if _, err := n.mem.Commit(t.Context(), store.Op{Verb: store.Delete, Key: web.Key(), Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
	close(l.removed)
	if code := n.exit(); code != ctl.CodeOK {
		t.Errorf("exit code %d", code)
	}
	if got := n.out.String(); got != "web-1-1 | hello\nweb-1-1 | bye\n" {
		t.Errorf("printed %q", got)
	}
}

// noKeptLogs are nodes that have only the logs of tasks that exist.
type noKeptLogs struct{ host.Logs }

func (noKeptLogs) List(context.Context, *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	return &rpc.ListLogsResponse{}, nil
}

func (n noKeptLogs) ListLocal(ctx context.Context, q *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	return n.List(ctx, q)
}

func (noKeptLogs) LastLines(context.Context, *rpc.LogQuery) (*rpc.LastLinesResponse, error) {
	return &rpc.LastLinesResponse{}, nil
}
