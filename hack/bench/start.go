package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// times are the phases of a start, measured from the commit.
type times struct{ committed, placed, starting, running, answered time.Duration }

// measureStart alternates between starting a task and a plain container, so that other load affects both alike.
func measureStart(ctx context.Context, b *bench) {
	n := b.startNode(ctx, b.network(), "start")
	p := newBareContainerd(ctx, b, n)
	var ours []times
	var theirs, guarded samples
	for i := range b.rounds(30, 15) + 2 {
		mine := n.startOne(ctx, fmt.Sprintf("one-%d", i))
		other := p.run(ctx, fmt.Sprintf("one-%d", i))
		third := p.run(ctx, fmt.Sprintf("guarded-%d", i), p.seccomp)
		if i >= 2 { // the first rounds read programs from the disk
			ours, theirs, guarded = append(ours, mine), append(theirs, other), append(guarded, third)
		}
	}
	reportStart(b, ours, theirs, guarded)
}

func reportStart(b *bench, ours []times, theirs, guarded samples) {
	pick := func(f func(times) time.Duration) (s samples) {
		for _, t := range ours {
			s = append(s, f(t))
		}
		return s
	}
	running := pick(func(t times) time.Duration { return t.running })
	n := len(ours)
	note := fmt.Sprintf("seen by a watch after: commit %.1f, placed %.1f, starting %.1f ms; p95 %.0f ms",
		milliseconds(pick(func(t times) time.Duration { return t.committed }).median()),
		milliseconds(pick(func(t times) time.Duration { return t.placed }).median()),
		milliseconds(pick(func(t times) time.Duration { return t.starting }).median()), milliseconds(running.quantile(0.95)))
	answered := pick(func(t times) time.Duration { return t.answered })
	b.report.add(
		row{Name: "apply to process running", Value: running.median().Seconds(), Unit: "s", Samples: n, Goal: 0.12, Note: note},
		row{Name: "containerd client alone", Value: theirs.median().Seconds(), Unit: "s", Samples: n,
			Note: fmt.Sprintf("interleaved; no network, no log, no seccomp; p95 %.0f ms", milliseconds(theirs.quantile(0.95)))},
		row{Name: "the same with the seccomp profile of tasks", Value: guarded.median().Seconds(), Unit: "s", Samples: n,
			Note: "interleaved; runc compiles it at each start"},
		row{Name: "a task against containerd alone", Value: running.median().Seconds() / theirs.median().Seconds(), Unit: "x", Samples: n, Max: 2, Hard: true},
		row{Name: "the same, both with seccomp", Value: running.median().Seconds() / guarded.median().Seconds(), Unit: "x", Samples: n},
		row{Name: "apply to HTTP answer", Value: answered.median().Seconds(), Unit: "s", Samples: n},
	)
}

// startOne applies a service with one task, follows it until it answers, and removes it.
func (n *node) startOne(ctx context.Context, name string) (t times) {
	w := n.watch(ctx)
	defer w.end()
	began := time.Now()
	n.create(ctx, service(name, 1))
	t.committed = time.Since(began)
	var task *v1.Task
	note := func(at *time.Duration, is bool) {
		if is && *at == 0 {
			*at = time.Since(began)
		}
	}
	w.until(func(v view) bool {
		for _, x := range v.tasks {
			task = x
			note(&t.placed, x.Spec.Node != "")
			note(&t.starting, x.Status.Phase == v1.TaskStarting || x.Status.PID > 0)
			note(&t.running, x.Status.PID > 0)
		}
		return t.running > 0
	})
	h := &http.Client{Transport: &http.Transport{DialContext: n.host.Dial, DisableKeepAlives: true}}
	check(await(ctx, time.Millisecond, func() error {
		a, err := h.Get("http://" + net.JoinHostPort(task.Status.Address, "8080") + "/healthz")
		if err == nil {
			err = a.Body.Close()
		}
		return err
	}))
	t.answered = time.Since(began)
	n.remove(ctx, name)
	return t
}

const (
	many     = 50
	parallel = 8 // concurrent starts on containerd alone
)

// measureReplicas alternates between starting many tasks at once and as many plain containers.
func measureReplicas(ctx context.Context, b *bench) {
	n := b.startNode(ctx, b.network(), "many")
	p := newBareContainerd(ctx, b, n)
	var ours, theirs, gone samples
	var commits, syncs []float64
	for i := range b.rounds(5, 2) {
		name := fmt.Sprintf("many-%d", i)
		before := n.diskWork(ctx)
		ours = append(ours, n.startMany(ctx, name))
		after := n.diskWork(ctx)
		gone = append(gone, timed(func() { n.remove(ctx, name) }))
		theirs = append(theirs, p.startMany(ctx, name))
		commits, syncs = append(commits, after.commits-before.commits), append(syncs, after.syncs-before.syncs)
	}
	k := len(ours)
	b.report.add(
		row{Name: fmt.Sprintf("%d replicas: apply to all ready", many), Value: ours.median().Seconds(), Unit: "s", Samples: k, Max: 3,
			Note: "status of the service says so"},
		row{Name: fmt.Sprintf("%d starts on containerd alone", many), Value: theirs.median().Seconds(), Unit: "s", Samples: k,
			Note: fmt.Sprintf("%d at once; the same seccomp profile, no network, no log", parallel)},
		row{Name: "commits meanwhile", Value: median(commits), Unit: "", Samples: k, Note: fmt.Sprintf("from apply to all ready, of all controllers; the log was synced %.0f times", median(syncs))},
		row{Name: "replicas against containerd alone", Value: ours.median().Seconds() / theirs.median().Seconds(), Unit: "x", Samples: k},
		row{Name: fmt.Sprintf("%d replicas: delete to all gone", many), Value: gone.median().Seconds(), Unit: "s", Samples: k},
	)
}

func (n *node) startMany(ctx context.Context, name string) time.Duration {
	w := n.watch(ctx)
	defer w.end()
	return timed(func() {
		n.create(ctx, service(name, many))
		w.until(func(v view) bool { s := v.services[name]; return s != nil && s.Status.Ready == many })
	})
}

// diskWork counts what the store has done since the node started.
type diskWork struct{ commits, syncs float64 }

// diskWork reads the node's metrics.
func (n *node) diskWork(ctx context.Context) (d diskWork) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(n.host.RunDir, "warren.sock"))
	}
	h := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	a := must(h.Get("http://warren/metrics"))
	defer a.Body.Close()
	lines := bufio.NewScanner(a.Body)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		v, err := strconv.ParseFloat(value, 64)
		switch {
		case err != nil:
		case name == "etcd_disk_wal_fsync_duration_seconds_count":
			d.syncs = v
		case strings.HasPrefix(name, `warren_store_commits_total{outcome="committed"`):
			d.commits = v
		}
	}
	check(lines.Err())
	return d
}

func (p *bareContainerd) startMany(ctx context.Context, name string) time.Duration {
	removes, errs := make([]func() error, many), make([]error, many)
	took := timed(func() {
		var work sync.WaitGroup
		slots := make(chan struct{}, parallel)
		for i := range many {
			slots <- struct{}{}
			work.Go(func() {
				_, removes[i], errs[i] = p.start(ctx, fmt.Sprintf("%s-%d", name, i), p.seccomp)
				<-slots
			})
		}
		work.Wait()
	})
	check(errs...)
	for _, remove := range removes {
		check(remove())
	}
	return took
}

// measureUpdate replaces three tasks with a readiness check one by one, with never fewer than three ready.
func measureUpdate(ctx context.Context, b *bench) {
	n, s := b.startNode(ctx, b.network(), "update"), service("web", 3)
	s.Spec.Readiness = &v1.Readiness{HTTP: &v1.HTTPCheck{Port: 8080}}
	n.create(ctx, s)
	awaitUpdated(ctx, n, 0)
	times := repeat(b.rounds(10, 3), func(i int) {
		s.Spec.Env = v1.Env{{Name: "ROUND", Value: fmt.Sprint(i)}}
		n.put(ctx, s)
		awaitUpdated(ctx, n, int64(i+2))
	})
	waits := 3 * s.Spec.MinHealthyTime()
	b.report.add(row{Name: "an update of 3 tasks, one by one", Value: times.median().Seconds(), Unit: "s", Samples: len(times),
		Note: fmt.Sprintf("p95 %.1f s", times.quantile(0.95).Seconds())})
	b.report.add(row{Name: "the same, against its waits for new tasks to stay ready", Value: float64(times.median()) / float64(waits), Unit: "x",
		Note: fmt.Sprintf("%s for each", s.Spec.MinHealthyTime())})
}

// awaitUpdated waits until the service has three ready tasks of this generation or a later one.
func awaitUpdated(ctx context.Context, n *node, generation int64) {
	must(find(ctx, n, "web", func(s *v1.Service) bool {
		st := s.Status
		return st.ObservedGeneration >= generation && st.Ready == 3 && st.Updated == 3 && st.Tasks == 3
	}))
}
