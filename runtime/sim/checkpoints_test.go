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
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// schemaSite has a till with two volumes. Each process writes the number in its tag to both, as the version of a schema.
type schemaSite struct {
	*site
	t *testing.T
	// log has "IMAGE finds N" for each start, without repetitions.
	log []string
	// edit changes the till of the next deployment. It may be nil.
	edit func(*v1.Service)
	// oneShot shares its volumes. It may be nil.
	oneShot *v1.Service
}

var schemaImages = map[string]fake.Behavior{
	"till:2-broken":    {Unready: true, Lives: time.Second, ExitCode: 1},
	"till:2-flaky":     {Lives: 40 * time.Second, ExitCode: 1},
	"till:2-short":     {Lives: 5 * time.Second, ExitCode: 1},
	"till:2-checked":   {Healthcheck: true, Unready: true, Lives: time.Second, ExitCode: 1},
	"migrate:2":        {Lives: 2 * time.Second},
	"migrate:2-broken": {Lives: 2 * time.Second, ExitCode: 1},
}

func newSchemaSite(t *testing.T, way string, edit func(*v1.Service)) *schemaSite {
	s := &schemaSite{site: newSite(1, way), t: t, edit: edit}
	for _, n := range s.nodes {
		var image string
		unwritten, onStart := map[string]bool{}, n.machine.OnStart
		n.machine.Behavior = func(task host.Task) fake.Behavior { return schemaImages[task.Template.Image] }
		n.machine.OnStart = func(task host.Task) {
			onStart(task)
			if image = task.Template.Image; len(task.Volumes) == 0 {
				s.note(image + " starts")
			}
			for _, v := range task.Volumes {
				unwritten[v.ID()] = true
			}
		}
		n.machine.OnWrite = func(id string, found int64) int64 {
			if !unwritten[id] {
				return found
			}
			if delete(unwritten, id); strings.HasPrefix(id, "data") {
				s.note(fmt.Sprint(image, " finds ", found))
				if wal, _ := n.machine.VolumeData(s.idOf("wal")); wal != found {
					s.fail("%s finds version %d of the data, and %d of its log", image, found, wal)
				}
			}
			_, tag, _ := strings.Cut(image, ":")
			return int64(tag[0] - '0')
		}
	}
	s.deploy("till:1")
	must(t, s.Run(6*time.Minute))
	s.log = nil
	return s
}

func (s *schemaSite) note(line string) {
	if len(s.log) == 0 || s.log[len(s.log)-1] != line {
		s.log = append(s.log, line)
	}
}

// deploy releases a till that waits for some jobs.
func (s *schemaSite) deploy(image string, jobs ...*v1.Job) {
	s.t.Helper()
	till := Service("till", image, 1, func(svc *v1.Service) {
		svc.Spec.Mounts = schemaMounts()
		svc.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
		for _, j := range jobs {
			svc.Spec.DependsOn = append(svc.Spec.DependsOn, v1.Dependency{Job: j.Metadata.Name})
		}
		if s.edit != nil {
			s.edit(svc)
		}
	})
	data, wal := meta.New[v1.Volume]("data"), meta.New[v1.Volume]("wal")
	all := []meta.Object{till, data, wal}
	if s.oneShot != nil {
		all, data.Spec.Access, wal.Spec.Access = append(all, s.oneShot), v1.ManyWriters, v1.ManyWriters
	}
	for _, j := range jobs {
		all = append(all, j)
	}
	for _, o := range all {
		o.SetDefaults()
	}
	must(s.t, s.submit(all, nil))
}

func schemaMounts() []v1.Mount {
	return []v1.Mount{{Path: "/data", Volume: "data"}, {Path: "/wal", Volume: "wal"}}
}

func schemaJob(image string) *v1.Job {
	j := oneShotJob("migrate", image).(*v1.Job)
	j.Spec.Mounts = schemaMounts()
	return j
}

func (s *schemaSite) volume(name string) *v1.Volume {
	o, err := s.store.Get(s.t.Context(), meta.Key{Kind: "Volume", Name: name})
	must(s.t, err)
	return o.(*v1.Volume)
}

func (s *schemaSite) idOf(name string) string { return v1.DataID(name, s.volume(name).Metadata.UID) }

func (s *schemaSite) home() *node { return s.byName[s.volume("data").Status.Node] }

// expect checks the starts within a time.
func (s *schemaSite) expect(d time.Duration, want ...string) {
	s.t.Helper()
	must(s.t, s.Run(d))
	if !slices.Equal(s.log, want) {
		s.t.Fatalf("starts: %q, want %q\n%s", s.log, want, s.describe())
	}
	s.log = nil
}

// expectSnapshots checks the versions of the data that snapshots have.
func (s *schemaSite) expectSnapshots(want ...int64) {
	s.t.Helper()
	for _, name := range []string{"data", "wal"} {
		if got := s.home().machine.SnapshotValues(s.idOf(name)); !slices.Equal(got, want) {
			s.t.Fatalf("the snapshots of %s have %v, want %v; status: %+v", name, got, want, s.volume(name).Status.Checkpoint)
		}
	}
}

func TestSnapshotLastsUntilTheVersionIsProven(t *testing.T) {
	s := newSchemaSite(t, byApply, nil)
	s.edit = func(svc *v1.Service) { svc.Spec.Args = []string{"-v"} }
	s.deploy("till:1")
	s.expect(time.Minute, "till:1 finds 1")
	s.expectSnapshots()

	s.deploy("till:2")
	s.expect(4*time.Minute, "till:2 finds 1")
	s.expectSnapshots(1)
	s.expect(2 * time.Minute)
	s.expectSnapshots()
	if got := s.volume("data").Status.Checkpoint; got != (v1.VolumeCheckpoint{}) {
		t.Errorf("status.checkpoint = %+v, want none", got)
	}
}

func TestUndoKeepsASnapshot(t *testing.T) {
	s := newSchemaSite(t, byApply, nil)
	s.deploy("till:2")
	s.expect(7*time.Minute, "till:2 finds 1")
	s.expectSnapshots()

	stored, err := s.store.Get(t.Context(), meta.Key{Kind: v1.ServiceKind.Name, Name: "till"})
	must(t, err)
	svc := stored.Clone().(*v1.Service)
	revisions, err := manifest.ListKinds(t.Context(), s.store, v1.RevisionKind.Name)
	must(t, err)
	to, err := manifest.UndoTarget(svc, manifest.RevisionsOf("till", revisions), 0)
	must(t, err)
	_, err = manifest.RestoreRevision(svc, to, false, func(meta.Key) meta.Object { return nil })
	must(t, err)
	s.check.writer = nil // it is the user
	_, err = s.store.Commit(t.Context(), store.UpdateOp(svc))
	must(t, err)
	s.publish()
	s.expect(2*time.Minute, "till:1 finds 2")
	s.expectSnapshots(2)
}

func TestRollbackRestoresHalfMigratedData(t *testing.T) {
	for _, way := range []string{byApply, byGit} {
		t.Run(way, func(t *testing.T) {
			s := newSchemaSite(t, way, nil)
			s.deploy("till:2-broken")
			s.expect(12*time.Minute, "till:2-broken finds 1", "till:2-broken finds 2", "till:1 finds 1")
			s.expectSnapshots(2)
			s.deploy("till:3")
			s.expect(7*time.Minute, "till:3 finds 1")
			s.expectSnapshots(2)
		})
	}
}

func TestRollbackKeepsAcknowledgedWrites(t *testing.T) {
	s := newSchemaSite(t, byApply, nil)
	s.deploy("till:2-flaky")
	s.expect(15*time.Minute, "till:2-flaky finds 1", "till:2-flaky finds 2", "till:1 finds 2")
	s.expectSnapshots(1) // the way back
	s.deploy("till:3")
	s.expect(7*time.Minute, "till:3 finds 1")
	s.expectSnapshots()
}

// Without a check a task gets requests from its start, so it may have acknowledged writes however soon it ends.
func TestRollbackKeepsWritesWithoutACheck(t *testing.T) {
	const imageCheck = `{"image":true}`
	for name, c := range map[string]struct{ healthcheck, image, want string }{
		"no check":          {"", "till:2-short", "till:1 finds 2"},
		"none in the image": {imageCheck, "till:2-short", "till:1 finds 2"},
		"one in the image":  {imageCheck, "till:2-checked", "till:1 finds 1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSchemaSite(t, byGit, func(svc *v1.Service) {
				svc.Spec.Readiness = nil
				svc.Metadata.Annotate(v1.AnnotationHealthcheck, c.healthcheck)
			})
			s.deploy(c.image)
			s.expect(15*time.Minute, c.image+" finds 1", c.image+" finds 2", c.want)
		})
	}
}

func TestUndoKeepsWritesThatTheNodeHasNotSeen(t *testing.T) {
	s := newSchemaSite(t, byApply, func(svc *v1.Service) { svc.Spec.Readiness = nil })
	s.deploy("till:2")
	for end := s.now.Add(time.Minute); len(s.log) == 0 && s.now.Before(end); {
		must(t, s.Run(time.Millisecond))
	}
	s.Reboot(slices.Index(s.nodes, s.home()), 5*time.Second)
	s.deploy("till:1")
	s.expect(5*time.Minute, "till:2 finds 1", "till:1 finds 2")
}

func TestFailedMigrationIsUndone(t *testing.T) {
	s := newSchemaSite(t, byApply, nil)
	job := schemaJob("migrate:2-broken")
	job.Spec.BackoffLimit = number(2)
	s.deploy("till:2", job)
	attempt := []string{"migrate:2-broken finds 1", "till:1 finds 1"}
	s.expect(10*time.Minute, slices.Repeat(attempt, 3)...)
	s.expectSnapshots(2)
	s.deploy("till:2", schemaJob("migrate:2"))
	s.expect(7*time.Minute, "migrate:2 finds 1", "till:2 finds 2")
	s.expectSnapshots()
}

func TestMigrationRunsAgainAfterARollback(t *testing.T) {
	for _, way := range []string{byApply, byGit} {
		t.Run(way, func(t *testing.T) {
			s := newSchemaSite(t, way, nil)
			s.deploy("till:2-broken", schemaJob("migrate:2"))
			s.expect(20*time.Minute, "migrate:2 finds 1", "till:2-broken finds 2", "till:1 finds 1")
			s.deploy("till:2", schemaJob("migrate:2"))
			s.expect(7*time.Minute, "migrate:2 finds 1", "till:2 finds 2")
		})
	}
}

func TestMigrationRunsAgainAfterARestore(t *testing.T) {
	for name, restore := range map[string]func(s *schemaSite, volume string, data int64, made time.Time){
		"snapshot": (*schemaSite).restoreSnapshot,
		"backup":   (*schemaSite).restoreBackup,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSchemaSite(t, byApply, nil)
			before := s.now
			s.deploy("till:2", schemaJob("migrate:2"))
			s.expect(7*time.Minute, "migrate:2 finds 1", "till:2 finds 2")
			restoreBoth := func(data int64, made time.Time) {
				restore(s, "data", data, made)
				restore(s, "wal", data, made)
			}
			restoreBoth(2, s.now)
			s.expect(2*time.Minute, "till:2 finds 2")
			restoreBoth(1, before)
			s.expect(2*time.Minute, "migrate:2 finds 1", "till:2 finds 2")

			s.deploy("till:1", schemaJob("migrate:2")) // as an undo does, which leaves dependsOn
			s.expect(7*time.Minute, "till:1 finds 2")
			restoreBoth(0, before)
			s.expect(2*time.Minute, "till:1 finds 0")
		})
	}
}

func TestRollbackWithoutACopyHasToBeAskedFor(t *testing.T) {
	onHost := func(svc *v1.Service) { svc.Spec.Mounts = []v1.Mount{{Path: "/data", HostPath: "/srv/till"}} }
	for _, way := range []string{byApply, byGit} {
		t.Run("host path by "+way, func(t *testing.T) {
			s := newSchemaSite(t, way, onHost)
			s.deploy("till:2-broken")
			s.expect(15*time.Minute, "till:2-broken starts")
			if r := s.check.services["till"].Status.Rollout; !strings.Contains(r.Message, "failureAction: Rollback") {
				t.Errorf("the rollout says %q", r.Message)
			}
		})
		t.Run("asked for by "+way, func(t *testing.T) {
			s := newSchemaSite(t, way, func(svc *v1.Service) {
				onHost(svc)
				svc.Spec.Update = &v1.Update{FailureAction: v1.Rollback}
			})
			s.deploy("till:2-broken")
			s.expect(15*time.Minute, "till:2-broken starts", "till:1 starts")
		})
		t.Run("no room for a migration by "+way, func(t *testing.T) {
			s := newSchemaSite(t, way, nil)
			s.home().machine.CopiesFail = true
			s.deploy("till:2", schemaJob("migrate:2-broken"))
			s.expect(15*time.Minute, "migrate:2-broken finds 1")
			s.deploy("till:2", schemaJob("migrate:2"))
			s.expect(2*time.Minute, "migrate:2 finds 2", "till:2 finds 2")
		})
		t.Run("no room by "+way, func(t *testing.T) {
			s := newSchemaSite(t, way, nil)
			s.home().machine.CopiesFail = true
			s.deploy("till:2-broken")
			s.expect(15*time.Minute, "till:2-broken finds 1", "till:2-broken finds 2")
		})
	}
}

func TestCutOffNodeRestoresItsData(t *testing.T) {
	s := newSchemaSite(t, byApply, nil)
	n := s.home()
	n.equip = func(a *equipment) { a.Disconnected = func() bool { return n.cut } }
	s.RestartAgent(slices.Index(s.nodes, n), time.Second)
	must(t, s.Run(10*time.Second))
	changeOnTrial(t, s.Cluster, "till", 30*time.Second, func(svc *v1.Service) { svc.Spec.Image = "till:2-broken" })
	must(t, s.until(time.Minute, func() error { return unless(len(s.log) > 0, "nothing has started") }))
	s.Cut(slices.Index(s.nodes, s.home()), 3*time.Minute)
	s.expect(2*time.Minute, "till:2-broken finds 1", "till:2-broken finds 2", "till:1 finds 1")
}

func TestCheckpointsOutlastPowerCuts(t *testing.T) {
	const actions = 4 // two snapshots, and two restores
	for at := range actions {
		s, count := newSchemaSite(t, byApply, nil), 0
		n := s.home()
		n.machine.VolumeFault = func(string) fake.Fault {
			if count++; count-1 != at {
				return fake.NoFault
			}
			return n.cutPowerAfterAction(3 * time.Second)
		}
		s.deploy("till:2-broken")
		s.expect(15*time.Minute, "till:2-broken finds 1", "till:2-broken finds 2", "till:1 finds 1")
		if count <= at {
			t.Errorf("only %d actions", count)
		}
	}
}
