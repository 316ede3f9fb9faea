package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// rolledOut stores the service web with a task that has run its template, and the digest sha256:old, for an hour.
func rolledOut(t *testing.T, s store.Store, change func(*v1.Service)) {
	t.Helper()
	svc, task := aService("web"), meta.New[v1.Task]("web-1-1")
	svc.Metadata.Generation = 1
	svc.Status = v1.ServiceStatus{ObservedGeneration: 1, Count: 1, Desired: 1, Tasks: 1, Updated: 1, Ready: 1}
	svc.Status.Image.Template, svc.Status.Image.Digest = v1.TemplateHash(svc), "sha256:old"
	task.Spec.Service, task.Spec.Slot, task.Spec.TemplateHash = "web", 1, svc.Status.Image.Template
	task.Status = v1.TaskStatus{Phase: v1.TaskRunning, Ready: true, StartedAt: time.Now().Add(-time.Hour)}
	change(svc)
	commit(t, s, put(svc))
	stored, _ := s.Get(t.Context(), svc.Key())
	task.Metadata.Owner = meta.OwnerOf(stored)
	commit(t, s, put(task))
}

func asItIs(*v1.Service) {}

func rolledBack(s *v1.Service) {
	s.Status.Rollout = &v1.Rollout{Phase: v1.RolledBack, Revision: 2, To: 1, Template: "rejected", Message: "it crashes"}
}

func TestRestartOverHTTP(t *testing.T) {
	const web, restart = "GET /v1/services/web", "POST /v1/services/web/restart"
	f := serve(t, admitting)
	rolledOut(t, f.store, asItIs)
	f.site(t).expect(t, []exchange{
		{web + "/rollout", "", "", 200, `{"complete":true}`},
		{"GET /v1/services/db/rollout", "", "", 404, "not found"},
		{"POST /v1/services/db/restart", "", "", 404, "not found"},
		{web + "/restart", "", "", 405, "POST"},
		{restart + "?timeout=1m", "", "", 400, "need wait=true"},
		{restart + "?wait", "", "", 400, "write wait=true"},
		{restart + "?wait=true&timeout=60", "", "", 400, "like 30s"},
		{restart + "?wait=true&dryRun=All", "", "", 200, `{"restarted":["web"]}`},
		{restart, "Sec-Fetch-Site: cross-site", "", 403, "another origin"},
		{web, "", "", 200, "!" + v1.AnnotationRestartedAt},
		{restart, "", "", 202, `{"restarted":["web"]}`},
		{web, "", "", 200, v1.AnnotationRestartedAt},
		// There is no leader, so the old task keeps running.
		{web + "/rollout?timeout=0s", "", "", 504, "service/web: the leader has not processed"},
		{restart + "?wait=true&timeout=0s", "", "", 504, "service/web: the leader has not processed"},
	}...)

	rolledOut(t, f.store, rolledBack)
	f.site(t).expect(t, []exchange{
		{web + "/rollout", "", "", 424, "rolled back to revision 1: it crashes"},
		{restart, "", "", 202, "stays on revision 1"},
		{web, "", "", 200, "!" + v1.AnnotationRestartedAt},
		{restart + "?retry=true", "", "", 202, "!notes"},
		{web, "", "", 200, v1.AnnotationRestartedAt},
	}...)
}

// watchedStore calls a function when a watch of it has begun.
type watchedStore struct {
	store.Store
	onWatch *atomic.Pointer[func()]
	isCut   *atomic.Bool
}

func (s watchedStore) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	commits := s.Store.Watch(ctx, after)
	if do := s.onWatch.Swap(nil); do != nil {
		(*do)()
	}
	return commits
}

func (s watchedStore) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if s.isCut.Load() && store.NeedsMajority(ctx) {
		return nil, store.Unavailablef("no majority")
	}
	return s.Store.Get(ctx, key)
}

func TestWaitFollowsTheStore(t *testing.T) {
	const rollout = "GET /v1/services/web/rollout"
	watched := watchedStore{onWatch: new(atomic.Pointer[func()]), isCut: new(atomic.Bool)}
	f := serve(t, func(c *Config) { watched.Store = c.Store; c.Store = watched })
	for _, c := range []struct {
		meanwhile func()
		code      int
		want      string
	}{
		{func() { rolledOut(t, f.store, asItIs) }, 200, `"complete":true`},
		{func() { rolledOut(t, f.store, rolledBack) }, 424, "rolled back"},
		{func() { commit(t, f.store, store.Op{Verb: store.Delete, Key: aService("web").Key(), Guard: store.Any}) }, 424, "deleted"},
		{func() { rolledOut(t, f.store, asItIs); watched.isCut.Store(true) }, 503, "no majority"},
	} {
		rolledOut(t, f.store, func(s *v1.Service) { s.Status.ObservedGeneration = 0 })
		watched.onWatch.Store(&c.meanwhile)
		f.site(t).expect(t, exchange{rollout, "", "", c.code, c.want})
	}
}

func TestWaitConfirmsWhatItHasJudged(t *testing.T) {
	s := memstore.New()
	rolledOut(t, s, asItIs)
	w := &waiter{Judge: rollouts.NewJudge([]meta.Key{aService("web").Key()}, time.Now, nil), view: s}
	if _, err := w.list(t.Context(), filter{kinds: rollouts.Kinds}); err != nil {
		t.Fatal(err)
	}
	if err := w.confirm(t.Context()); err != nil {
		t.Errorf("nothing has changed: %v", err)
	}
	rolledOut(t, s, rolledBack)
	if err := w.confirm(t.Context()); !errors.Is(err, rollouts.ErrOutdated) {
		t.Errorf("after a rollback that no watch has reported: %v", err)
	}
}

func TestApplyWaitsForJobs(t *testing.T) {
	const apply = "POST /v1/apply?wait=true&timeout=0s"
	const job = `{"apiVersion":"warren.io/v1","kind":"Job","metadata":{"name":"migrate"},"spec":{"image":"a"}}`
	f := serve(t, admitting)
	s := f.site(t)
	s.expect(t, exchange{apply + "&dryRun=All", "", job, 200, "!complete"},
		exchange{apply, "", job, 504, "the manifests were applied, but: the rollout is not complete after 0s: job/migrate"})
	for result, x := range map[string]exchange{
		v1.ConditionFailed:   {apply, "", job, 424, "job/migrate: it has failed"},
		v1.ConditionComplete: {apply, "", job, 200, `"complete":true`},
	} {
		stored, _ := f.store.Get(t.Context(), meta.Key{Kind: v1.JobKind.Name, Name: "migrate"})
		ended := meta.CloneOf(stored.(*v1.Job))
		ended.Status.Conditions = meta.Conditions{{Type: result, Status: meta.True}}
		commit(t, f.store, put(ended))
		s.expect(t, x)
	}
}

func TestApplyWaitsForSourcesAndUpgrades(t *testing.T) {
	const apply = "POST /v1/apply?wait=true&timeout=0s"
	const source = `{"apiVersion":"warren.io/v1","kind":"GitSource","metadata":{"name":"site"},"spec":{"url":"https://git.example/site"}}`
	const upgrade = `{"apiVersion":"warren.io/v1","kind":"Upgrade","metadata":{"name":"` + v1.UpgradeName + `"},"spec":{"version":"9.0.0"}}`
	f := serve(t, admitting)
	s := f.site(t)
	s.expect(t, exchange{apply, "", source, 504, "gitsource/site: the leader has not processed it yet"})
	for _, c := range []struct {
		applied, healthy meta.ConditionStatus
		want             exchange
	}{
		{meta.True, meta.False, exchange{apply, "", source, 504, "gitsource/site: commit abc is applied"}},
		{meta.True, meta.True, exchange{apply, "", source, 200, `"complete":true`}},
		{meta.True, meta.True, exchange{apply + "&proven=true", "", source, 424, "commit abc is not proven"}},
	} {
		stored, _ := f.store.Get(t.Context(), meta.Key{Kind: v1.GitSourceKind.Name, Name: "site"})
		synced := meta.CloneOf(stored.(*v1.GitSource))
		synced.Status = v1.GitSourceStatus{ObservedGeneration: synced.Metadata.Generation, Wanted: "abc", Applied: "abc",
			Conditions: meta.Conditions{{Type: v1.ConditionApplied, Status: c.applied}, {Type: v1.ConditionHealthy, Status: c.healthy}}}
		commit(t, f.store, put(synced))
		s.expect(t, c.want)
	}
	s.expect(t, exchange{apply, "", upgrade, 504, "upgrade/"})
}

func TestApplyWaitsForDeclaredKinds(t *testing.T) {
	const apply = "POST /v1/apply?wait=true&timeout=0s"
	const kind = `{"apiVersion":"warren.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"door"},` +
		`"spec":{"kind":"Door","schema":{"type":"object","properties":{"width":{"type":"integer"}}},"columns":[%s]}}`
	door := func(name string, width int) string {
		return fmt.Sprintf(`{"apiVersion":"custom.warren.io/v1","kind":"Door","metadata":{"name":%q},"spec":{"width":%d}}`, name, width)
	}
	report := func(ready, message string) exchange {
		status := fmt.Sprintf(`{"status":{"conditions":[{"type":"Ready","status":%q,"message":%q}]}}`, ready, message)
		return exchange{"PATCH /v1/doors/front/status", "application/merge-patch+json", status, 200, message}
	}
	serve(t, admitting).site(t).expect(t,
		exchange{apply, "", fmt.Sprintf(kind, ""), 200, `"complete":true`},
		exchange{apply, "", door("front", 1), 200, `"complete":true`},
		report("False", "jammed"),
		exchange{apply, "", door("front", 1), 504, "door/front: jammed"},
		report("True", "narrow"),
		exchange{apply, "", door("front", 1), 200, `"complete":true`},
		exchange{apply, "", door("front", 2), 504, "its status is from before the change"},
		exchange{apply, "", fmt.Sprintf(kind, `{"name":"Ready","field":"status.conditions.Ready"}`), 200, `"complete":true`},
		exchange{apply, "", door("back", 1), 504, "door/back: no controller has set its condition Ready yet"})
}

// movedImages is a machine whose registry has moved every tag to sha256:a, unless it is down.
type movedImages struct {
	fakeImages
	isDown atomic.Bool
}

func (m *movedImages) ResolveImage(ctx context.Context, image string) (string, error) {
	if m.isDown.Load() {
		return "", errors.New("the registry is down")
	}
	return m.fakeImages.ResolveImage(ctx, image)
}

func TestPullOverHTTP(t *testing.T) {
	const web, pull = "GET /v1/services/web", "POST /v1/services/web/pull"
	var mu sync.Mutex
	var audited []string
	images := &movedImages{}
	c := newCluster(t, func(c *Config) {
		admitting(c)
		c.Hosts = fake.API{Images: images}
		c.RecordCall = func(x rpc.Change) {
			mu.Lock()
			defer mu.Unlock()
			audited = append(audited, x.Author+" "+x.Verb)
		}
	})
	rolledOut(t, c.store, asItIs)
	changed := serviceYAML("web", "hello:1") + "---\n{apiVersion: warren.io/v1, kind: Config, metadata: {name: new}}"
	operator := c.siteOf(t, c.login(t, v1.RoleOperator, "otto"))

	images.isDown.Store(true)
	operator.expect(t, []exchange{
		{pull, "", "", 502, "cannot pull hello:1"},
		{"POST /v1/apply?pull=true", asYAML, changed, 502, "the registry is down"},
		{"GET /v1/configs/new", "", "", 404, ""},
	}...)
	images.isDown.Store(false)
	operator.expect(t, []exchange{
		{pull + "?dryRun=All", "", "", 200, `"restarted":["web"]`},
		{web, "", "", 200, "!" + v1.AnnotationRestartedAt},
		{pull, "", "", 202, `{"restarted":["web"],"resolved":{"hello:1":"sha256:a"}}`},
		{"POST /v1/apply?pull=true", asYAML, changed, 200, `"restarted":["web"]`},
	}...)
	rolledOut(t, c.store, func(s *v1.Service) { s.Status.Image.Digest = "sha256:a" })
	operator.expect(t, exchange{pull + "?wait=true", "", "", 200, "!restarted"})

	mu.Lock()
	defer mu.Unlock()
	isPull := func(entry string) bool {
		return strings.HasPrefix(entry, "otto") && strings.HasSuffix(entry, "asked to pull")
	}
	if pulls := slices.DeleteFunc(slices.Clone(audited), func(entry string) bool { return !isPull(entry) }); len(pulls) != 2 {
		t.Errorf("the audit log has %q, want two pulls", audited)
	}
}

func TestRolesOfRolloutRoutes(t *testing.T) {
	c := newCluster(t, func(c *Config) { admitting(c); c.Hosts = fake.API{Images: &fakeImages{}} })
	for role, want := range map[v1.Role]string{
		v1.RoleViewer:     "200 403 403",
		v1.RoleTechnician: "200 202 403",
		v1.RoleOperator:   "200 202 202",
	} {
		rolledOut(t, c.store, asItIs)
		s := c.siteOf(t, c.login(t, role, "a-"+string(role)))
		rollout, _ := s.send(t, "GET /v1/services/web/rollout", "")
		restart, _ := s.send(t, "POST /v1/services/web/restart", "")
		pull, _ := s.send(t, "POST /v1/services/web/pull", "")
		if got := fmt.Sprint(rollout, restart, pull); got != want {
			t.Errorf("%s: rollout, restart and pull = %s, want %s", role, got, want)
		}
	}
}

func TestPatchInPlainJSON(t *testing.T) {
	serve(t, admitting).site(t).expect(t, []exchange{
		{"POST /v1/services", "", webJSON, 201, ""},
		{"PATCH /v1/services/web", "", `{"spec":{"replicas":2}}`, 200, `"replicas":2`},
		{"PATCH /v1/services/web", "", ` [{"op":"replace","path":"/spec/replicas","value":3}]`, 200, `"replicas":3`},
	}...)
}

func TestMissingCredentialIsChallenged(t *testing.T) {
	c := newCluster(t, nil)
	stranger := &http.Client{Transport: &http.Transport{TLSClientConfig: c.nobody(t), DisableKeepAlives: true}}
	for _, authorization := range []string{"", "Bearer", "Bearer wrong", "Basic YTpi"} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+c.address+"/v1/services", nil)
		if authorization != "" {
			request.Header.Set("Authorization", authorization)
		}
		answer, err := stranger.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close()
		if challenge := answer.Header.Get("WWW-Authenticate"); answer.StatusCode != http.StatusUnauthorized || challenge == "" {
			t.Errorf("with %q: status %d, challenge %q", authorization, answer.StatusCode, challenge)
		}
	}
}

// Without pull=true, an apply treats tags as warrenctl apply does.
func TestApplyOverHTTPNoticesMovedTags(t *testing.T) {
	const apply = "POST /v1/apply"
	images := &movedImages{}
	c := newCluster(t, func(c *Config) { admitting(c); c.Hosts = fake.API{Images: images} })
	rolledOut(t, c.store, asItIs)
	operator := c.siteOf(t, c.login(t, v1.RoleOperator, "otto"))
	plain := serviceYAML("web", "hello:1")
	always := "{apiVersion: warren.io/v1, kind: Service, spec: {image: 'hello:1'}, " +
		"metadata: {name: web, annotations: {" + v1.AnnotationPullPolicy + ": " + string(v1.PullAlways) + "}}}"

	images.isDown.Store(true)
	operator.expect(t, exchange{apply, asYAML, plain, 200, `"findings":[]`},
		exchange{apply, asYAML, always, 200, "service/web uses what the cluster has"})
	images.isDown.Store(false)
	operator.expect(t, exchange{apply, asYAML, always, 200, `"findings":[],"restarted":["web"]`})

	rolledOut(t, c.store, asItIs)
	imported := meta.New[v1.ImageCopy]("hello")
	imported.Spec = v1.ImageCopySpec{Name: v1.ImageName("hello:1"), Digest: "sha256:" + strings.Repeat("b", 64), Imported: true}
	commit(t, c.store, put(imported))
	operator.expect(t, []exchange{
		{"POST /v1/check", asYAML, plain, 200, `"reason":"ImageOutdated"`},
		{apply, asYAML, plain, 200, `"reason":"ImageOutdated"`},
		{apply + "?pull=true", asYAML, plain, 200, `"findings":[],"restarted":["web"]`},
	}...)
}
