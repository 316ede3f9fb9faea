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
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/store"
)

// shipBeside is like ship for a release that has other objects, too.
func (s *appSite) shipBeside(others []meta.Object, apps ...app) error {
	for _, a := range apps {
		b := &build{app: a, site: s, released: s.now}
		s.builds[a.image()], s.wanted[a.name] = b, b
		s.tell("release %d by %s: %s", s.releases+1, s.way, a)
	}
	s.names = meta.SortedKeys(s.wanted)
	var objects []meta.Object
	for _, name := range s.names {
		objects = append(objects, s.wanted[name].objects(s.wanted)...)
	}
	for _, o := range others {
		objects = append(objects, o.Clone())
	}
	for _, o := range objects {
		o.SetDefaults()
	}
	err := s.submit(objects, nil)
	s.commit = s.Head
	return err
}

// runningBeside is like runningSite for a release that has other objects, too.
func runningBeside(t *testing.T, way string, others []meta.Object, apps ...app) *appSite {
	t.Helper()
	s := runningSite(t, way, app{name: "idle", version: 1})
	must(t, s.shipBeside(others, apps...), s.Run(v1.DefaultMonitor+time.Minute))
	for _, a := range apps {
		s.builds[a.image()].starts = 0
	}
	return s
}

// shopValues returns the Secret or the Config "shop".
func shopValues(kind *meta.Kind, values map[string]string) []meta.Object {
	if kind == v1.SecretKind {
		secret := meta.New[v1.Secret]("shop")
		secret.Spec.StringData.Values = values
		return []meta.Object{secret}
	}
	config := meta.New[v1.Config]("shop")
	config.Spec.Data = values
	return []meta.Object{config}
}

// reading returns an application that mounts a key of the Secret or the Config "shop".
func (a app) reading(kind *meta.Kind, key string) app {
	a.change = func(s *v1.Service) {
		m := v1.Mount{Config: "shop", Key: key, Path: "/etc/" + key}
		if kind == v1.SecretKind {
			m.Config, m.Secret = "", "shop"
		}
		s.Spec.Mounts = append(s.Spec.Mounts, m)
	}
	return a
}

// A commit adds a key for the database, and its web server crashes. The next commits still have that web server.
func TestSharedSourceKeepsKeyOfDatabase(t *testing.T) {
	for way, kind := range map[string]*meta.Kind{byGit: v1.SecretKind, byKiosk: v1.ConfigKind, byBundle: v1.SecretKind} {
		t.Run(way, func(t *testing.T) {
			db := app{name: "db", version: 1, volume: true, data: "rows", schema: 1}
			web := app{name: "web", version: 1}.reading(kind, "session")
			s := runningBeside(t, way, shopValues(kind, map[string]string{"session": "a"}), db, web)
			db = db.migrating().reading(kind, "pepper")
			values := map[string]string{"session": "a", "pepper": "b"}
			must(t, s.shipBeside(shopValues(kind, values), db, web.next(crashesSoon)), s.Run(15*time.Minute))
			must(t, s.serving("db:2", "web:1")(), s.neverStarted("db:1"))

			values = map[string]string{"session": "a", "salt": "c"}
			must(t, s.shipBeside(shopValues(kind, values), db.migrating().reading(kind, "salt")), s.Run(5*time.Minute))
			s.PowerCut(time.Second, 0)
			must(t, s.Run(3*time.Minute), s.serving("db:3", "web:1")(), s.neverStarted("db:1"))
		})
	}
}

// The new database and the old web server read one value, which breaks the web server. Each gets the value that it can use.
func TestSharedValueStaysWithDatabase(t *testing.T) {
	db := app{name: "db", version: 1, volume: true, data: "rows", schema: 1}.reading(v1.ConfigKind, "conf")
	web := app{name: "web", version: 1}.reading(v1.ConfigKind, "conf")
	s := runningBeside(t, byGit, shopValues(v1.ConfigKind, map[string]string{"conf": "old"}), db, web)
	for _, n := range s.nodes {
		n.machine.Behavior = func(task host.Task) fake.Behavior {
			if len(task.Sources) == 0 {
				return s.behaviorOf(task)
			}
			isNew := releaseOf("", task.Sources[0].Sealed).config == "new"
			if task.Service == "web" && isNew || task.Template.Image == "db:2" && !isNew {
				return failures["ends-at-once"]
			}
			return s.behaviorOf(task)
		}
	}
	must(t, s.shipBeside(shopValues(v1.ConfigKind, map[string]string{"conf": "new"}), db.migrating()), s.Run(15*time.Minute))
	s.PowerCut(time.Second, 0)
	must(t, s.Run(3*time.Minute), s.serving("db:2", "web:1")(), s.neverStarted("db:1"))
}

// The earlier version needs what somebody has removed by hand, so a rollback could not start it.
func TestNoRollbackToWhatCannotStart(t *testing.T) {
	aloneAndInSet(t, func(t *testing.T, way string) {
		web := app{name: "web", version: 1}
		s := runningSite(t, way, web)
		config := shopValues(v1.ConfigKind, map[string]string{"conf": "a"})[0]
		reader := web.next("").reading(v1.ConfigKind, "conf")
		must(t, s.User(store.CreateOp(config)), s.ship(reader), s.Run(v1.DefaultMonitor+time.Minute))
		must(t, s.ship(web.next("").next(crashesSoon)), s.Run(30*time.Second), s.serving("web:3")())
		config = shopValues(v1.ConfigKind, map[string]string{"other": "b"})[0]
		edit := store.Op{Verb: store.Put, Key: config.Key(), Object: config, Guard: store.Any}
		if way == byApply { // its own rollback has a copy of the earlier content, as long as the Config exists
			edit = store.Op{Verb: store.Delete, Key: config.Key(), Guard: store.Any}
		}
		must(t, s.User(edit), s.Run(5*time.Minute))
		if way == byGit { // so the service goes back by itself, with that copy
			must(t, s.says("config/shop has no key conf"), s.serving("web:2")())
		} else if r := s.check.services["web"].Status.Rollout; r.Phase == v1.RolledBack || !strings.Contains(r.Message, "config shop does not exist") {
			t.Errorf("rollout = %+v, want no rollback, and the missing Config as the reason", r)
		}
	})
}

// A version has written data, and the next one comes before that is known to be good.
func TestRollbackPassesNoVersionWithData(t *testing.T) {
	for name, c := range map[string]struct {
		db, sign   bug
		imageDelay time.Duration
	}{
		"the next one crashes":       {db: crashesAtStart},
		"the next one has no image":  {imageDelay: time.Hour},
		"a bystander fails as it is": {sign: crashesAtStart, imageDelay: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			db, sign := app{name: "db", version: 1, volume: true, data: "rows", schema: 1}, app{name: "sign", version: 1}
			s := runningSite(t, byGit, db, sign)
			s.losesImages = true
			db, sign = db.migrating(), sign.next(neverAnswers)
			must(t, s.ship(db, sign), s.Run(2*time.Minute), s.serving("db:2")())
			db.imageDelay = c.imageDelay
			must(t, s.ship(db.next(c.db), sign.next(c.sign)), s.Run(20*time.Minute), s.serving("db:2")(), s.neverStarted("db:1"))
		})
	}
}

// A version may be in no record of its volume. Its revision still protects its data.
func TestRollbackPassesNoUnrecordedVersion(t *testing.T) {
	db, sign := app{name: "db", version: 1, volume: true, data: "rows", schema: 1}, app{name: "sign", version: 1}
	s := runningSite(t, byGit, db, sign)
	db, sign = db.migrating(), sign.next(neverAnswers)
	must(t, s.ship(db, sign), s.Run(2*time.Minute), s.serving("db:2")())
	must(t, s.ship(db.next(crashesAtStart), sign.next("")))
	for range 600 {
		objects, _, err := s.store.List(t.Context())
		must(t, err)
		for _, o := range objects {
			if v, ok := o.Clone().(*v1.Volume); ok && v.Metadata.Annotations[provenance.WrittenBy] != "" {
				delete(v.Metadata.Annotations, provenance.WrittenBy)
				s.mustCommit(store.UpdateOp(v))
			}
		}
		must(t, s.Run(time.Second))
	}
	must(t, s.serving("db:2")(), s.neverStarted("db:1"))
}

func TestOwnRollbackPassesNoVersionWithData(t *testing.T) {
	db := app{name: "db", version: 1, volume: true, data: "rows", schema: 1}
	db.change = func(s *v1.Service) { s.Spec.Update = &v1.Update{MinHealthyTime: new(meta.Duration(2 * time.Minute))} }
	s := runningSite(t, byApply, db)
	s.losesImages = true
	db = db.migrating()
	must(t, s.ship(db), s.Run(30*time.Second), s.serving("db:2")())
	db.imageDelay = 15 * time.Minute
	must(t, s.ship(db.next("")), s.Run(14*time.Minute), s.serving("db:2")(), s.neverStarted("db:1"))
	must(t, s.Run(10*time.Minute), s.serving("db:3")())
}

func TestCronJobThatHasWrittenStays(t *testing.T) {
	cronJob := func(name, image string, mounts ...v1.Mount) *v1.CronJob {
		c := meta.New[v1.CronJob](name)
		c.Spec.Schedule = "* * * * *"
		c.Spec.JobTemplate.Image, c.Spec.JobTemplate.Mounts = image, mounts
		return c
	}
	release := func(image string) []meta.Object {
		return []meta.Object{
			meta.New[v1.Volume]("books"), cronJob("tally", image, v1.Mount{Volume: "books", Path: "/data"}), cronJob("ping", image),
		}
	}
	sign := app{name: "sign", version: 1}
	s := runningSite(t, byGit, sign)
	for _, n := range s.nodes {
		n.machine.Behavior = func(task host.Task) fake.Behavior {
			if strings.HasPrefix(task.Template.Image, "brief:") {
				return fake.Behavior{Lives: time.Second}
			}
			return s.behaviorOf(task)
		}
	}
	must(t, s.shipBeside(release("brief:1")), s.Run(3*time.Minute))
	must(t, s.shipBeside(release("brief:2"), sign.next(crashesSoon)), s.Run(6*time.Minute), s.serving("sign:1")())
	for name, want := range map[string]string{"tally": "brief:2", "ping": "brief:1"} {
		o, err := s.store.Get(t.Context(), meta.Key{Kind: v1.CronJobKind.Name, Name: name})
		must(t, err)
		if got := v1.TemplateOf(o).Image; got != want {
			t.Errorf("%s has the image %s, want %s", name, got, want)
		}
	}
}

// The migration outlasts healthTimeout and progressDeadline. With the check of its application's image it is never ready.
func TestSlowMigrationFailsNobody(t *testing.T) {
	for _, isChecked := range []bool{false, true} {
		t.Run(fmt.Sprint("checked ", isChecked), func(t *testing.T) {
			aloneAndInSet(t, func(t *testing.T, way string) {
				s := newMigrationSite(t, way, oneShotService("upgrade", firstMigration))
				slow := oneShotService("upgrade", slowMigration).(*v1.Service)
				if isChecked {
					slow.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
					for _, n := range s.nodes {
						usual := n.machine.Behavior
						n.machine.Behavior = func(task host.Task) fake.Behavior {
							b := usual(task)
							b.Unready = task.Template.Image == slowMigration
							return b
						}
					}
				}
				s.tillImage = "till:2"
				s.deploy(slow)
				s.expect(32*time.Minute, slowMigration)
				if tasks := s.tasksOf("till"); len(tasks) != 1 || tasks[0].Spec.Image != "till:2" || !tasks[0].Status.Ready {
					t.Errorf("want the new till on the new schema%s", s.describe())
				}
				if set := s.set(); set != nil && len(set.Status.Failed) > 0 {
					t.Errorf("failed = %+v, want none", set.Status.Failed)
				}
			})
		})
	}
}

// The earlier version crashes on the data of a job that is still at work. That is no failure of the version that waits.
func TestWaitingVersionIsNotBlamedForEarlierOne(t *testing.T) {
	till := app{name: "till", version: 1, data: "sales", schema: 1}
	s := runningSite(t, byGit, till)
	for _, n := range s.nodes {
		n.machine.Behavior = func(task host.Task) fake.Behavior {
			if task.Template.Image == slowMigration {
				s.schemas["sales"] = 2
				return fake.Behavior{Lives: 25 * time.Minute}
			}
			return s.behaviorOf(task)
		}
	}
	till = till.migrating()
	till.dependsOn = []v1.Dependency{{Job: "migrate"}}
	must(t, s.shipBeside([]meta.Object{oneShotJob("migrate", slowMigration)}, till), s.Run(28*time.Minute), s.serving("till:2")())
	if failed := s.set().Status.Failed; len(failed) > 0 {
		t.Errorf("failed = %+v, want none", failed)
	}
}

// The renamed database works, and uses up healthTimeout only because its second replica finds no place.
func TestRenamedWriterOwnsItsData(t *testing.T) {
	db := app{name: "db", version: 1, volume: true, data: "rows", schema: 1}
	s := runningSite(t, byGit, db)
	db = db.migrating()
	db.renamed, db.replicas = true, 2
	must(t, s.ship(db), s.Run(20*time.Minute), s.neverStarted("db:1"), s.serving("db:2")())
	must(t, s.shows(v1.ConditionApplied, "a version that has written data")())
}

// A backup removes the only task that shows that the new version has run, and its successor waits.
func TestStoppedWriterKeepsItsVersion(t *testing.T) {
	db, web := app{name: "db", version: 1, volume: true, data: "rows", schema: 1}, app{name: "web", version: 1}
	s := runningSite(t, byGit, db, web)
	backup := meta.New[v1.VolumeOperation]("backup")
	backup.Spec = v1.VolumeOperationSpec{Type: v1.OperationBackup, Volume: "db", Node: s.tasksOf("db")[0].Spec.Node, StopTasks: true, Renewals: 1}
	must(t, s.ship(db.migrating(), web.next(crashesAtStart)))
	for end := s.now.Add(time.Minute); s.schemas["rows"] == 1 && s.now.Before(end); {
		must(t, s.Run(10*time.Millisecond))
	}
	must(t, s.User(store.CreateOp(backup)), s.Run(10*time.Minute), s.neverStarted("db:1"), s.serving("db:2", "web:1")())
}

// The same holds for a new setting, which the volume's record of images does not show.
func TestStoppedWriterKeepsItsSetting(t *testing.T) {
	db, web := app{name: "db", version: 1, volume: true}, app{name: "web", version: 1}
	s := runningSite(t, byGit, db, web)
	backup := meta.New[v1.VolumeOperation]("backup")
	backup.Spec = v1.VolumeOperationSpec{Type: v1.OperationBackup, Volume: "db", Node: s.tasksOf("db")[0].Spec.Node, StopTasks: true, Renewals: 1}
	db.change = func(svc *v1.Service) { svc.Spec.Args = []string{"--upgrade"} }
	must(t, s.ship(db, web.next(crashesAtStart)))
	hasStarted := func(task *v1.Task) bool { return len(task.Spec.Args) > 0 && !task.Status.StartedAt.IsZero() }
	for end := s.now.Add(time.Minute); !slices.ContainsFunc(s.tasksOf("db"), hasStarted) && s.now.Before(end); {
		must(t, s.Run(10*time.Millisecond))
	}
	must(t, s.User(store.CreateOp(backup)), s.Run(10*time.Minute), s.serving("db:1", "web:1")())
	if len(s.check.services["db"].Spec.Args) == 0 {
		t.Error("db has lost the setting with which it has written")
	}
}

// The service and the volume that knew of the new version are gone, and only the kept data can tell.
func TestRollbackRestoresNoEarlierVersionOnKeptData(t *testing.T) {
	db, web := app{name: "db", version: 1, volume: true, data: "rows", schema: 1}, app{name: "web", version: 1}
	s := runningSite(t, byGit, db, web, app{name: "sign", version: 1}, app{name: "till", version: 1})
	must(t, s.ship(db.migrating(), web.next(neverAnswers)), s.Run(time.Minute), s.serving("db:2")())
	delete(s.wanted, "db")
	must(t, s.ship(), s.Run(time.Minute), s.exists(meta.Key{Kind: v1.VolumeKind.Name, Name: "db"}, false))
	must(t, s.Run(20*time.Minute), s.neverStarted("db:1"), s.serving("web:1")())
}
