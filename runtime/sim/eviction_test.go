package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// workload is the service app on a small node, mostly beside the service shop.
type workload struct {
	name       string
	app, shop  fake.Use
	disk, swap int64
	// poolStep is by how much the free space seems to drop now and then, as while a pool grows.
	poolStep int64
	isGuilty bool // app never stops taking what shop needs, or not in time
	optsOut  bool
	// isStateless leaves out the volumes.
	isStateless bool
	// isShopReadOnly leaves the shop no place to write.
	isShopReadOnly bool
	// isJob makes app a job, which tries again with a new task.
	isJob bool
	// stops is how often an innocent app may be stopped: it takes one to show that it cleans up.
	stops int
}

const workloadTime = 8 * time.Minute

// drawWorkload returns the kinds of workloads in turn, with random sizes and speeds. Those that fit beside a victim
// leave what the help says they must.
func drawWorkload(seed uint64) workload {
	rng := rand.New(rand.NewPCG(seed, 0))
	mib := func(least, most int64) int64 { return (least + rng.Int64N(most-least+1)) * mebibyte }
	calm := time.Duration(2+rng.IntN(20)) * time.Second
	idle := fake.Use{Memory: mib(5, 400)}
	busy := fake.Use{Memory: idle.Memory, Writes: databaseWrites}
	opensLate := fake.Use{Memory: idle.Memory, Writes: databaseWrites, Calm: 5 * time.Minute}
	reader := fake.Use{Memory: idle.Memory, Mapped: 2 * memorySize}
	disk, room, swap := mib(1024, 2400), memorySize-idle.Memory, mib(512, 1024)
	writes := func(total int64) fake.Use {
		return fake.Use{Memory: mebibyte, Calm: calm, Writes: mib(10, 300), MaxStored: total}
	}
	grows := func(total int64) fake.Use {
		return fake.Use{Memory: mebibyte, Calm: calm, Leak: mib(4, 30), MaxMemory: total}
	}
	queue := func(total int64) fake.Use {
		return fake.Use{Memory: mebibyte, Writes: mib(20, 40), MaxStored: total, DrainsAt: start.Add(3 * time.Minute)}
	}
	export := func(total int64) fake.Use {
		u := writes(total)
		u.StartsAnew, u.Writes = true, mib(15, 100)
		return u
	}
	all := []workload{
		{name: "a temporary file", app: writes(mib(400, 599)), disk: 600 * mebibyte},
		{name: "a queue on a disk of its own", app: queue(mib(150, 199)), shop: idle, disk: 200 * mebibyte, isShopReadOnly: true},
		{name: "a dump beside a read-only shop", app: writes(disk - mib(1, 50)), shop: idle, disk: disk, isShopReadOnly: true},
		{name: "a recorder beside a till before its first sale", app: writes(0), shop: opensLate, disk: disk, isGuilty: true},
		{name: "a model at 96 %", app: fake.Use{Memory: room - memorySize/25}, shop: idle, isStateless: true},
		{name: "a migration at 96 %", app: grows(room - memorySize/25), shop: idle, isStateless: true, isJob: true},
		{name: "a dump beside a writer", app: writes(disk - mib(85, 300)), shop: busy, disk: disk},
		{name: "a growing pool", app: writes(1400 * mebibyte), shop: busy, disk: 2400 * mebibyte, poolStep: mib(256, 768)},
		{name: "a cache", app: grows(room - mib(25, 100)), shop: idle},
		{name: "a cache without a volume", app: grows(room - mib(22, 100)), shop: idle, isStateless: true},
		{name: "a lone cache", app: grows(memorySize - mib(9, 50))},
		{name: "a cache beside a mapped file", app: grows(room - mib(25, 35)), shop: reader},
		{name: "a cache that needs swap", app: grows(room + swap/3), shop: idle, swap: swap},
		{name: "an opt-out that takes the last memory", app: grows(room - mib(0, 15)), shop: idle, optsOut: true},
		{name: "an opt-out that takes the last space", app: writes(disk - mib(3, 60)), shop: busy, disk: disk, optsOut: true},
		{name: "an export that barely fits", app: export(disk - mib(24, 85)), shop: busy, disk: disk, stops: 1},
		{name: "an export that does not fit", app: export(0), shop: busy, disk: disk, isGuilty: true},
		{name: "a leaking browser", app: grows(0), shop: idle, isGuilty: true, isStateless: true},
		{name: "a leaking database", app: grows(0), shop: idle, isGuilty: true},
		{name: "a leak into swap", app: grows(0), shop: idle, swap: swap, isGuilty: true},
		{name: "a recorder", app: writes(0), shop: busy, disk: disk, isGuilty: true},
		{name: "a job that records", app: writes(0), shop: busy, disk: disk, isGuilty: true, isJob: true},
		{name: "a job whose queue overflows", app: queue(0), shop: busy, disk: disk, isGuilty: true, isJob: true},
		{name: "a job that barely fits", app: export(disk - mib(24, 85)), shop: busy, disk: disk, stops: 1, isJob: true},
		{name: "a queue that overflows", app: queue(0), shop: busy, disk: disk, isGuilty: true},
	}
	return all[seed%uint64(len(all))]
}

// workloadResult is what has become of a workload.
type workloadResult struct {
	ends                     map[string]int // of processes, by service
	evictions                int
	outages                  []time.Duration // of app, that have ended
	runsAtEnd                bool
	freeDisk                 int64 // at the end
	leastMemory, leastOnDisk int64
}

func (x workload) start(seed uint64) *Cluster {
	w := New(Config{Seed: seed, Nodes: 1, SkipChecks: true})
	m, uses := w.nodes[0].machine, map[string]fake.Use{"app": x.app, "shop": x.shop}
	uses[v1.JobService("app")] = x.app
	m.MemorySize, m.SwapSize, m.DiskSize = memorySize+x.swap, x.swap, x.disk
	m.Behavior = func(t host.Task) fake.Behavior { return fake.Behavior{Use: uses[t.Service]} }
	for _, name := range []string{"shop", "app"} {
		if uses[name].Memory == 0 {
			continue
		}
		s := Service(name, name+":1", 1, nil)
		s.Spec.ReadOnlyRootFilesystem = x.isShopReadOnly && name == "shop"
		if !x.isStateless && !s.Spec.ReadOnlyRootFilesystem {
			s.Spec.Mounts = []v1.Mount{{Volume: name, Path: "/data"}}
		}
		if x.optsOut && name == "app" {
			s.Spec.Eviction = v1.EvictionNever
		}
		w.mustCommit(store.CreateOp(volumeOf(name, v1.VolumeSpec{})))
		if x.isJob && name == "app" {
			w.mustCommit(store.CreateOp(jobLike(s)))
		} else {
			w.mustCommit(store.CreateOp(s))
		}
	}
	return w
}

func jobLike(s *v1.Service) *v1.Job {
	j := meta.New[v1.Job](s.Metadata.Name)
	j.Spec.Image, j.Spec.Mounts, j.Spec.BackoffLimit = s.Spec.Image, s.Spec.Mounts, new(20)
	j.Spec.Restart.Policy, j.Spec.Restart.Delay = v1.RestartNever, new(meta.Duration(time.Second))
	return j
}

// workloadOf returns app or shop.
func workloadOf(task string) string { return task[:strings.IndexAny(task, "-.")] }

func (x workload) run(seed uint64, evicts bool) (workloadResult, error) {
	w := x.start(seed)
	m := w.nodes[0].machine
	r := workloadResult{ends: map[string]int{}, leastMemory: m.MemorySize, leastOnDisk: x.disk}
	m.EvictionOff = !evicts
	m.OnStarve = func(task string, _ v1.SharedResource) { r.ends[workloadOf(task)]++ }
	var evictedAt time.Time
	m.OnEvict = func(task string, _ v1.SharedResource) {
		r.ends[workloadOf(task)]++
		r.evictions++
		r.leastMemory = min(r.leastMemory, m.FreeMemory())
		evictedAt = w.now
	}
	m.OnStart = func(host.Task) {
		if r.evictions > 0 {
			r.outages = append(r.outages, w.now.Sub(evictedAt))
		}
	}
	const tick = time.Second
	for i := range int64(workloadTime / tick) {
		m.DiskSize = x.disk - i%2*x.poolStep
		if err := w.Run(tick); err != nil {
			return r, err
		}
		r.freeDisk = m.FreeDisk()
		r.leastMemory, r.leastOnDisk = min(r.leastMemory, m.FreeMemory()), min(r.leastOnDisk, r.freeDisk)
		r.runsAtEnd = slices.ContainsFunc(m.Running(), func(task string) bool { return workloadOf(task) == "app" })
	}
	return r, nil
}

// compare returns the promise that eviction has broken, or "".
func (x workload) compare(with, without workloadResult) string {
	const seconds = 3 * time.Second
	fits := len(without.ends) == 0
	isUnfinished := x.app.StartsAnew && with.freeDisk < without.freeDisk-mebibyte
	isUnharmed := with.ends["app"] <= x.stops && with.ends["shop"] == 0
	completes := isUnharmed && with.runsAtEnd && !isUnfinished
	least := int64(24 * mebibyte)
	if x.app.StartsAnew { // until its next start
		least = 4 * mebibyte
	}
	switch {
	case without.evictions > 0:
		return "a node that has opted out stops nothing"
	case fits == x.isGuilty:
		return "only the innocent workloads fit"
	case fits && !completes:
		return "what fits without eviction completes with it"
	case fits:
		return ""
	case with.ends["shop"] > 0:
		return "the shop is not hurt"
	case with.leastMemory < x.swap/8:
		return "the node does not wait for the swap to be full"
	case x.isStateless && with.leastMemory < memorySize/60:
		return "a leak leaves the others a part of their page cache"
	case len(with.outages) == 0 || with.outages[0] > seconds:
		return "the first try comes within seconds"
	case x.app.Leak > 0 && slices.Max(with.outages) > seconds:
		return "a leak restarts as after a crash"
	case x.disk > 0 && with.leastOnDisk < least:
		return "tries leave the others their room"
	case !x.app.DrainsAt.IsZero() && (!with.runsAtEnd || with.freeDisk < x.disk/2):
		return "no service stays down while it could run"
	}
	return ""
}

// TestEvictionAgainstNone runs innocent and guilty workloads with eviction and without.
func TestEvictionAgainstNone(t *testing.T) {
	each(t, func(seed uint64) error {
		x := drawWorkload(seed)
		with, err := x.run(seed, true)
		without, errWithout := x.run(seed, false)
		if err := errors.Join(err, errWithout); err != nil {
			return err
		}
		if promise := x.compare(with, without); promise != "" {
			return fmt.Errorf("broken: %s\n%+v\nwith eviction: %+v\nwithout: %+v", promise, x, with, without)
		}
		return nil
	})
}

func TestQueueDrainsAfterLongOutage(t *testing.T) {
	const outage = 3 * time.Hour
	queue := fake.Use{Memory: mebibyte, Writes: 10 * mebibyte, DrainsAt: start.Add(outage)}
	w := workload{app: queue, shop: fake.Use{Memory: mebibyte, Writes: 100}, disk: 1024 * mebibyte}.start(1)
	m := w.nodes[0].machine
	m.OnStarve = func(task string, _ v1.SharedResource) { t.Errorf("%s has found the disk full", task) }
	must(t, w.Run(outage+6*time.Minute))
	if m.FreeDisk() < m.DiskSize/2 {
		t.Errorf("the queue has not drained: %s", w.check.tasks["app-1-1"].Status.Message)
	}
}

// Each try of this queue takes 5 MiB before the node can stop it.
func TestCostlyTries(t *testing.T) {
	run := func(outage, length time.Duration) (*fake.Machine, v1.TaskStatus) {
		queue := fake.Use{Memory: mebibyte, Writes: 1000 * mebibyte, DrainsAt: start.Add(outage)}
		w := workload{app: queue, shop: fake.Use{Memory: mebibyte, Writes: 100}, disk: 8192 * mebibyte}.start(1)
		m := w.nodes[0].machine
		m.OnStarve = func(task string, _ v1.SharedResource) { t.Errorf("%s has found the disk full", task) }
		must(t, w.Run(length))
		return m, w.check.tasks["app-1-1"].Status
	}
	if m, st := run(20*time.Minute, time.Hour); m.FreeDisk() < m.DiskSize/2 {
		t.Errorf("the queue has not drained after a short outage: %s", st.Message)
	}
	if _, st := run(24*time.Hour, 12*time.Hour); !strings.Contains(st.Message, start.Format("again at 2006-01-")) {
		t.Errorf("message = %q, want the date of the next try", st.Message)
	}
}

func TestShopKeepsItsRoomAtNight(t *testing.T) {
	recorder := fake.Use{Memory: mebibyte, Calm: 2 * time.Hour, Writes: mebibyte / 2}
	shop := fake.Use{Memory: mebibyte, Writes: databaseWrites, MaxStored: mebibyte} // it rests after four minutes
	w := workload{app: recorder, shop: shop, disk: 1024 * mebibyte}.start(1)
	must(t, w.Run(8*time.Hour))
	if free := w.nodes[0].machine.FreeDisk() / mebibyte; free < 24 || free > 64 {
		t.Errorf("%d MiB are free in the morning, want 24 to 64", free)
	}
}

func TestVictimBetweenTwoAttempts(t *testing.T) {
	for _, exitCode := range []int{1, 0} {
		recorder := fake.Use{Memory: mebibyte, Calm: 2 * time.Minute, Writes: 100 * mebibyte}
		w := workload{app: recorder, disk: 1024 * mebibyte}.start(1)
		m := w.nodes[0].machine
		behaviors := map[string]fake.Behavior{"app": {Use: recorder}, "db": {Lives: time.Second, ExitCode: exitCode}}
		m.Behavior = func(t host.Task) fake.Behavior { return behaviors[t.Service] }
		db := Service("db", "db:1", 1, nil)
		db.Spec.Mounts = []v1.Mount{{Volume: "db", Path: "/data"}}
		db.Spec.Restart.Policy = v1.RestartOnFailure
		w.mustCommit(store.CreateOp(volumeOf("db", v1.VolumeSpec{})))
		w.mustCommit(store.CreateOp(db))
		must(t, w.Run(140*time.Second))
		if isProtected := m.FreeDisk() >= 24*mebibyte; isProtected != (exitCode != 0) {
			t.Errorf("beside a writer that has exited with code %d, %d MiB are free", exitCode, m.FreeDisk()/mebibyte)
		}
	}
}

func TestHoldEndsWithItsVictim(t *testing.T) {
	recorder := fake.Use{Memory: mebibyte, Calm: time.Minute, Writes: 300 * mebibyte}
	w := workload{app: recorder, shop: fake.Use{Memory: mebibyte, Writes: 100}, disk: 1024 * mebibyte}.start(1)
	m := w.nodes[0].machine
	hold := func() time.Duration {
		c, _ := m.Container("app-1-1")
		return c.ExitedAt.Add(c.Hold).Sub(w.now)
	}
	for hold() < 4*time.Minute {
		must(t, w.Run(10*time.Second))
		if w.now.Sub(start) > time.Hour {
			t.Fatal("the recorder is never held for long")
		}
	}
	hasStarted := false
	m.OnStart = func(host.Task) { hasStarted = true }
	w.mustCommit(store.DeleteOp(w.check.services["shop"]))
	must(t, w.Run(2*time.Minute))
	if !hasStarted {
		t.Errorf("the recorder is held for another %s without a victim", hold())
	}
}

func TestOptOutEndsTheFailure(t *testing.T) {
	export := fake.Use{Memory: mebibyte, Writes: 100 * mebibyte, MaxStored: 1020 * mebibyte, StartsAnew: true}
	w := workload{app: export, shop: fake.Use{Memory: mebibyte, Writes: 100}, disk: 1024 * mebibyte}.start(1)
	must(t, w.Run(5*time.Second))
	update := *w.check.services["app"]
	update.Spec.Image, update.Spec.Update = "app:2", &v1.Update{FailureAction: v1.Pause}
	w.mustCommit(store.UpdateOp(&update))
	must(t, w.Run(90*time.Second))
	s := *w.check.services["app"]
	if r := s.Status.Rollout; r == nil || !r.Failed {
		t.Fatalf("rollout = %+v, want it failed", r)
	}
	s.Spec.Eviction = v1.EvictionNever
	w.mustCommit(store.UpdateOp(&s))
	must(t, w.Run(time.Minute))
	if r := w.check.services["app"].Status.Rollout; r.Failed || r.Phase != v1.RolloutComplete {
		t.Errorf("rollout = %+v, want it complete", r)
	}
}

func TestOptOutRestartsNothing(t *testing.T) {
	use := fake.Use{Memory: mebibyte, Calm: time.Minute, Leak: 20 * mebibyte, MaxMemory: memorySize - 2*mebibyte}
	w := workload{app: use, shop: fake.Use{Memory: mebibyte}}.start(1)
	must(t, w.Run(30*time.Second))
	s := *w.check.services["app"]
	s.Spec.Eviction = v1.EvictionNever
	w.mustCommit(store.UpdateOp(&s))
	must(t, w.Run(3*time.Minute))
	if task := w.check.tasks["app-1-1"]; task == nil || !task.Status.Ready || task.Status.Restarts > 0 {
		t.Errorf("task = %+v, want its first process", task)
	}
}
