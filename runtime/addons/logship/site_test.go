package logship

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/logstore"
	"warren.io/warren/runtime/host/containers/tasklog"
)

// lineCost is the traffic of each line.
const lineCost = 100

// site is a node with real files and a fake receiver. Its timers run a thousand times as fast.
type site struct {
	*testing.T
	dir      string
	logs     *logstore.Store
	node     *Node
	object   *v1.LogShipper
	fileSize int64
	written  map[string]int
	wakeups  atomic.Int64

	mu       sync.Mutex
	now      uptime
	answer   answer
	received map[string][]string // by container
}

type answer func(context.Context, []logRecord) exportResult

func accept(context.Context, []logRecord) exportResult { return exportResult{} }

func refuse(context.Context, []logRecord) exportResult {
	return exportResult{Err: errors.New("connection refused")}
}

type receiver struct {
	*site
	traffic *atomic.Int64
}

func (receiver) Size(logRecord) int64 { return lineCost }
func (receiver) Overhead() int64      { return 0 }
func (receiver) Close()               {}

func (r receiver) Export(ctx context.Context, batch []logRecord) exportResult {
	var answer answer
	r.locked(func() { answer = r.answer })
	result := answer(ctx, batch)
	if result.Err == nil && !result.TooLarge {
		r.traffic.Add(int64(lineCost * len(batch)))
		r.locked(func() {
			for _, record := range batch[result.Rejected:] {
				r.received[record.Source.Container] = append(r.received[record.Source.Container], record.Text)
			}
		})
	}
	return result
}

func newSite(t *testing.T, a answer) *site {
	t.Parallel()
	s := &site{T: t, dir: t.TempDir(), answer: a, written: map[string]int{}, received: map[string][]string{}}
	s.logs = logstore.New(filepath.Join(s.dir, "logs"))
	s.object = meta.New[v1.LogShipper]("office-n1")
	s.object.Spec.Settings.DailyBudget = 100 << 20
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) setAnswer(a answer) { s.locked(func() { s.answer = a }) }

func (s *site) stateFile() string { return filepath.Join(s.dir, "state", "office-n1.json") }

func (s *site) start() {
	s.node = New(Config{Logs: s.logs, Dir: filepath.Dir(s.stateFile()), OnChange: func() {}})
	s.node.config.AuditDir = filepath.Join(s.dir, "audit")
	s.node.second = time.Millisecond
	s.node.newExporter = func(c exportConfig) (exporter, error) { return receiver{s, c.Traffic}, nil }
	s.node.uptime = func() (now uptime) {
		s.wakeups.Add(1)
		s.locked(func() { now = s.now })
		return now
	}
	s.Cleanup(s.node.Close)
	s.change(func(*v1.LogShipperSpec) {})
}

func (s *site) change(edit func(*v1.LogShipperSpec)) {
	s.object = meta.CloneOf(s.object)
	edit(&s.object.Spec)
	s.node.Ship([]*v1.LogShipper{s.object})
	s.await("a report", func() bool { return len(s.node.Reports()) > 0 })
}

func (s *site) savedState() string {
	data, err := os.ReadFile(s.stateFile())
	s.must(err)
	return string(data)
}

// crash stops the node without what it would save at its end.
func (s *site) crash() {
	saved := s.savedState()
	s.node.Close()
	s.must(os.WriteFile(s.stateFile(), []byte(saved), 0o600))
}

// write appends numbered lines to the log of a service's only container. Each takes 50 bytes.
func (s *site) write(name string, lines int) {
	s.must(s.logs.SetOrigin(name, 1, host.LogOrigin{Workload: meta.Key{Kind: "Service", Name: name}}))
	var text strings.Builder
	for range lines {
		s.written[name]++
		fmt.Fprintf(&text, "%09d\n", s.written[name])
	}
	log := tasklog.New(filepath.Join(s.dir, "logs", name), s.fileSize, 0)
	log.Copy("stdout", strings.NewReader(text.String()))
	log.Close()
}

func (s *site) pruneTo(size int64) {
	var pruner sync.WaitGroup
	pruner.Go(func() { s.logs.Run(s.Context(), host.LogRetention{Age: time.Hour, Size: size}, logr.Discard()) })
	s.Cleanup(pruner.Wait)
}

func (s *site) status() (status v1.LogShipperStatus) {
	for _, o := range s.node.Reports() {
		status = o.Status
	}
	return status
}

func (s *site) await(what any, ok func() bool) {
	s.Helper()
	for began := time.Now(); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.Fatalf("status = %+v, want %+v", s.status(), what)
		}
	}
}

func (s *site) awaitLines(want v1.LogCounts) {
	s.Helper()
	s.await(want, func() bool { return s.status().Lines == want })
}

func (s *site) awaitReason(condition, want string) {
	s.Helper()
	s.await(want, func() bool { return s.status().Conditions.Find(condition).Reason == want })
}

// hasReceived requires exactly these lines of a container, once and in order.
func (s *site) hasReceived(name string, first, last int) {
	s.Helper()
	var got []string
	s.locked(func() { got = s.received[name] })
	if len(got) != last-first+1 {
		s.Fatalf("%s: received %d lines, want %d to %d", name, len(got), first, last)
	}
	for i, text := range got {
		if text != fmt.Sprintf("%09d", first+i) {
			s.Fatalf("%s: received line %s, want %d", name, text, first+i)
		}
	}
}
