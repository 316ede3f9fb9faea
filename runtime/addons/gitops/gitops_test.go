package gitops

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr/testr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops"
	setcontroller "warren.io/warren/controllers/addons/gitops/sets"
	trialcontroller "warren.io/warren/controllers/addons/trials"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/addons/trials"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// world is a leader with a repository beside it, and nobody who runs services but the test.
type world struct {
	t      *testing.T
	stop   func()
	repo   *gittest.Server
	store  *memstore.Store
	people store.Store
	looks  atomic.Int64
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, repo: gittest.Serve(t, nil), store: memstore.New()}
	w.people = store.Admit(customkinds.Guard(w.store), v1.Kinds, time.Now)
	w.lead()
	t.Cleanup(func() { w.stop() })
	return w
}

// lead has another node lead, which has nothing of the repository yet.
func (w *world) lead() {
	if w.stop != nil {
		w.stop()
	}
	ctx, stop := context.WithCancel(context.Background())
	revisions := sets.Store{Store: w.store, Admit: func(s store.Store) store.Store { return store.Admit(customkinds.Guard(s), v1.Kinds, time.Now) }, Now: time.Now,
		OpenSecrets: func(context.Context, meta.Object) error { return nil }}
	repos := &Repositories{Dir: filepath.Join(w.t.TempDir(), "git"), Sets: revisions, OnSync: func(string) { w.looks.Add(1) },
		Allowed: func(dir string) error {
			if !strings.HasPrefix(dir, filepath.Dir(w.repo.Work)) {
				return errors.New("not this one")
			}
			return nil
		}}
	e := &control.Engine{Store: w.store, Kinds: v1.Kinds, Log: testr.New(w.t), Controllers: []control.Controller{
		gitops.Controller{Repositories: repos}, control.GarbageCollector{Kinds: v1.Kinds},
		setcontroller.Controller{Applier: revisions, Memory: &setcontroller.Memory{}, StableTime: 100 * time.Millisecond},
		trialcontroller.Controller{Ends: map[string]time.Time{}, RollBack: func(ctx context.Context, t *v1.Trial) (string, error) { return trials.RollBack(ctx, w.people, t) }},
	}}
	done := make(chan struct{})
	go func() { _ = e.Run(ctx); close(done) }()
	w.stop = func() {
		stop()
		<-done
	}
}

func web(image string) map[string]string {
	return map[string]string{"web.yaml": "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: '" + image + "'}\n"}
}

func (w *world) write(change func(*v1.GitSource)) store.Revision {
	w.t.Helper()
	for {
		s, op := meta.New[v1.GitSource]("site"), store.CreateOp
		if o, err := w.people.Get(w.t.Context(), s.Key()); err == nil {
			s, op = o.Clone().(*v1.GitSource), store.UpdateOp
		}
		s.Spec.URL = "file://" + w.repo.Work
		change(s)
		rev, err := w.people.Commit(w.t.Context(), op(s))
		if err == nil {
			return rev
		} else if !errors.Is(err, store.ErrConflict) {
			w.t.Fatal(err)
		}
	}
}

func (w *world) sync() {
	w.write(func(s *v1.GitSource) { s.Metadata.Annotate(v1.AnnotationSyncAt, fmt.Sprint(time.Now().UnixNano())) })
}

// await waits until it holds for the source, and returns that.
func (w *world) await(what string, ok func(*v1.GitSource) bool) *v1.GitSource {
	w.t.Helper()
	var s *v1.GitSource
	w.until(what, func() bool {
		o, err := w.people.Get(w.t.Context(), meta.Key{Kind: "GitSource", Name: "site"})
		if err != nil {
			return false
		}
		s = o.(*v1.GitSource)
		return ok(s)
	})
	return s
}

func (w *world) until(what string, ok func() bool) {
	w.t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			all, _, _ := w.store.List(w.t.Context())
			for _, o := range all {
				text, _ := meta.Encode(o)
				w.t.Log(string(text))
			}
			w.t.Fatalf("it is not so that %s", what)
		}
	}
}

func (w *world) image() string {
	o, err := w.people.Get(w.t.Context(), meta.Key{Kind: "Service", Name: "web"})
	if err != nil {
		return ""
	}
	return o.(*v1.Service).Spec.Image
}

// runs says what the reconciler would of the service web.
func (w *world) runs(well bool) {
	w.t.Helper()
	for {
		o, err := w.store.Get(w.t.Context(), meta.Key{Kind: "Service", Name: "web"})
		if err != nil {
			w.t.Fatal(err)
		}
		s := o.Clone().(*v1.Service)
		s.Status = v1.ServiceStatus{ObservedGeneration: s.Metadata.Generation, Desired: 1}
		task := meta.New[v1.Task]("web-1-1")
		task.Metadata.Owner, task.Spec.Service, task.Spec.Slot, task.Status.Ready = meta.OwnerOf(s), "web", 1, well
		is := meta.Condition{Type: v1.ConditionUpdated, Status: meta.False, Reason: "Updating", Message: "it crashes"}
		if well {
			s.Status.Ready, is.Status, is.Message = 1, meta.True, ""
		}
		s.Status.Conditions = s.Status.Conditions.With(is, time.Now())
		if _, err := w.store.Commit(w.t.Context(), store.UpdateOp(s), store.Op{Verb: store.Put, Key: task.Key(), Object: task, Guard: store.Any}); err == nil {
			return
		}
	}
}

func applies(s *v1.GitSource) meta.Condition { return s.Status.Conditions.Find(v1.ConditionApplied) }

func TestFollows(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.repo.Commit(web("web:${VERSION}"))
	values := meta.New[v1.Config]("site")
	values.Spec.Data = map[string]string{"VERSION": "1"}
	if _, err := w.people.Commit(t.Context(), store.CreateOp(values)); err != nil {
		t.Fatal(err)
	}
	w.write(func(s *v1.GitSource) { s.Spec.Substitute = []string{"site"} })
	w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first && applies(s).Status == meta.True })
	if w.image() != "web:1" {
		t.Errorf("the image is %s", w.image())
	}
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return gitops.CommitOf(s.Status.Healthy) == first })

	// A value changes.
	o, _ := w.people.Get(t.Context(), values.Key())
	values = o.Clone().(*v1.Config)
	values.Spec.Data = map[string]string{"VERSION": "2"}
	if _, err := w.people.Commit(t.Context(), store.UpdateOp(values)); err != nil {
		t.Fatal(err)
	}
	w.until("the service has it", func() bool { return w.image() == "web:2" })

	// What would change, while nothing does.
	w.write(func(s *v1.GitSource) { s.Metadata.Annotate(v1.AnnotationSuspended, "true") })
	w.repo.Commit(web("web:3"))
	w.write(func(s *v1.GitSource) { s.Metadata.Annotate(v1.AnnotationCompareAt, "now") })
	s := w.await("it is compared", func(s *v1.GitSource) bool { return s.Status.Compared == "now" })
	if got := strings.Join(s.Status.Changes, "\n"); got != "~ service/web\n    spec.image  web:2 -> web:3" || w.image() != "web:2" {
		t.Errorf("it says %s, and the image is %s", got, w.image())
	}

	// Another source for the same repository takes over.
	if _, err := w.people.Commit(t.Context(), store.DeleteOp(s)); err != nil {
		t.Fatal(err)
	}
	other := meta.New[v1.GitSource]("other")
	other.Spec.URL = s.Spec.URL
	if _, err := w.people.Commit(t.Context(), store.CreateOp(other)); err != nil {
		t.Fatal(err)
	}
	w.until("it takes over", func() bool { return w.image() == "web:3" })
}

func TestDirectoryNotAllowed(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := meta.New[v1.GitSource]("site")
	s.Spec.URL = "file:///etc"
	if _, err := w.people.Commit(t.Context(), store.CreateOp(s)); err != nil {
		t.Fatal(err)
	}
	w.await("it is refused", func(s *v1.GitSource) bool { return applies(s).Message == "not this one" })
}

func TestFailsAndComesBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.repo.Commit(web("web:1"))
	w.write(func(s *v1.GitSource) { s.Spec.HealthTimeout = meta.Duration(time.Second); s.Spec.Prune = true })
	w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return s.Status.Healthy == first })
	files := web("web:2")
	files["more.yaml"] = strings.ReplaceAll(web("more:1")["web.yaml"], "name: web", "name: more")
	files["hand.yaml"] = strings.ReplaceAll(web("hand:1")["web.yaml"], "name: web", "name: hand")
	hand := meta.New[v1.Service]("hand") // which was there before the repository had it
	hand.Spec.Image = "hand:1"
	if _, err := w.people.Commit(t.Context(), store.CreateOp(hand)); err != nil {
		t.Fatal(err)
	}
	second := w.repo.Commit(files)
	w.sync()
	w.until("the second commit is applied", func() bool { return w.image() == "web:2" })
	w.lead()
	w.runs(false)
	s := w.await("it is taken back", func(s *v1.GitSource) bool { return failed(s) == second && s.Status.Applied == first })
	if w.image() != "web:1" || applies(s).Reason != v1.SourceUnhealthy || !strings.Contains(applies(s).Message, "of Anna: service ") {
		t.Errorf("%+v, image %s", s.Status, w.image())
	}
	if _, err := w.people.Get(t.Context(), meta.Key{Kind: "Service", Name: "more"}); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("what only the second commit has is there: %v", err)
	}
	if o, err := w.people.Get(t.Context(), hand.Key()); err != nil || len(o.Meta().Labels) > 0 {
		t.Errorf("what was there before: %+v, %v", o, err)
	}
	w.runs(true)
	about := w.repo.Commit(map[string]string{"README.md": "about\n"})
	w.write(func(s *v1.GitSource) { s.Metadata.Annotate(v1.AnnotationPushedAt, "now") }) // nobody has asked for it
	w.await("the same manifests do not come again with another commit", func(s *v1.GitSource) bool {
		return s.Status.Wanted == about && strings.Contains(applies(s).Message, "has the same manifests as commit "+v1.ShortCommit(second))
	})
	w.repo.Git(w.repo.Work, "rm", "-q", "more.yaml", "hand.yaml")
	third := w.repo.Commit(web("web:3"))
	w.sync()
	w.await("the next commit comes", func(s *v1.GitSource) bool { return s.Status.Applied == third && applies(s).Status == meta.True })
}

func TestWindow(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.repo.Commit(web("web:1"))
	tomorrow := time.Now().UTC().Add(24 * time.Hour).Format("Mon")
	w.write(func(s *v1.GitSource) {
		s.Spec.Windows = []v1.Window{{Days: []string{tomorrow}, From: "12:00", To: "12:01"}}
	})
	s := w.await("it waits", func(s *v1.GitSource) bool { return applies(s).Reason == v1.SourcePending })
	if s.Status.Wanted != first || s.Status.Applied != "" || w.image() != "" || !strings.Contains(applies(s).Message, "ready, waits for 12:00 UTC on "+tomorrow) {
		t.Errorf("%+v", s.Status)
	}
	w.write(func(s *v1.GitSource) { s.Spec.Windows = nil })
	w.await("it is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })

	// What somebody forces waits, too, and is not forgotten.
	files := map[string]string{}
	for _, name := range []string{"a", "b", "c"} {
		files[name+".yaml"] = strings.ReplaceAll(web(name + ":1")["web.yaml"], "name: web", "name: "+name)
	}
	second := w.repo.Commit(files)
	w.write(func(s *v1.GitSource) { s.Spec.Prune = true; s.Metadata.Annotate(v1.AnnotationSyncAt, "1") })
	w.await("the second commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == second })
	w.repo.Git(w.repo.Work, "rm", "-q", "a.yaml", "b.yaml", "c.yaml")
	third := w.repo.Commit(nil)
	w.write(func(s *v1.GitSource) {
		s.Spec.Windows = []v1.Window{{Days: []string{tomorrow}, From: "12:00", To: "12:01"}}
		s.Metadata.Annotate(v1.AnnotationSyncAt, "2"+v1.SyncForce)
	})
	w.await("the third one waits", func(s *v1.GitSource) bool { return applies(s).Reason == v1.SourcePending && s.Status.Wanted == third })
	w.write(func(s *v1.GitSource) { s.Spec.Windows = nil })
	w.await("most of it goes", func(s *v1.GitSource) bool { return s.Status.Applied == third })
}

func TestConfirm(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.repo.Commit(web("web:1"))
	w.write(func(s *v1.GitSource) {})
	w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return s.Status.Healthy == first })
	second := w.repo.Commit(web("web:2"))
	w.write(func(s *v1.GitSource) { s.Spec.Confirm = meta.Duration(time.Hour) })
	decide := func(d v1.TrialDecision) { t.Helper(); w.decide(w.trial(), d) }
	w.until("the second commit runs", func() bool { return w.image() == "web:2" })
	w.repo.Commit(web("web:3"))
	w.sync()
	w.await("the third commit waits for it", func(s *v1.GitSource) bool {
		return strings.Contains(applies(s).Message, "waits until commit "+v1.ShortCommit(second)+" is confirmed")
	})
	w.repo.Git(w.repo.Work, "reset", "-q", "--hard", second)
	w.lead()
	w.await("the next leader has fetched", func(s *v1.GitSource) bool { return s.Status.Wanted == second })
	decide(v1.TrialUndo)
	s := w.await("it is taken back", func(s *v1.GitSource) bool { return failed(s) == second && s.Status.Applied == first })
	if w.image() != "web:1" || applies(s).Status != meta.False {
		t.Errorf("%+v, image %s", s.Status, w.image())
	}
	w.runs(true)
	w.await("the first commit is healthy again", func(s *v1.GitSource) bool { return s.Status.Conditions.Find(v1.ConditionHealthy).Status == meta.True })
	w.sync()
	w.until("it comes again", func() bool { return w.image() == "web:2" })
	decide(v1.TrialKeep)
	w.await("it stays", func(s *v1.GitSource) bool {
		return s.Status.Applied == second && applies(s).Status == meta.True
	})
}

// trial waits for one that is open, and returns its name.
func (w *world) trial() (name string) {
	w.t.Helper()
	w.until("a change waits to be confirmed", func() bool {
		all, _, err := w.people.List(w.t.Context())
		if err != nil {
			return false
		}
		for _, o := range all {
			if t, ok := o.(*v1.Trial); ok && v1.TrialPending(t) {
				name = t.Metadata.Name
			}
		}
		return name != ""
	})
	return name
}

func (w *world) decide(trial string, d v1.TrialDecision) {
	w.t.Helper()
	o, err := w.people.Get(w.t.Context(), meta.Key{Kind: "Trial", Name: trial})
	if err != nil {
		w.t.Fatal(err)
	}
	x := o.Clone().(*v1.Trial)
	x.Spec.Decision = d
	if _, err := w.people.Commit(w.t.Context(), store.UpdateOp(x)); err != nil {
		w.t.Fatal(err)
	}
}

// failed is the commit that failed last.
func failed(s *v1.GitSource) string {
	if len(s.Status.Failed) == 0 {
		return ""
	}
	return gitops.CommitOf(s.Status.Failed[0].Revision)
}

// Another directory of the same commit is another revision.
func TestPathChanges(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.repo.Commit(map[string]string{"north/web.yaml": web("web:1")["web.yaml"], "south/web.yaml": web("web:2")["web.yaml"]})
	w.write(func(s *v1.GitSource) { s.Spec.Path, s.Spec.HealthTimeout = "north/", meta.Duration(time.Second) })
	w.until("north is applied", func() bool { return w.image() == "web:1" })
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return strings.HasSuffix(s.Status.Healthy, ":north") })
	w.write(func(s *v1.GitSource) { s.Spec.Path = "south" })
	w.until("south is applied", func() bool { return w.image() == "web:2" })
	w.runs(false)
	s := w.await("it is taken back", func(s *v1.GitSource) bool { return failed(s) != "" && strings.HasSuffix(s.Status.Revision, ":north") })
	if w.image() != "web:1" {
		t.Errorf("%+v, image %s", s.Status, w.image())
	}
}

// A source may be in its own repository, but not send itself where nothing can mend that.
func TestSentAway(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	itself := func(path string) string {
		return "apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\nspec: {url: 'file://" + w.repo.Work + "', path: " + path + "}\n"
	}
	first := w.repo.Commit(map[string]string{"north/web.yaml": web("web:1")["web.yaml"], "north/site.yaml": itself("north")})
	w.write(func(s *v1.GitSource) { s.Spec.Path = "north" })
	w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })
	second := w.repo.Commit(map[string]string{"north/site.yaml": itself("south")})
	w.sync()
	s := w.await("the second one is refused", func(s *v1.GitSource) bool { return s.Status.Refused == second })
	if s.Spec.Path != "north" || !strings.Contains(applies(s).Message, "gitsource site: spec.path: commit "+v1.ShortCommit(second)+" has no such directory: south") {
		t.Errorf("%+v", s.Status)
	}
	third := w.repo.Commit(map[string]string{"north/site.yaml": itself("south"), "south/web.yaml": web("web:3")["web.yaml"]})
	w.sync()
	w.await("it follows to a directory that is there", func(s *v1.GitSource) bool { return s.Status.Applied == third && w.image() == "web:3" })
}

// What did not run before a commit is no fault of it, unless the commit has changed that very service.
func TestIllBefore(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	files := web("web:1")
	files["more.yaml"] = "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: more}\nspec: {data: {a: '1'}}\n"
	first := w.repo.Commit(files)
	w.write(func(s *v1.GitSource) { s.Spec.HealthTimeout = meta.Duration(time.Second) })
	w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return s.Status.Healthy == first })
	w.runs(false)
	second := w.repo.Commit(map[string]string{"more.yaml": strings.Replace(files["more.yaml"], "'1'", "'2'", 1)})
	w.sync()
	w.await("what has not changed is nobody's fault", func(s *v1.GitSource) bool { return s.Status.Healthy == second })
	third := w.repo.Commit(web("web:3"))
	w.sync()
	w.until("the third commit is applied", func() bool { return w.image() == "web:3" })
	w.runs(false)
	w.await("a service that it has changed is", func(s *v1.GitSource) bool { return failed(s) == third && s.Status.Applied == second })
}

// A repository may be larger than one commit of the store, up to a limit.
func TestManyObjects(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	many := func(count int) map[string]string {
		files := map[string]string{}
		for i := range count {
			files[fmt.Sprintf("%d.yaml", i/100)] += fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: Config\nmetadata: {name: c%d}\nspec: {data: {a: b}}\n", i)
		}
		return files
	}
	const count = 2*store.MaxUserOps + 1
	first := w.repo.Commit(many(count))
	w.write(func(s *v1.GitSource) {})
	s := w.await("all are applied", func(s *v1.GitSource) bool { return s.Status.Applied == first && applies(s).Status == meta.True })
	if all, _, err := store.ListRaw(t.Context(), w.store, "Config"); s.Status.Objects != count || len(all) != count {
		t.Errorf("%d objects, of which %d are there: %v", s.Status.Objects, len(all), err)
	}
	w.repo.Commit(many(v1.MaxSetObjects + 1))
	w.sync()
	w.await("more are refused", func(s *v1.GitSource) bool {
		return applies(s).Reason == v1.SourceRefused && strings.HasSuffix(applies(s).Message, fmt.Sprintf("there are more than %d objects", v1.MaxSetObjects))
	})
}

// A look that finds nothing new writes nothing.
func TestNothingNew(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.repo.Commit(map[string]string{"a.yaml": "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: a}\nspec: {data: {a: b}}\n"})
	w.write(func(s *v1.GitSource) { s.Spec.Prune = true })
	w.await("it is applied, and healthy", func(s *v1.GitSource) bool { return s.Status.Healthy == first && s.Status.ObservedGeneration == 1 })
	for i := range 3 {
		looks := w.looks.Load()
		before := w.write(func(s *v1.GitSource) { s.Metadata.Annotate(v1.AnnotationPushedAt, fmt.Sprint(i)) })
		w.until("the repository was looked at", func() bool { return w.looks.Load() > looks })
		if _, now, _ := w.store.List(t.Context()); now != before {
			t.Errorf("look %d wrote %d times", i, now-before)
			for b := range w.store.Watch(t.Context(), before) {
				text, _ := meta.Encode(b.Changes[0].Object)
				t.Log(string(text))
				if b.Revision == now {
					break
				}
			}
		}
	}
}

// The way back needs neither the server nor the values of the time, and no leader that has seen them.
func TestRollbackFromTheStore(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.repo.Commit(web("web:${VERSION}"))
	set := func(version string) {
		values := meta.New[v1.Config]("site")
		values.Spec.Data = map[string]string{"VERSION": version}
		if _, err := w.people.Commit(t.Context(), store.Op{Verb: store.Put, Key: values.Key(), Object: values, Guard: store.Any}); err != nil {
			t.Fatal(err)
		}
	}
	set("1")
	w.write(func(s *v1.GitSource) { s.Spec.Substitute = []string{"site"} })
	w.until("it is applied", func() bool { return w.image() == "web:1" })
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return s.Status.Healthy != "" })
	set("2")
	w.until("the service has the new value", func() bool { return w.image() == "web:2" })
	w.write(func(s *v1.GitSource) { s.Spec.URL = "file:///gone" })
	w.lead()
	w.write(func(s *v1.GitSource) { s.Spec.URL, s.Spec.HealthTimeout = "file:///gone", meta.Duration(time.Second) })
	w.until("it is rolled back", func() bool { return w.image() == "web:1" })
}

// A set that is missing begins with the commits that the GitSource reports as applied and as failed.
func TestMissingSet(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.repo.Commit(web("web:1"))
	w.write(func(s *v1.GitSource) { s.Spec.HealthTimeout = meta.Duration(time.Second) })
	s := w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first }).Clone().(*v1.GitSource)
	w.stop()
	second, third := w.repo.Commit(web("web:2")), w.repo.Commit(web("web:3"))
	o, _ := w.store.Get(t.Context(), meta.Key{Kind: "Service", Name: "web"})
	svc := o.Clone().(*v1.Service)
	svc.Spec.Image = "web:2"
	s.Status = v1.GitSourceStatus{Applied: second, Revision: second, Healthy: second,
		Failed: []v1.FailedRevision{{Revision: third, Reason: v1.SourceUnhealthy, Message: "it crashed"}}}
	put := store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any}
	remove := store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Set", Name: "git.site"}, Guard: store.Any}
	if _, err := w.store.Commit(t.Context(), store.UpdateOp(svc), put, remove); err != nil {
		t.Fatal(err)
	}
	w.lead()
	w.await("the failed commit stays away", func(s *v1.GitSource) bool {
		return applies(s).Message == "it crashed; it is rolled back to commit "+v1.ShortCommit(second) && s.Status.Applied == second
	})
	if o, _ = w.store.Get(t.Context(), svc.Key()); o.Meta().Generation != svc.Metadata.Generation {
		t.Errorf("the service was changed to %s", w.image())
	}
	fourth := w.repo.Commit(web("web:4"))
	w.write(func(s *v1.GitSource) { s.Metadata.Annotate(v1.AnnotationPushedAt, "now") })
	w.await("the next one fails", func(s *v1.GitSource) bool { return failed(s) == fourth && s.Status.Applied == second })
	if w.image() != "web:2" {
		t.Errorf("it was rolled back to %s", w.image())
	}
}

// A leader of the last release would delete the set if its note named another commit.
func TestStaleNoteIsRemoved(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.repo.Commit(web("web:1"))
	w.write(func(*v1.GitSource) {})
	w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })
	w.stop()
	s := w.await("it is stored", func(*v1.GitSource) bool { return true }).Clone()
	s.Meta().Annotate(v1.AnnotationAppliedRevision, first)
	if _, err := w.store.Commit(t.Context(), store.UpdateOp(s)); err != nil {
		t.Fatal(err)
	}
	second := w.repo.Commit(web("web:2"))
	w.lead()
	s = w.await("the second one is applied", func(s *v1.GitSource) bool { return s.Status.Applied == second })
	if note := s.Meta().Annotations[v1.AnnotationAppliedRevision]; note != "" {
		t.Errorf("the GitSource still names commit %s", note)
	}
}

// A commit that waits is not applied with settings that would not have fetched it.
func TestWaitingCommitNeedsItsSettings(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.repo.Commit(web("web:1"))
	tomorrow := time.Now().UTC().Add(24 * time.Hour).Format("Mon")
	w.write(func(s *v1.GitSource) {
		s.Spec.Windows = []v1.Window{{Days: []string{tomorrow}, From: "12:00", To: "12:01"}}
	})
	w.await("it waits", func(s *v1.GitSource) bool { return applies(s).Reason == v1.SourcePending })
	w.write(func(s *v1.GitSource) {
		s.Spec.Windows, s.Spec.Verify = nil, []string{"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB"}
	})
	if w.await("it is not signed", func(s *v1.GitSource) bool { return applies(s).Reason == v1.SourceRefused }); w.image() != "" {
		t.Errorf("%s was applied", w.image())
	}
}
