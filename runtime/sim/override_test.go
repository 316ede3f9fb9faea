package sim

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

func fromEverySource(t *testing.T, test func(t *testing.T, way string)) {
	for _, way := range allSources {
		t.Run(way, func(t *testing.T) { test(t, way) })
	}
}

func keyOfService(name string) meta.Key { return meta.Key{Kind: v1.ServiceKind.Name, Name: name} }

// asAdmin lets somebody write through admission.
func (s *site) asAdmin(write func(context.Context, store.Store) error) error {
	s.check.writer = nil
	clear(s.check.authors)
	defer s.publish()
	return write(context.Background(), s.sets(s.store).Admit(s.store))
}

func (s *site) takesOver(keys ...meta.Key) error {
	return s.asAdmin(func(ctx context.Context, to store.Store) error { return manifest.Override(ctx, to, "", keys...) })
}

func (s *site) givesBack(keys ...meta.Key) error {
	return s.asAdmin(func(ctx context.Context, to store.Store) error { return manifest.ReleaseOverride(ctx, to, keys...) })
}

func (s *site) edits(key meta.Key, change func(meta.Object)) error {
	o, err := s.store.Get(context.Background(), key)
	if err != nil {
		return err
	}
	o = o.Clone()
	change(o)
	return s.User(store.UpdateOp(o))
}

// setsImage gives a service a version that no manifest has.
func (s *appSite) setsImage(a app) error {
	s.builds[a.image()] = &build{app: a, site: s, released: s.now}
	return s.edits(keyOfService(a.name), func(o meta.Object) { o.(*v1.Service).Spec.Image = a.image() })
}

func (s *site) exists(key meta.Key, want bool) error {
	if _, err := s.store.Get(context.Background(), key); (err == nil) != want {
		return fmt.Errorf("%s exists = %t, want %t", key, err == nil, want)
	}
	return nil
}

// showsOverride checks the condition, the health and the explanation of the source. Without refs it has to be healthy.
func (s *site) showsOverride(refs string) error {
	objects, revision, err := s.store.List(context.Background())
	if err != nil {
		return err
	}
	in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, revision), Now: s.now}
	key := s.set().Key()
	if owner := s.set().Metadata.Owner; owner.Kind != "" {
		key = meta.Key{Kind: owner.Kind, Name: owner.Name}
	}
	source, _ := in.Snapshot.Get(key)
	conditions := s.set().Status.Conditions
	switch source := source.(type) {
	case *v1.GitSource:
		conditions = source.Status.Conditions
	case *v1.Bundle:
		conditions = source.Status.Conditions
	}
	c, a := conditions.Find(v1.ConditionOverridden), health.Assess(in, source)
	answer, _ := why.Explain(in, key)
	isClear := c.Status == "" && a.Health == health.Healthy
	isShown := strings.HasSuffix(c.Message, " for "+refs) && a.Health == health.Degraded && strings.Contains(answer.Cause, refs)
	if refs == "" && isClear || refs != "" && isShown {
		return nil
	}
	return fmt.Errorf("the source has %+v and %+v, and why says %q; want an override of %q", c, a, answer.Cause, refs)
}

func TestOverrideOutlastsItsSource(t *testing.T) {
	fromEverySource(t, func(t *testing.T, way string) {
		api, till := app{name: "api", version: 1}, app{name: "till", version: 1}
		s := runningSite(t, way, api, till)
		must(t, s.notify(v1.TopicSource))
		must(t, s.takesOver(keyOfService("till")), s.setsImage(app{name: "till", version: 99}))
		must(t, s.Run(3*time.Minute), s.serving("api:1", "till:99")(), s.showsOverride("service/till"))

		s.managers.ReplaceLeader()
		api, till = api.next(""), till.next("")
		must(t, s.ship(api, till), s.Run(7*time.Minute), s.serving("api:2", "till:99")())
		must(t, s.reports(v1.SourceApplied, true)(), s.showsOverride("service/till"))
		if got := s.set().Status.Services; got["till"] != "an override" {
			t.Errorf("services = %v, want the override", got)
		}
		must(t, s.writesNothing(3*time.Minute))

		must(t, s.ship(api.next(crashesAtStart)), s.Run(5*time.Minute), s.serving("api:2", "till:99")())
		must(t, s.ship(api.next("").next("")), s.Run(7*time.Minute), s.showsOverride("service/till"), s.neverStarted("till:1", "till:2"))

		must(t, s.givesBack(keyOfService("till")), s.Run(3*time.Minute), s.serving("api:4", "till:2")(), s.showsOverride(""))
		name := map[bool]string{true: v1.KioskSet, false: "site"}[way == byKiosk]
		overridden := "Failure " + name + " Overridden"
		must(t, s.heard(overridden, "Failure "+name+" Unhealthy", overridden, "Recovery "+name+" Recovered")())
	})
}

func TestOverrideIsNeitherPrunedNorRecreated(t *testing.T) {
	fromEverySource(t, func(t *testing.T, way string) {
		till, sign := app{name: "till", version: 1, volume: true}, app{name: "sign", version: 1}
		api, stock := app{name: "api", version: 1}, app{name: "stock", version: 1}
		s := runningSite(t, way, api, sign, stock, till)
		must(t, s.takesOver(keyOfService("sign"), keyOfService("till")))
		must(t, s.User(store.Op{Verb: store.Delete, Key: keyOfService("sign"), Guard: store.Any}))
		delete(s.wanted, "till")
		must(t, s.ship(api.next("")), s.Run(3*time.Minute), s.serving("api:2", "till:1")())
		must(t, s.exists(keyOfService("sign"), false), s.showsOverride("service/sign, service/till"))

		must(t, s.givesBack(keyOfService("sign"), keyOfService("till")), s.Run(2*time.Minute))
		must(t, s.serving("sign:1")(), s.exists(keyOfService("till"), false), s.showsOverride(""))
	})
}

// The release of one object reverts no other change by hand, which lasts until the next bundle.
func TestReleaseRestoresOnlyItsObject(t *testing.T) {
	s := runningSite(t, byBundle, app{name: "api", version: 1}, app{name: "till", version: 1})
	must(t, s.takesOver(keyOfService("till")))
	must(t, s.setsImage(app{name: "till", version: 99}), s.setsImage(app{name: "api", version: 99}), s.Run(time.Minute))
	must(t, s.givesBack(keyOfService("till")), s.Run(2*time.Minute), s.serving("api:99", "till:1")())
}

// An admin mends a service while its commit is being judged. The commit must not wait for its own version.
func TestOverrideDuringProbation(t *testing.T) {
	api, till := app{name: "api", version: 1}, app{name: "till", version: 1}
	s := runningSite(t, byGit, api, till)
	must(t, s.ship(api.next(""), till.next(neverAnswers)), s.Run(time.Minute))
	must(t, s.takesOver(keyOfService("till")), s.setsImage(app{name: "till", version: 99}), s.Run(15*time.Minute))
	must(t, s.serving("api:2", "till:99")(), s.reports(v1.SourceApplied, true)())
}

// commits puts objects at the head of the repository, without touching the GitSource.
func (s *site) commits(objects ...meta.Object) {
	s.releases++
	s.Head = &Commit{Hash: strconv.Itoa(s.releases), Objects: objects}
}

func TestHotfixOutsideOwnWindow(t *testing.T) {
	s := newSite(1, byGit)
	must(t, s.succeeds(first))
	s.addWindow(10*time.Hour, 11*time.Hour)
	own := meta.New[v1.GitSource]("site")
	own.Spec = v1.GitSourceSpec{URL: "https://git.example.org/site.git", Prune: true, Windows: s.windows}
	own.Metadata.Annotate(v1.AnnotationOverrides, "git.site Service/web")
	push := func(r release) {
		objects, err := s.manifests(r)
		must(t, err)
		s.commits(append(objects, own)...)
	}
	push(first)
	must(t, s.Run(3*time.Minute))
	push(second)
	must(t, s.Run(3*time.Minute), s.shows(v1.ConditionApplied, "ready, waits for")(), s.runs(first)())

	must(t, s.takesOver(own.Key()), s.edits(own.Key(), func(o meta.Object) { o.(*v1.GitSource).Spec.Windows = nil }))
	must(t, s.until(3*time.Minute, allOf(s.runs(second), s.reports(v1.SourceApplied, true))))

	must(t, s.givesBack(own.Key()), s.Run(2*time.Minute), s.showsOverride(""))
	push(release{image: "3", config: "b", agent: "1"})
	must(t, s.Run(3*time.Minute), s.shows(v1.ConditionApplied, "ready, waits for")(), s.runs(second)())
}

func TestManifestNeitherSetsNorClearsOverride(t *testing.T) {
	s := newSite(1, byKiosk)
	must(t, s.succeeds(first), s.takesOver(keyOfService("till")))
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Metadata.Annotate(v1.AnnotationOverrides, "manifests Service/web")
	objects, err := s.manifests(second)
	must(t, err, s.submit(append(objects, cluster), nil), s.Run(3*time.Minute), s.runs(second)(), s.showsOverride("service/till"))
}

// The cluster and its nodes cannot be deleted, so reverting the commit that added their files has to leave them.
func TestRevertOfUndeletableObjects(t *testing.T) {
	fromEverySource(t, func(t *testing.T, way string) {
		s := newSite(1, way)
		objects, err := s.manifests(first)
		undeletable := []meta.Object{meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Node]("n001"), meta.New[v1.Node]("n002")}
		must(t, err, s.Run(10*time.Second), s.submit(append(objects, undeletable...), nil), s.Run(2*time.Minute))
		must(t, s.reports(v1.SourceApplied, true)())
		s.Reboot(1, time.Hour)
		must(t, s.Run(3*time.Minute), s.deliver(second), s.until(5*time.Minute, s.runs(second)))
		for _, o := range undeletable {
			stored, err := s.store.Get(t.Context(), o.Key())
			if err != nil || stored.Meta().Labels[v1.SetLabel] != "" || !stored.Meta().Deleted.IsZero() {
				t.Errorf("%s should have left the set: %v, %v", o.Key(), stored, err)
			}
		}
	})
}

func TestOverrideOutlastsTrialOfItsSource(t *testing.T) {
	s := newSite(1, byGit)
	must(t, s.succeeds(first), s.deliver(second))
	must(t, s.edits(meta.Key{Kind: v1.GitSourceKind.Name, Name: "site"}, func(o meta.Object) {
		o.(*v1.GitSource).Spec.Confirm = meta.Duration(5 * time.Minute)
	}))
	must(t, s.until(2*time.Minute, s.runs(second)), s.takesOver(meta.Key{Kind: v1.ConfigKind.Name, Name: "web"}))
	must(t, s.Run(8*time.Minute), s.runs(release{image: first.image, config: second.config})())
}

// A version that has come by hand has written the data, although no commit has changed its service.
func TestVersionByHandKeepsItsData(t *testing.T) {
	begin := func(t *testing.T, way string, db app) (s *appSite, next, web app) {
		web = app{name: "web", version: 1}
		s = runningSite(t, way, db, web)
		must(t, s.takesOver(keyOfService("db")), s.setsImage(db.migrating()), s.Run(time.Minute))
		return s, db.migrating(), web
	}
	db := app{name: "db", version: 1, data: "db", volume: true}
	t.Run("the commit fails before the release", func(t *testing.T) {
		s, db, web := begin(t, byGit, db)
		must(t, s.ship(db, web.next(crashesAtStart)), s.Run(3*time.Minute), s.givesBack(keyOfService("db")), s.Run(3*time.Minute))
		must(t, s.serving("web:1")(), s.neverStarted("db:1"))
	})
	t.Run("its successor fails", func(t *testing.T) {
		s, db, _ := begin(t, byKiosk, app{name: "db", version: 1, data: "db", hostPath: true})
		must(t, s.ship(db.next(crashesSoon)), s.Run(20*time.Second), s.givesBack(keyOfService("db")), s.ship(db.next(crashesSoon)))
		must(t, s.Run(15*time.Minute), s.neverStarted("db:1"))
	})
	t.Run("without an override", func(t *testing.T) {
		web := app{name: "web", version: 1}
		s := runningSite(t, byBundle, db, web)
		must(t, s.setsImage(db.migrating()), s.Run(time.Minute), s.ship(db.migrating().next(crashesAtStart)), s.Run(10*time.Minute))
		must(t, s.serving("db:2")(), s.neverStarted("db:1"), s.shows(v1.ConditionApplied, "db:1 would start on data that db:2 has written")())
	})
}

// What a commit has brought during an override first runs after the release. No commit has the version to return to.
func TestChangeAfterOverrideIsJudged(t *testing.T) {
	begin := func(t *testing.T, way string, b bug, others ...app) (*appSite, app) {
		db := app{name: "db", version: 1, data: "db", volume: true, unchecked: true}
		s := runningSite(t, way, db, app{name: "web", version: 1})
		db = db.next("").migrating()
		must(t, s.takesOver(keyOfService("db")), s.setsImage(db), s.Run(time.Minute))
		db = db.next(b)
		must(t, s.ship(append(others, db)...), s.Run(time.Minute), s.reports(v1.SourceApplied, true)(), s.givesBack(keyOfService("db")))
		return s, db
	}
	goesBack := func(t *testing.T, s *appSite, web string) {
		t.Helper()
		must(t, s.Run(4*time.Minute), s.serving("db:3", web)(), s.neverStarted("db:1"))
		must(t, s.reports(v1.SourceUnhealthy, false)(), s.shows(v1.ConditionApplied, "service db: ")())
	}
	fromEverySource(t, func(t *testing.T, way string) {
		s, db := begin(t, way, crashesAtStart)
		goesBack(t, s, "web:1")
		must(t, s.Run(v1.DefaultMonitor), s.writesNothing(3*time.Minute), s.reports(v1.SourceUnhealthy, false)())
		must(t, s.ship(db.next("")), s.Run(2*time.Minute), s.serving("db:5")(), s.reports(v1.SourceApplied, true)())
	})
	t.Run("the commit is on probation", func(t *testing.T) {
		s, _ := begin(t, byGit, crashesSoon, app{name: "web", version: 2})
		goesBack(t, s, "web:2")
	})
	t.Run("later commits do not mend it", func(t *testing.T) {
		s, db := begin(t, byGit, crashesAtStart)
		goesBack(t, s, "web:1")
		must(t, s.ship(app{name: "web", version: 2}), s.Run(2*time.Minute), s.serving("db:3", "web:2")())
		must(t, s.ship(db.next(crashesAtStart)), s.Run(10*time.Minute), s.serving("db:3", "web:2")(), s.neverStarted("db:1"))
	})
	t.Run("it works", func(t *testing.T) {
		s, _ := begin(t, byGit, "")
		must(t, s.Run(2*time.Minute), s.serving("db:4")(), s.reports(v1.SourceApplied, true)())
	})
}

func TestRenameOfOverriddenWriterIsRefused(t *testing.T) {
	db := app{name: "db", version: 1, hostPath: true}
	s := runningSite(t, byGit, db, app{name: "web", version: 1})
	db = db.next("")
	db.renamed = true
	must(t, s.takesOver(keyOfService("db")), s.ship(db), s.Run(2*time.Minute), s.exists(keyOfService("db-renamed"), false))
	must(t, s.shows(v1.ConditionApplied, "service db-renamed takes the place of service db, which an override keeps")())
	must(t, s.givesBack(keyOfService("db")), s.Run(3*time.Minute), s.serving("db:2")(), s.exists(keyOfService("db"), false))
}

func TestCommitNeedsKeyThatOverrideLacks(t *testing.T) {
	web := app{name: "web", version: 1}
	s := runningBeside(t, byGit, shopValues(v1.SecretKind, map[string]string{"a": "1"}), web.reading(v1.SecretKind, "a"))
	secret, both := meta.Key{Kind: v1.SecretKind.Name, Name: "shop"}, shopValues(v1.SecretKind, map[string]string{"a": "1", "b": "2"})
	must(t, s.takesOver(secret), s.shipBeside(both, web.next("").reading(v1.SecretKind, "b")), s.Run(2*time.Minute))
	must(t, s.serving("web:1")(), s.shows(v1.ConditionApplied, "due to the override of secret/shop")())
	must(t, s.givesBack(secret), s.Run(3*time.Minute), s.serving("web:2")())
}

func TestOverrideGoesToRenamedSource(t *testing.T) {
	s := runningSite(t, byGit, app{name: "till", version: 1})
	must(t, s.takesOver(keyOfService("till")), s.setsImage(app{name: "till", version: 99}))
	shop := meta.New[v1.GitSource]("shop")
	shop.Spec = v1.GitSourceSpec{URL: "https://git.example.org/site.git", Prune: true}
	site := meta.Key{Kind: v1.GitSourceKind.Name, Name: "site"}
	must(t, s.User(store.Op{Verb: store.Delete, Key: site, Guard: store.Any}, store.CreateOp(shop)))
	must(t, s.Run(3*time.Minute), s.serving("till:99")())
	stored, err := s.store.Get(t.Context(), shop.Key())
	must(t, err)
	if c := stored.(*v1.GitSource).Status.Conditions.Find(v1.ConditionOverridden); !strings.Contains(c.Message, "service/till") {
		t.Errorf("the new source says %+v, want the override", c)
	}
	must(t, s.givesBack(keyOfService("till")), s.Run(3*time.Minute), s.serving("till:1")())
}
