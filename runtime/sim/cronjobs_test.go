package sim

import (
	"context"
	"errors"
	"maps"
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

// memLedger is a disk that survives everything, unless it is full.
type memLedger struct {
	records map[string][]byte
	full    bool
	saves   int
}

func (l *memLedger) Load() map[string][]byte { return maps.Clone(l.records) }

func (l *memLedger) Save(name string, data []byte) error {
	if l.full {
		return errors.New("no space left")
	}
	if l.records[name] = data; data == nil {
		delete(l.records, name)
	}
	l.saves++
	return nil
}

// cronSite is a cluster whose nodes have ledgers, and whose calendar can skip the time in which nothing is due.
type cronSite struct {
	*Cluster
	t       *testing.T
	skipped time.Duration
	ledgers []*memLedger
	// started has the last request for each task that was to start.
	started map[string]host.Task
}

func newCronSite(t *testing.T, c Config) *cronSite {
	c.Nodes, c.Managers, c.Lag, c.StepTime, c.SkipChecks = 3, 3, 50*time.Millisecond, 200*time.Millisecond, true
	s := &cronSite{Cluster: New(c), t: t, started: map[string]host.Task{}}
	for _, n := range s.nodes {
		l := &memLedger{records: map[string][]byte{}}
		s.ledgers = append(s.ledgers, l)
		equip := n.equip
		n.equip = func(a *equipment) {
			if equip != nil {
				equip(a)
			}
			a.Ledger, a.Wake = l, func(controller string) {
				n.engine.Enqueue(controller, "")
				n.engine.TakeRequests()
				n.activate()
			}
		}
		n.machine.OnStart = func(t host.Task) { s.started[t.Name] = t }
		n.machine.Behavior = func(t host.Task) fake.Behavior {
			return map[string]fake.Behavior{"quick": {Lives: 2 * time.Second}, "fails": {Lives: time.Second, ExitCode: 3}, "missing": {NoImage: true}}[t.Template.Image]
		}
		n.boot()
	}
	s.pass(5 * time.Second)
	return s
}

// today returns the true time.
func (s *cronSite) today() time.Time { return s.now.Add(s.skipped) }

func (s *cronSite) pass(d time.Duration) {
	s.t.Helper()
	if err := s.Run(d); err != nil {
		s.t.Fatalf("%s: %v", s.today().Format(time.DateTime), err)
	}
}

// skipTo advances the true time and all clocks at once, without the heartbeats in between.
func (s *cronSite) skipTo(at time.Time) {
	d := max(0, at.Sub(s.today()))
	s.skipped += d
	s.advanceClocks(d)
}

func (s *cronSite) advanceClocks(d time.Duration) {
	for _, m := range s.managers.all {
		m.skew += d
	}
	for _, a := range s.actors {
		a.skew += d
		a.activate()
	}
	for _, n := range s.nodes {
		n.wake()
	}
}

// reboot restarts a machine or only its agent. One that is cut off goes on with its copy of the store.
func (s *cronSite) reboot(i int, power bool) {
	n := s.nodes[i]
	var known []meta.Object
	snapshot := n.engine.Snapshot()
	snapshot.All(func(o meta.Object) { known = append(known, o) })
	n.stop(time.Second, power)
	s.pass(time.Second + 10*time.Millisecond)
	if n.cut {
		n.engine.Load(known, snapshot.Revision)
		n.loaded = true
		n.activate()
	}
}

// cutOff disconnects a node until the result is called.
func (s *cronSite) cutOff(i int) func() {
	n := s.nodes[i]
	n.severed++
	n.relink()
	return func() { n.severed--; n.relink() }
}

func (s *cronSite) create(name, schedule, image, node string, change func(*v1.CronJobSpec)) {
	c := meta.New[v1.CronJob](name)
	c.Spec.Schedule, c.Spec.Node, c.Spec.JobTemplate.Image = schedule, node, image
	if change != nil {
		change(&c.Spec)
	}
	s.commit(store.CreateOp(c))
}

// commit writes like a user, at the true time.
func (s *cronSite) commit(op store.Op) {
	s.t.Helper()
	s.check.writer = nil
	if _, err := store.Admit(s.store, v1.Kinds, s.today).Commit(context.Background(), op); err != nil {
		s.t.Fatal(err)
	}
	s.publish()
}

func (s *cronSite) cronJob(name string) *v1.CronJob {
	o, err := s.store.Get(context.Background(), meta.Key{Kind: "CronJob", Name: name})
	if err != nil {
		s.t.Fatal(err)
	}
	return o.(*v1.CronJob)
}

func (s *cronSite) edit(name string, change func(*v1.CronJobSpec)) {
	c := meta.CloneOf(s.cronJob(name))
	change(&c.Spec)
	s.commit(store.UpdateOp(c))
}

func (s *cronSite) remove(kind, name string) {
	s.commit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: kind, Name: name}, Guard: store.Any})
}

func (s *cronSite) jobsOf(cronJob string) (jobs []*v1.Job) {
	all, _, _ := s.store.List(context.Background())
	for _, o := range all {
		if j, ok := o.(*v1.Job); ok && j.Metadata.Labels[v1.CronJobLabel] == cronJob {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// runs returns how often each job of a CronJob was started, according to the machines. The tasks of these jobs are never restarted.
func (s *cronSite) runs(cronJob string) map[string]int {
	starts := map[string]int{}
	for _, n := range s.nodes {
		for incarnation, count := range n.machine.Starts {
			if task, _, _ := strings.Cut(incarnation, "@"); strings.HasPrefix(task, cronJob+"-") {
				starts[task] += count
			}
		}
	}
	runs := map[string]int{}
	for task, count := range starts {
		job, _, _ := strings.Cut(task, ".")
		runs[job] = max(runs[job], count)
	}
	return runs
}

func (s *cronSite) running() (all []string) {
	for _, n := range s.nodes {
		all = append(all, n.machine.Running()...)
	}
	return all
}

func (s *cronSite) expect(name, reason string, runs int, missed ...v1.MissReason) {
	s.t.Helper()
	st := &s.cronJob(name).Status
	var reasons []v1.MissReason
	for _, m := range st.Missed {
		reasons = append(reasons, m.Reason)
	}
	got := s.runs(name)
	twice := slices.ContainsFunc(slices.Collect(maps.Values(got)), func(n int) bool { return n > 1 })
	if ready := st.Conditions.Find(v1.ConditionReady); ready.Reason != reason || len(got) != runs || twice || !slices.Equal(reasons, missed) {
		s.t.Fatalf("%s: want %s, %d runs and missed %v; got %v, runs %v, missed %+v", name, reason, runs, missed, ready, got, st.Missed)
	}
}

// minutes passes the next n full minutes, and ends half a minute after the last.
func (s *cronSite) minutes(n int) {
	s.t.Helper()
	s.pass(s.today().Truncate(time.Minute).Add(time.Duration(n)*time.Minute + 30*time.Second).Sub(s.today()))
}

// eitherWay runs a test with a CronJob that is not bound, and with one that is.
func eitherWay(t *testing.T, test func(t *testing.T, s *cronSite, node string)) {
	for name, node := range map[string]string{"leader": "", "bound": "n001"} {
		t.Run(name, func(t *testing.T) { test(t, newCronSite(t, Config{Seed: 1}), node) })
	}
}

const everyMinute = "* * * * *"

func TestCronJobConcurrency(t *testing.T) {
	eitherWay(t, func(t *testing.T, s *cronSite, node string) {
		for name, policy := range map[string]v1.ConcurrencyPolicy{"allow": v1.ConcurrencyAllow, "forbid": v1.ConcurrencyForbid, "replace": v1.ConcurrencyReplace} {
			s.create(name, everyMinute, "endless", node, func(c *v1.CronJobSpec) { c.ConcurrencyPolicy = policy })
		}
		s.minutes(12)
		s.expect("allow", "Scheduled", 10, v1.MissTooManyActive)
		s.expect("forbid", "Scheduled", 1, v1.MissStillRunning)
		s.expect("replace", "Scheduled", 12)
		if st := s.cronJob("forbid").Status; len(s.running()) != 12 || len(s.jobsOf("replace")) != 1 || st.MissedTotal != 11 || len(st.Active) != 1 {
			t.Fatalf("running: %v; status: %+v", s.running(), st)
		}
		s.remove("Job", s.jobsOf("forbid")[0].Metadata.Name)
		s.remove("CronJob", "allow")
		s.remove("CronJob", "replace")
		if s.pass(20 * time.Second); len(s.running())+len(s.jobsOf("allow"))+len(s.jobsOf("forbid"))+len(s.check.tasks) > 0 {
			t.Fatalf("left after the deletions: %v, %v", s.running(), s.check.tasks)
		}
		s.minutes(1)
		s.expect("forbid", "Scheduled", 2, v1.MissStillRunning)
	})
}

func TestCronJobChanges(t *testing.T) {
	eitherWay(t, func(t *testing.T, s *cronSite, node string) {
		s.create("x", "0 12 * * *", "quick", node, nil)
		s.minutes(1)
		saves := s.ledgers[0].saves
		if before := s.Revision(); s.Run(10*time.Minute) != nil || s.Revision() != before || s.ledgers[0].saves != saves {
			t.Fatal("it writes between runs")
		}
		s.edit("x", func(c *v1.CronJobSpec) { c.Schedule = everyMinute })
		s.minutes(2)
		s.expect("x", "Scheduled", 2) // a new schedule has no past
		s.edit("x", func(c *v1.CronJobSpec) { c.Suspend = true })
		s.minutes(3)
		s.expect("x", "Suspended", 2)
		s.edit("x", func(c *v1.CronJobSpec) { c.Suspend = false })
		s.pass(10 * time.Second)
		s.expect("x", "Scheduled", 3, v1.MissSuspended)
		s.edit("x", func(c *v1.CronJobSpec) { c.StartingDeadlineSeconds = new(int64(20)) })
		s.pass(time.Second)
		s.PowerCut(3*time.Minute-15*time.Second, time.Second)
		s.minutes(3)
		s.pass(15 * time.Second)
		s.expect("x", "Scheduled", 3, v1.MissSuspended, v1.MissDown, v1.MissTooLate)
		s.minutes(1)
		s.remove("CronJob", "x")
		s.create("x", everyMinute, "quick", node, nil)
		s.minutes(5)
		s.expect("x", "Scheduled", 9)
		if jobs, st := s.jobsOf("x"), s.cronJob("x").Status; len(jobs) != 3 || len(s.check.tasks) != 3 || s.today().Sub(st.LastSuccessfulTime) > 30*time.Second {
			t.Errorf("%d jobs and %d tasks are kept; status: %+v", len(jobs), len(s.check.tasks), st)
		}
	})
}

func TestBoundCronJobWhileCutOff(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	scenario{s.Cluster}.keepSecret("old")
	putVolume(s.Cluster, "data", v1.VolumeSpec{})
	mounts := func(c *v1.CronJobSpec) {
		c.JobTemplate.Mounts, c.JobTemplate.BackoffLimit = []v1.Mount{{Secret: "db"}, {Volume: "data", Path: "/data"}}, new(1)
	}
	s.create("good", everyMinute, "quick", "n002", mounts)
	s.create("bad", everyMinute, "fails", "n002", mounts)
	s.pass(5 * time.Second)
	scenario{s.Cluster}.keepSecret("new")
	s.publish()
	s.pass(5 * time.Second)
	s.expect("good", "Scheduled", 0)
	n, digest := s.nodes[1], s.pushes.resolve("quick")
	n.machine.StartFails = func() bool {
		if running := n.machine.Running(); len(running) > 0 {
			t.Errorf("a second writer starts beside %v", running)
		}
		return false
	}
	heal := s.cutOff(1)
	s.minutes(3)
	s.pushes["quick"]++
	s.reboot(1, true)
	s.minutes(3)
	s.expect("good", "NodeNotHeard", 6)
	last := s.started[v1.RunName("good", s.today().Truncate(time.Minute))+".1"]
	if len(last.Sources) != 1 || !strings.Contains(last.Sources[0].Sealed, "bmV3") || len(last.Volumes) != 1 || last.ImageDigest != digest {
		t.Errorf("the last run had %+v", last)
	}
	heal()
	s.pass(20 * time.Second)
	s.expect("good", "Scheduled", 6)
	s.expect("bad", "Scheduled", 6)
	good, bad := s.jobsOf("good"), s.jobsOf("bad")
	if len(good) != 3 || len(bad) != 1 || v1.JobSummary(good[0]) != "Complete" || bad[0].Status.Failed != 2 || len(s.check.tasks) != 5 {
		t.Fatalf("the cluster shows %v and %v, with tasks %v", good, bad, s.check.tasks)
	}
	for name, task := range s.check.tasks {
		code := map[bool]int{true: 3}[strings.HasPrefix(name, "bad")]
		if _, kept := n.machine.Container(name); !kept || task.Status.ExitCode == nil || *task.Status.ExitCode != code || task.Status.StartedAt.IsZero() {
			t.Errorf("%s: has its logs: %t; status: %+v", name, kept, task.Status)
		}
	}
	if runs := s.cronJob("good").Status.Report.Runs; len(runs) > 0 || len(n.machine.Names()) != 5+2 {
		t.Errorf("the node keeps %v and %v", runs, n.machine.Names())
	}
}

func TestBoundCronJobHandsOver(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	s.create("x", everyMinute, "quick", "n001", nil)
	s.minutes(1)
	heal := s.cutOff(0)
	s.edit("x", func(c *v1.CronJobSpec) { c.Node = "n002" })
	s.minutes(2)
	s.expect("x", "HandingOver", 3)
	heal()
	s.minutes(1)
	if s.expect("x", "Scheduled", 4); len(s.nodes[0].machine.Starts) != 3 || len(s.nodes[1].machine.Starts) != 1 {
		t.Fatalf("started: %v and %v", s.nodes[0].machine.Starts, s.nodes[1].machine.Starts)
	}
	s.nodes[1].stop(time.Hour, true)
	s.edit("x", func(c *v1.CronJobSpec) { c.Node = "" })
	s.minutes(2)
	s.remove("Node", "n002")
	s.minutes(1)
	s.expect("x", "Scheduled", 5, v1.MissUnknown)
}

func TestBoundCronJobSaysWhatIsWrong(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	s.pass(5 * time.Second)
	s.create("nowhere", everyMinute, "quick", "n009", nil)
	s.create("x", everyMinute, "quick", "n001", nil)
	s.create("typo", "@daily", "missing", "n002", nil)
	s.minutes(1)
	s.expect("nowhere", "NodeMissing", 0, v1.MissNodeUnavailable)
	s.expect("typo", "NodeNotPrepared", 0)
	s.ledgers[0].full = true
	s.minutes(2)
	s.expect("x", "NodeNotPrepared", 1)
	s.ledgers[0].full = false
	s.pass(15 * time.Second)
	s.expect("x", "Scheduled", 2, v1.MissDown)

	heal := s.cutOff(0)
	s.minutes(1)
	s.ledgers[0].records["x"] = []byte("{damaged")
	s.reboot(0, true)
	heal()
	s.minutes(1)
	s.expect("x", "Scheduled", 4, v1.MissDown, v1.MissUnknown)
	s.setNodeSpec(0, gentle)
	s.minutes(1)
	s.expect("x", "NodeNotPrepared", 4, v1.MissDown, v1.MissUnknown, v1.MissNodeUnavailable)
}

func TestBoundNodeLacksAField(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	s.nodes[2].machine.Info.Version = meta.LastRelease
	s.reboot(2, false)
	s.pass(5 * time.Second)
	s.create("plain", "@yearly", "quick", "n003", nil)
	s.create("new", "@yearly", "quick", "n003", func(c *v1.CronJobSpec) { addNewValue(&c.JobTemplate.TaskTemplate) })
	s.minutes(1)
	s.expect("plain", "Scheduled", 0)
	s.expect("new", "EarlierRelease", 0)
}

func TestBoundJobIsStopped(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	s.create("x", everyMinute, "endless", "n001", func(c *v1.CronJobSpec) {
		c.ConcurrencyPolicy, c.JobTemplate.ActiveDeadlineSeconds = v1.ConcurrencyForbid, 55
	})
	s.minutes(1)
	job := s.jobsOf("x")[0].Metadata.Name
	s.remove("Task", job+".1")
	if s.pass(15 * time.Second); !slices.Equal(s.running(), []string{job + ".2"}) || s.check.tasks[job+".1"] != nil {
		t.Fatalf("after the deletion of its task: %v, %v", s.running(), s.check.tasks)
	}
	heal := s.cutOff(0)
	if s.pass(13 * time.Second); len(s.running()) > 0 {
		t.Fatalf("after the deadline: %v", s.running())
	}
	heal()
	s.pass(10 * time.Second)
	if result := v1.JobResult(s.jobsOf("x")[0]); result.Reason != v1.ReasonJobDeadlineExceeded {
		t.Errorf("result: %+v", result)
	}
}

func TestBoundCronJobOnRemoteVolume(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	for name, access := range map[string]v1.VolumeAccess{"many": v1.ManyWriters, "single": v1.SingleWriter} {
		putVolume(s.Cluster, name, v1.VolumeSpec{Driver: v1.DriverNFS, Source: "10.0.0.1:/" + name, Access: access})
		s.create(name, everyMinute, "quick", "n001", func(c *v1.CronJobSpec) { c.JobTemplate.Mounts = []v1.Mount{{Volume: name, Path: "/data"}} })
	}
	s.minutes(1)
	s.expect("many", "Scheduled", 1)
	s.expect("single", "Blocked", 0)
	if share := s.started[s.jobsOf("many")[0].Metadata.Name+".1"].Template.Mounts[0].Share; share == nil || share.Source != "10.0.0.1:/many" {
		t.Errorf("the task has share %+v", share)
	}
}
