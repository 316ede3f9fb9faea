package sim

import (
	"fmt"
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

// allowOneProcess fails the run if a process starts while any other one exists. Processes are slow to stop. It returns
// the nodes on which processes have started, in order.
func allowOneProcess(w *Cluster) *[]string {
	var starts []string
	for _, n := range w.nodes {
		n.machine.Behavior = func(host.Task) fake.Behavior { return fake.Behavior{StopTime: 8 * time.Second} }
		n.machine.StartFails = func() bool {
			for _, other := range w.nodes {
				for _, name := range other.machine.Names() {
					if s, _ := other.machine.Container(name); s.PID != 0 {
						w.fail("a process starts on %s while %s is %s on %s", n.name, name, s.Phase, other.name)
					}
				}
			}
			starts = append(starts, n.name)
			return false
		}
	}
	return &starts
}

func mounting(mounts ...v1.Mount) func(*v1.Service) {
	return func(s *v1.Service) { s.Spec.Mounts = mounts }
}

func volumeOf(name string, spec v1.VolumeSpec) *v1.Volume {
	v := meta.New[v1.Volume](name)
	v.Spec = spec
	return v
}

// mustSubmit delivers objects beside two Configs, so that no rename prunes more than half of the set.
func (s *site) mustSubmit(t *testing.T, objects ...meta.Object) {
	t.Helper()
	for _, name := range []string{"a", "b"} {
		c := meta.New[v1.Config](name)
		c.Spec.Data = map[string]string{"key": name}
		objects = append(objects, c)
	}
	for _, o := range objects {
		o.SetDefaults()
	}
	if err := s.submit(objects, nil); err != nil {
		t.Fatal(err)
	}
	run(t, s.Cluster, time.Minute)
}

// A renamed service starts when the old one has stopped, and where the data is.
func TestRenamedWriter(t *testing.T) {
	mounts := map[string]v1.Mount{
		"host path":     ownPath,
		"shared path":   sharedPath,
		"local volume":  {Path: "/data", Volume: "local"},
		"remote volume": {Path: "/data", Volume: "remote"},
	}
	for what, mount := range mounts {
		for seed, way := range []string{byApply, byGit, byKiosk, byBundle} {
			t.Run(what+" by "+way, func(t *testing.T) {
				s := newSite(uint64(seed), way)
				starts := allowOneProcess(s.Cluster)
				for i := range 4 {
					s.mustSubmit(t, Service(fmt.Sprint("db", i), "hello:1", 1, mounting(mount)),
						volumeOf("local", v1.VolumeSpec{Access: v1.ManyWriters}),
						volumeOf("remote", v1.VolumeSpec{Access: v1.ManyWriters, Driver: v1.DriverNFS, Source: "nas:/db"}))
				}
				if len(*starts) != 4 {
					t.Fatalf("starts = %v, want 4", *starts)
				}
				if nodes := slices.Compact(*starts); what == "host path" && len(nodes) != 1 {
					t.Errorf("it has run on %v, want one node", nodes)
				}
			})
		}
	}
}

// A renamed service finds its data even if the scheduler would prefer another node, or its own is away.
func TestRenamedWriterStaysWithData(t *testing.T) {
	s := newSite(1, byApply)
	starts := allowOneProcess(s.Cluster)
	s.mustSubmit(t, Service("db", "hello:1", 1, mounting(ownPath)))
	home := (*starts)[0]
	s.Cut(slices.Index(s.nodes, s.byName[home]), 3*time.Minute)
	run(t, s.Cluster, time.Minute)
	s.mustSubmit(t, Service("postgres", "hello:1", 1, mounting(ownPath)))
	settle(t, s.Cluster, 3*time.Minute)
	run(t, s.Cluster, time.Minute)
	if want := []string{home, home}; !slices.Equal(*starts, want) {
		t.Fatalf("starts = %v, want %v", *starts, want)
	}
	if got := s.tasksOf("postgres")[0].Spec.HostData; !slices.Equal(got, []string{ownPath.HostPath}) {
		t.Errorf("the task expects data at %q, want %s", got, ownPath.HostPath)
	}
	want := []v1.HostData{{Path: ownPath.HostPath, Service: "postgres", Slot: 1}}
	if got := s.check.nodes[home].Status.HostData; !slices.Equal(got, want) {
		t.Errorf("hostData = %v, want %v", got, want)
	}
}

// A writer that starts first stays on its node, and expects no data at a path that is new.
func TestWriterStartsFirstAtHome(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: time.Second})
	apply := func(mounts ...v1.Mount) {
		put(t, w, Service("db", "hello:1", 1, func(s *v1.Service) {
			s.Spec.Mounts, s.Spec.Update = mounts, &v1.Update{Order: v1.StartFirst}
		}))
		settle(t, w, time.Minute)
	}
	apply(ownPath)
	home := w.check.tasks["db-1-1"].Spec.Node
	w.check.leastReady = map[string]int{"db": 1}
	apply(ownPath, v1.Mount{Path: "/logs", HostPath: "/srv/logs"})
	next := w.check.tasks["db-1-2"]
	if v1.RequiredNode(next) != home || !slices.Equal(next.Spec.HostData, []string{ownPath.HostPath}) {
		t.Errorf("the successor belongs to %q and expects %q, want %s and %s",
			v1.RequiredNode(next), next.Spec.HostData, home, ownPath.HostPath)
	}
}

// No source starts a service on an empty volume in place of a renamed one.
func TestRenamedVolume(t *testing.T) {
	for _, way := range []string{byGit, byKiosk, byBundle} {
		s := newSite(1, way)
		starts := allowOneProcess(s.Cluster)
		for _, name := range []string{"data", "pgdata"} {
			db := Service("db", "hello:1", 1, mounting(v1.Mount{Path: "/data", Volume: name}))
			s.mustSubmit(t, db, volumeOf(name, v1.VolumeSpec{}))
		}
		said := s.set().Status.Conditions.Find(v1.ConditionApplied).Message
		if len(*starts) != 1 || !strings.Contains(said, "export data | warrenctl volume import pgdata - --node n00") {
			t.Errorf("by %s: %d starts, and the set says %q; want 1 and a refusal", way, len(*starts), said)
		}
	}
}

// A run that replaces another one, also that of a renamed CronJob, starts when that has stopped.
func TestReplacedRunsNeverOverlap(t *testing.T) {
	eitherWay(t, func(t *testing.T, s *cronSite, node string) {
		starts := allowOneProcess(s.Cluster)
		replaces := func(c *v1.CronJobSpec) {
			c.ConcurrencyPolicy = v1.ConcurrencyReplace
			c.JobTemplate.Mounts = []v1.Mount{sharedPath}
		}
		s.create("export", "* * * * *", "endless", node, replaces)
		s.pass(4*time.Minute + 50*time.Second)
		s.commit(store.Op{Verb: store.Delete, Key: s.cronJob("export").Key(), Guard: store.Any})
		s.create("report", "* * * * *", "endless", node, replaces)
		s.pass(time.Minute)
		if len(*starts) < 5 {
			t.Errorf("%d runs have started, want at least 5", len(*starts))
		}
	})
}

// A host path that one service gives to a new one has one writer at a time, on its node.
func TestHostPathChangesHands(t *testing.T) {
	s := newSite(1, byApply)
	s.mustSubmit(t, Service("app", "hello:1", 1, mounting(ownPath)))
	home := s.byName[s.tasksOf("app")[0].Spec.Node]
	home.machine.OnStart = func(task host.Task) {
		if old, _ := home.machine.Container("app-1-1"); task.Service == "db" && old.PID != 0 {
			t.Error("db starts while app still writes")
		}
	}
	s.mustSubmit(t, Service("app", "hello:2", 1, nil), Service("db", "hello:1", 1, mounting(ownPath)))
	if db := s.tasksOf("db"); len(db) != 1 || db[0].Spec.Node != home.name || !db[0].Status.Ready {
		t.Fatalf("tasks of db = %+v, want one that is ready on %s", db, home.name)
	}
}

// Warren does not guess which of two directories a renamed service means.
func TestAmbiguousRename(t *testing.T) {
	s := newSite(1, byApply)
	run(t, s.Cluster, 10*time.Second)
	s.mustSubmit(t, Service("a", "hello:1", 1, mounting(ownPath)), Service("b", "hello:1", 1, mounting(ownPath)))
	s.mustSubmit(t, Service("c", "hello:1", 1, mounting(ownPath)))
	said := s.check.services["c"].Status.Conditions.Find(v1.ConditionUpdated).Message
	if len(s.check.tasks) > 0 || !strings.Contains(said, "on the nodes n001, n002") {
		t.Fatalf("%d tasks, and the service says %q; want none, and both nodes", len(s.check.tasks), said)
	}
}

// The writer of a host path follows its volume, and expects the path to be brought along.
func TestWriterFollowsVolume(t *testing.T) {
	s := newSite(1, byApply)
	for _, node := range []string{"n001", "n002"} {
		s.mustSubmit(t, Service("db", "hello:1", 1, mounting(ownPath, v1.Mount{Path: "/db", Volume: "db"})),
			volumeOf("db", v1.VolumeSpec{Node: node}))
	}
	if db := s.tasksOf("db"); len(db) != 1 || db[0].Spec.Node != "n002" || len(db[0].Spec.HostData) != 1 {
		t.Fatalf("tasks = %+v, want one on n002 that expects data", db)
	}
}

// A service that gives its host path to a new dependency stops for it.
func TestHostPathGoesToDependency(t *testing.T) {
	s := newSite(1, byApply)
	s.mustSubmit(t, Service("app", "hello:1", 1, mounting(ownPath)))
	afterDB := func(s *v1.Service) { s.Spec.DependsOn = []v1.Dependency{{Service: "db"}} }
	s.mustSubmit(t, Service("app", "hello:2", 1, afterDB), Service("db", "hello:1", 1, mounting(ownPath)))
	for _, name := range []string{"app", "db"} {
		if st := s.check.services[name].Status; st.Ready != 1 || st.Updated != 1 {
			t.Errorf("%s has %d tasks ready and %d updated, want 1", name, st.Ready, st.Updated)
		}
	}
}

// A name that is used again follows the data, and does not return to where that once was.
func TestRenamedBackAfterMove(t *testing.T) {
	s := newSite(1, byApply)
	run(t, s.Cluster, 10*time.Second)
	s.mustSubmit(t, Service("db", "hello:1", 1, mounting(ownPath)))
	s.mustSubmit(t, Service("postgres", "hello:1", 1, mounting(ownPath)))
	s.mustSubmit(t)
	moved := Service("postgres", "hello:1", 1, mounting(ownPath))
	moved.Spec.Placement.Constraints = []string{"node.name == n003"}
	s.mustSubmit(t, moved)
	s.mustSubmit(t, Service("db", "hello:1", 1, mounting(ownPath)))
	if db := s.tasksOf("db"); len(db) != 1 || db[0].Spec.Node != "n003" {
		t.Fatalf("tasks = %+v, want one on n003", db)
	}
}
