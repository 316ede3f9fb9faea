package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// LogFinder finds logs on all nodes, including those of removed tasks.
type LogFinder interface {
	// List returns the logs of all nodes, and ListLocal those of this one, for the manager that asks.
	List(ctx context.Context, q *rpc.LogQuery) (*rpc.ListLogsResponse, error)
	ListLocal(ctx context.Context, q *rpc.LogQuery) (*rpc.ListLogsResponse, error)
	// LastLines returns the end of the log that best explains a failure.
	LastLines(ctx context.Context, q *rpc.LogQuery) (*rpc.LastLinesResponse, error)
	// Logs reads a log by its ID, or by the name of its task.
	host.Logs
}

type logsServer struct {
	rpc.UnimplementedTaskLogsServer
	*Server
}

// ListLogs implements the API.
func (s logsServer) ListLogs(ctx context.Context, q *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	switch {
	case s.config.Logs == nil:
		return nil, notServed("logs of removed tasks")
	case TargetNode(ctx) != "":
		return s.config.Logs.ListLocal(ctx, q)
	}
	return s.config.Logs.List(ctx, q)
}

// LastLines implements the API.
func (s logsServer) LastLines(ctx context.Context, q *rpc.LogQuery) (*rpc.LastLinesResponse, error) {
	if s.config.Logs == nil {
		return nil, notServed("logs of removed tasks")
	}
	lines, err := s.config.Logs.LastLines(ctx, q)
	if err != nil {
		return nil, err
	}
	return s.permittedLines(ctx, lines)
}

// logReader returns what reads the log of a task, or one with an ID.
func (s *Server) logReader(ctx context.Context, task string) (host.Logs, error) {
	if err := s.checkLog(ctx, task); err != nil {
		return nil, err
	}
	if s.config.Logs != nil {
		return s.config.Logs, nil
	}
	return s.machines.ofTask(ctx, task, "logs")
}

// textLogs is a request for logs as plain text.
type textLogs struct {
	server    *Server
	of        meta.Key // the kind may be empty
	container string
	revision  string
	options   host.LogOptions

	mu  sync.Mutex // several tasks are followed at once
	out *sendQueue[[]byte]
}

// serveLogs writes the logs of a task, service, revision, Job or CronJob as plain text.
func (s *Server) serveLogs(w http.ResponseWriter, r *http.Request) error {
	options, err := parseLogOptions(r)
	if err != nil {
		return err
	}
	t := &textLogs{server: s, revision: r.URL.Query().Get("revision"), options: options}
	t.of.Name, t.container, _ = strings.Cut(r.PathValue("name"), "_")
	if word := r.PathValue("kind"); word != "" {
		kind, err := s.config.Kinds.Find(word)
		if err != nil {
			return rpc.Invalid("%v", err)
		}
		t.of.Kind = kind.Name
	}
	ctx, done := s.life.with(r.Context())
	defer done()
	stream := &httpStream{
		calls: s.calls, w: w, kind: "text/plain; charset=utf-8", queue: logQueue,
		asLine: func(err error) []byte { return []byte("error: " + err.Error() + "\n") },
	}
	return stream.run(r.Context(), func(out *sendQueue[[]byte]) error {
		t.out = out
		if s.config.Logs == nil || t.namesTask(ctx) {
			return t.write(ctx, v1.ContainerName(t.of.Name, t.container), "")
		}
		return t.writeAll(ctx)
	})
}

// namesTask reports whether the request is for a task that exists. Without the store, a node still has the logs of
// its own tasks.
func (t *textLogs) namesTask(ctx context.Context) bool {
	mayBeTask := t.of.Kind == "" || t.of.Kind == v1.TaskKind.Name
	if !mayBeTask || t.revision != "" {
		return false
	}
	_, err := t.server.config.Store.Get(ctx, meta.Key{Kind: v1.TaskKind.Name, Name: t.of.Name})
	return !errors.Is(err, store.ErrNotFound)
}

// writeAll writes one log after the other, the oldest first. Those that are followed are written side by side.
func (t *textLogs) writeAll(ctx context.Context) error {
	var found *rpc.ListLogsResponse
	q := &rpc.LogQuery{Of: rpc.ToKey(t.of), Revision: t.revision}
	err := t.server.calls.confine(ctx, rpc.TaskLogs_ListLogs_FullMethodName, q, func(ctx context.Context) (_ proto.Message, err error) {
		found, err = t.server.config.Logs.List(ctx, q)
		return found, err
	})
	if err != nil {
		return err
	}
	logs := slices.DeleteFunc(found.Logs, func(l *rpc.TaskLog) bool {
		return l.Name != v1.ContainerName(v1.TaskOf(l.Name), t.container)
	})
	if len(logs) == 0 {
		err := fmt.Errorf("logs of %q: %w", t.of.Name, store.ErrNotFound)
		for _, gap := range found.Gaps {
			err = fmt.Errorf("%w; %s", err, gap)
		}
		return err
	}
	for _, gap := range found.Gaps {
		if err := t.writeLine(ctx, "warren: "+gap); err != nil {
			return err
		}
	}
	var following sync.WaitGroup
	for _, l := range logs {
		if t.options.Follow && l.RemovedNanos == 0 {
			following.Go(func() { t.writeListed(ctx, l) })
		} else if ctx.Err() == nil {
			t.writeListed(ctx, l)
		}
	}
	following.Wait()
	return context.Cause(ctx)
}

// writeListed writes a log, or a line that says why it cannot: one node must not hide the logs of the others.
func (t *textLogs) writeListed(ctx context.Context, l *rpc.TaskLog) {
	prefix := ""
	if task := v1.TaskOf(l.Name); task != t.of.Name {
		prefix = task + " | "
	}
	if err := t.write(ctx, l.Id, prefix); err != nil && ctx.Err() == nil {
		reason, _, _ := strings.Cut(err.Error(), "\n")
		_ = t.writeLine(ctx, fmt.Sprintf("warren: lines of %s on node %s are missing: %s", l.Name, l.Node, reason))
	}
}

func (t *textLogs) write(ctx context.Context, id, prefix string) error {
	r := &rpc.LogsRequest{Task: id}
	return t.server.calls.confine(ctx, rpc.Warren_Logs_FullMethodName, r, func(ctx context.Context) (proto.Message, error) {
		return nil, t.copy(ctx, r.GetTask(), prefix)
	})
}

func (t *textLogs) copy(ctx context.Context, id, prefix string) error {
	logs, err := t.server.logReader(ctx, id)
	if err != nil {
		return err
	}
	return logs.ReadLogs(ctx, id, t.options, func(l host.LogLine) error {
		if l.Stream == host.Notice {
			l.Text = "warren: " + l.Text
		}
		return t.writeLine(ctx, prefix+l.Text)
	})
}

func (t *textLogs) writeLine(ctx context.Context, line string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.out.put(ctx, []byte(line+"\n"), 0)
}

func parseLogOptions(r *http.Request) (o host.LogOptions, err error) {
	if err := onlyParams(r, []string{"follow", "tail", "since", "previous", "revision"}); err != nil {
		return o, err
	}
	q := r.URL.Query()
	if o.Follow, err = parseFlag(q.Get("follow"), "follow"); err != nil {
		return o, err
	}
	if o.Previous, err = parseFlag(q.Get("previous"), "previous"); err != nil {
		return o, err
	}
	if o.Since, err = parseTime(q.Get("since"), "since"); err != nil {
		return o, err
	}
	tail, err := parseNumber(q.Get("tail"), "tail", -1)
	o.Tail = int(tail)
	return o, err
}
