package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// peer is an orchestrator with one node.
type peer interface {
	// title returns its name, for the head of a column.
	title(ctx context.Context) string
	// programs returns the paths of what a node needs installed.
	programs() []string
	// machine returns the host and the daemon.
	machine() *node
	// deploy creates a service and returns when all its tasks are reported as ready.
	deploy(ctx context.Context, w workload)
	// undeploy deletes the only service and returns when its tasks are gone.
	undeploy(ctx context.Context, w workload)
	// settle does the work that the daemon has put off.
	settle(ctx context.Context)
	// logs returns what the tasks have printed.
	logs(ctx context.Context, w workload) string
	// restart starts the daemon after a kill.
	restart(ctx context.Context)
	// boot starts all daemons after a power cut.
	boot(ctx context.Context)
	// ready returns the number of tasks that are reported as ready.
	ready(ctx context.Context, w workload) (int, error)
}

// workload is a service of the demo image, which all peers get alike.
type workload struct {
	name     string
	replicas int
	checked  bool // whether it has a health check
	port     int  // that it has on the node, or 0
}

// demoPort is where the demo listens.
const demoPort = 8080

// The health check of a workload. Each peer sends the request in the cheapest way that it has.
const (
	checkPath        = "/healthz"
	checkInterval    = 5 * time.Second
	checkTimeout     = 5 * time.Second
	checkRetries     = 3
	checkStartPeriod = 30 * time.Second
)

const (
	peerCount = 3
	nomadHost = "nomad"
)

// figures are a value for each peer, Warren's first.
type figures [peerCount]float64

// contest measures the peers.
type contest struct {
	*standings
	peers [peerCount]peer
}

// measurePeers runs Warren, Docker Swarm and Nomad on this machine and measures them in turn, so that other load affects all alike.
func measurePeers(ctx context.Context, b *bench) {
	nomadProgram := b.prepareNomad(ctx)
	bed := b.network()
	n := must(b.startWarren(ctx, peerHost(bed, "warren"), "run", "--node-name", "warren"))
	c := &contest{standings: b.newStandings(),
		peers: [...]peer{&warren{n, b}, newSwarm(ctx, peerHost(bed, "swarm")), newNomad(ctx, peerHost(bed, nomadHost), nomadProgram)}}
	var sizes, boots figures
	for i, p := range c.peers {
		c.table.columns = append(c.table.columns, p.title(ctx))
		sizes[i], boots[i] = sizeOf(p.programs()...), p.machine().booted.Seconds()
		first := workload{name: "first", replicas: 1} // reads programs from the disk
		p.deploy(ctx, first)
		p.undeploy(ctx, first)
	}
	c.compare(row{Name: "Programs to install", Unit: "MiB"}, sizes[:])
	c.compare(row{Name: "New node started until it is ready", Unit: "s", Samples: 1}, boots[:])
	c.idle(ctx, false)
	c.idle(ctx, true)
	for _, checked := range []bool{false, true} {
		c.starts(ctx, 1, checked, b.rounds(3, 1))
		c.starts(ctx, b.rounds(many, 10), checked, b.rounds(3, 1))
	}
	c.kills(ctx)
	c.powerCuts(ctx, must(bed.AddHost("user")))
	c.conclude()
}

func peerHost(bed *testbed.Network, name string) *testbed.Host {
	h := must(bed.AddHost(name))
	check(mountRunDir(h))
	return h
}

// mountRunDir puts the run directory in memory, as /run is, until the host's power is off. On a disk, the files of each runc exec would
// count as written.
func mountRunDir(h *testbed.Host) error { return unix.Mount("tmpfs", h.RunDir, "tmpfs", 0, "mode=755") }

// awaitReady waits until all tasks of a workload are reported as ready.
func awaitReady(ctx context.Context, p peer, w workload, interval time.Duration) {
	check(await(ctx, interval, func() error {
		ready, err := p.ready(ctx, w)
		if err == nil && ready != w.replicas {
			err = fmt.Errorf("%s: %d of %d tasks of %s are ready", p.machine().host.Name, ready, w.replicas, w.name)
		}
		return err
	}))
}

// withCheck returns what the name of a row says about health checks.
func withCheck(checked bool) string {
	if checked {
		return " with a check"
	}
	return ""
}

// sizeOf returns the size of files together, in MiB.
func sizeOf(paths ...string) (sum float64) {
	for _, path := range paths {
		sum += float64(must(os.Stat(path)).Size()) / mib
	}
	return sum
}

// starts creates and deletes a service several times.
func (c *contest) starts(ctx context.Context, replicas int, checked bool, rounds int) {
	var up, down [peerCount]samples
	for round := range rounds {
		w := workload{name: fmt.Sprintf("s%d-%t-%d", replicas, checked, round), replicas: replicas, checked: checked}
		for i, p := range c.peers {
			up[i] = append(up[i], timed(func() { p.deploy(ctx, w) }))
			down[i] = append(down[i], timed(func() { p.undeploy(ctx, w) }))
		}
	}
	var created, deleted figures
	for i := range c.peers {
		created[i], deleted[i] = up[i].median().Seconds(), down[i].median().Seconds()
	}
	what := fmt.Sprintf("Service of %d%s", replicas, withCheck(checked))
	c.compare(row{Name: what + " created until it is ready", Unit: "s", Samples: rounds}, created[:])
	c.compare(row{Name: what + " deleted until it is gone", Unit: "s", Samples: rounds}, deleted[:])
}

// idle measures all at the same time, while each runs tasks that get no requests but those of their checks.
func (c *contest) idle(ctx context.Context, checked bool) {
	w := workload{name: fmt.Sprintf("idle-%t", checked), replicas: idleTasks, checked: checked}
	const window = 30 * time.Second // the period of Swarm's load: a shorter one may miss most of it
	for _, p := range c.peers {
		p.deploy(ctx, w)
		p.settle(ctx)
	}
	var from, to [peerCount]use
	var first [peerCount]checkCount
	for i, p := range c.peers {
		first[i] = countChecks(ctx, p, w)
	}
	sleep(ctx, time.Duration(c.rounds(20, 10))*time.Second) // also for the garbage that reading the logs has left
	for i, p := range c.peers {
		from[i] = p.machine().totalUsage()
	}
	sleep(ctx, window)
	for i, p := range c.peers {
		to[i] = p.machine().totalUsage()
	}
	var files [peerCount][]string
	for i, p := range c.peers {
		files[i] = writtenSince(p.machine().host.DataDir, from[i].at)
	}
	check(ctx.Err())
	what := fmt.Sprintf("%d idle tasks%s", idleTasks, withCheck(checked))
	var memory, processor, written, changed figures
	for i, p := range c.peers {
		n := p.machine()
		shims := n.memory(testbed.Shim)
		memory[i] = n.memory(testbed.Warren, testbed.Other) + shims
		processor[i], written[i] = to[i].cpuSince(from[i]), float64(to[i].written-from[i].written)/1024
		rate := must(countChecks(ctx, p, w).rateSince(first[i], w))
		c.note(i, row{Name: "Memory of the shims of " + what, Value: shims, Unit: "MiB"})
		c.note(i, row{Name: "Checks answered by " + what, Value: 60 * rate, Unit: "a minute"})
		others := slices.DeleteFunc(files[i], func(path string) bool { return filepath.Ext(path) == ".log" })
		changed[i] = float64(len(others))
		c.note(i, row{Name: "Written for " + what + ", including logs", Value: written[i], Unit: "KiB", Note: nameFiles(others)})
	}
	c.compare(row{Name: "Memory for " + what, Unit: "MiB"}, memory[:])
	c.compare(row{Name: "Processor for " + what, Unit: "% of a core"}, processor[:])
	if checked { // each check is logged, and when the kernel writes that back decides how often its page counts
		c.compare(row{Name: fmt.Sprintf("Changed in %.0f s for %s, besides their logs", window.Seconds(), what), Unit: "files"}, changed[:])
	} else {
		c.compare(row{Name: fmt.Sprintf("Written to disk in %.0f s for %s", window.Seconds(), what), Unit: "KiB"}, written[:])
	}
	for _, p := range c.peers {
		p.undeploy(ctx, w)
	}
}

// checkCount is how many health checks the tasks of a peer had answered at some time.
type checkCount struct {
	peer     string
	answered int
	at       time.Time
}

// countChecks asks the tasks and not the orchestrator: the demo logs each request.
func countChecks(ctx context.Context, p peer, w workload) checkCount {
	text, name := p.logs(ctx, w), p.machine().host.Name
	if n := strings.Count(text, "hello: listening on"); n != w.replicas { // or a missing log would pass for one without checks
		check(fmt.Errorf("%s: the logs show %d starts of %d tasks", name, n, w.replicas))
	}
	return checkCount{name, strings.Count(text, "GET "+checkPath), time.Now()}
}

// rateSince returns the checks per second, or an error if they are not those of the workload. All peers begin an interval when a check
// has ended, so a busy machine runs fewer.
func (c checkCount) rateSince(before checkCount, w workload) (float64, error) {
	rate := float64(c.answered-before.answered) / c.at.Sub(before.at).Seconds()
	due := float64(w.replicas) / checkInterval.Seconds()
	switch {
	case !w.checked && c.answered > 0:
		return 0, fmt.Errorf("%s has run %d health checks of a service without one", c.peer, c.answered)
	case w.checked && (rate < due*2/3 || rate > due*4/3):
		return 0, fmt.Errorf("%s runs %.1f health checks a second instead of %.1f", c.peer, rate, due)
	}
	return rate, nil
}

// totalUsage returns what all processes of the host have used, those of tasks too. One that has ended counts for its parent, so the sum has
// the commands of checks and each runc that has started one. Files that were deleted before they reached the disk do not count.
func (n *node) totalUsage() use {
	const tick = time.Second / 100 // USER_HZ on every Linux that Go runs on
	pids := n.processes()
	u := use{at: time.Now()}
	for _, pid := range pids {
		p, _ := procfs.NewProc(pid) // one that has just ended reads as zero
		s, _ := p.Stat()
		io, _ := p.IO()
		u.cpu += processClock(pid) + time.Duration(s.CUTime+s.CSTime)*tick
		u.written += int64(io.WriteBytes) - io.CancelledWriteBytes
	}
	return u
}

// processClock returns the processor time of a process, or 0 when it has ended. /proc counts in ticks, of which an idle node uses few.
func processClock(pid int) time.Duration {
	const scheduled = 2 // CPUCLOCK_SCHED, as clock_getcpuclockid(3) chooses
	var t unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|scheduled), &t)
	return time.Duration(t.Nano())
}

// memory returns the memory of the node's processes of these kinds, in MiB.
func (n *node) memory(kinds ...testbed.Kind) (sum float64) {
	for _, pid := range n.processes(kinds...) {
		p, _ := procfs.NewProc(pid) // one that has just ended reads as zero
		m, _ := p.ProcSMapsRollup()
		sum += float64(m.Pss) / mib
	}
	return sum
}

// kills kills each daemon with kill -9, starts it again, and counts the tasks that have another process then.
func (c *contest) kills(ctx context.Context) {
	w := workload{name: "kept", replicas: idleTasks}
	var restarted figures
	for i, p := range c.peers {
		p.deploy(ctx, w)
		n := p.machine()
		before := n.servers()
		check(syscall.Kill(n.pid, syscall.SIGKILL))
		<-n.ended
		p.restart(ctx)
		var after []int
		check(await(ctx, 200*time.Millisecond, func() error {
			ready, err := p.ready(ctx, w) // which at first is what was known before the kill
			if after = p.machine().servers(); err == nil && (ready != w.replicas || len(after) != w.replicas) {
				err = fmt.Errorf("%s: of %d tasks %d are ready and %d run", n.host.Name, w.replicas, ready, len(after))
			}
			return err
		}))
		ended := slices.DeleteFunc(before, func(pid int) bool { return slices.Contains(after, pid) })
		restarted[i] = float64(len(ended))
		p.undeploy(ctx, w)
	}
	c.compare(row{Name: "Tasks restarted by a `kill -9` of the daemon", Unit: fmt.Sprint("of ", w.replicas)}, restarted[:])
}

// servers returns the PIDs of the demo's servers.
func (n *node) servers() (pids []int) {
	for _, p := range must(n.host.Processes(testbed.Task)) {
		if slices.Equal(p.Args, []string{"/hello"}) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// warren is a node as a peer.
type warren struct {
	*node
	b *bench
}

func (*warren) title(context.Context) string { return "Warren" }

func (p *warren) programs() []string { return []string{p.b.warren} }

func (p *warren) machine() *node { return p.node }

func (p *warren) deploy(ctx context.Context, w workload) {
	s := service(w.name, w.replicas)
	if w.checked {
		s.Spec.Readiness = &v1.Readiness{HTTP: &v1.HTTPCheck{Path: checkPath, Port: demoPort}, Interval: new(meta.Duration(checkInterval)),
			Timeout: new(meta.Duration(checkTimeout)), Retries: checkRetries, StartPeriod: new(meta.Duration(checkStartPeriod))}
	}
	if w.port != 0 {
		s.Spec.Ports = []v1.ServicePort{{Port: w.port, TargetPort: demoPort, Publish: v1.PublishHost}}
	}
	watch := p.watch(ctx)
	defer watch.end()
	p.create(ctx, s)
	watch.until(func(v view) bool { return v.count(w.isReadyTask) == w.replicas })
}

func (w workload) isReadyTask(t *v1.Task) bool { return t.Spec.Service == w.name && t.Status.Ready }

func (p *warren) undeploy(ctx context.Context, w workload) { p.remove(ctx, w.name) }

func (p *warren) settle(ctx context.Context) { p.collectGarbage(ctx) }

func (p *warren) logs(ctx context.Context, w workload) string {
	return must(output(p.b.ctl(ctx, p.node, "logs", "service/"+w.name)))
}

func (p *warren) restart(ctx context.Context) { p.node = must(p.b.restart(ctx, p.node)) }

// boot shows Warren another boot ID, in a mount namespace of its own. With the same ID it would skip its checks for damaged files.
func (p *warren) boot(ctx context.Context) {
	disk := diskOf(p.host)
	id := filepath.Join(disk, "boot_id")
	check(os.WriteFile(id, []byte(rand.Text()), 0o444))
	log := must(os.Create(filepath.Join(disk, "log")))
	defer log.Close()
	cmd := p.host.Command(context.WithoutCancel(ctx), "unshare", "--mount", "sh", "-c",
		`mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`, id,
		filepath.Join(disk, "warren"), "run", "--data-dir", p.host.DataDir, "--run-dir", p.host.RunDir)
	cmd.Stdout, cmd.Stderr = log, log
	check(cmd.Start())
	go func() { _ = cmd.Wait() }()
}

func (p *warren) ready(ctx context.Context, w workload) (n int, err error) {
	all, _, err := p.Only("Task").List(ctx)
	for _, o := range all {
		if w.isReadyTask(o.(*v1.Task)) {
			n++
		}
	}
	return n, err
}
