package gitops

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// team is a world with an operator of the project site, whose repository is behind a proxy on loopback.
// The proxy is that of the process, so these tests are not parallel.
type team struct {
	*world
	operator store.Store
	// stolen is set when the server gets a login.
	stolen atomic.Bool
}

const teamURL = v1.GitLimitPrefix + "http://git.test/work/.git"

func newTeam(t *testing.T) *team {
	w := &team{world: newWorld(t)}
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodConnect {
			w.stolen.Store(true)
		}
		if strings.HasPrefix(r.URL.Path, "/moved/") {
			http.Redirect(out, r, w.repo.URL+"/info/refs?"+r.URL.RawQuery, http.StatusFound)
			return
		}
		w.repo.Backend.ServeHTTP(out, r)
	}))
	t.Cleanup(server.Close)
	dial.SetProxy(dial.ProxyConfig{HTTPProxy: server.URL, HTTPSProxy: server.URL})
	t.Cleanup(func() { dial.SetProxy(dial.ProxyEnvironment()) })
	w.operator = boundary.View{Inner: w.people, Tracker: &boundary.Tracker{Store: w.store}, Projects: []string{"site"}}
	w.mustApply(w.people, yamlOf("Secret", "blog-login", "stringData: {token: classified}")+
		yamlOf("Config", "blog-values", "data: {A: classified}")+
		yamlOf("Service", "blog-web", "image: blog, env: {A: classified}, nodePorts: [{targetPort: 1, hostPort: 9000}]"))
	return w
}

func yamlOf(kind, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: warren.io/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n", kind, name, spec)
}

func sourceOf(url, more string) string {
	return yamlOf("GitSource", "site", fmt.Sprintf("url: %q, prune: true, %s", url, more))
}

func (w *team) apply(as store.Store, text string) error {
	w.t.Helper()
	docs, err := manifest.Reader{Stdin: strings.NewReader(text)}.Read("-")
	if err != nil {
		w.t.Fatal(err)
	}
	var objects []meta.Object
	for _, d := range docs {
		objects = append(objects, d.Object)
	}
	_, err = manifest.Apply(w.t.Context(), as, objects, manifest.Options{})
	return err
}

func (w *team) mustApply(as store.Store, text string) {
	w.t.Helper()
	if err := w.apply(as, text); err != nil {
		w.t.Fatal(err)
	}
}

func (w *team) refuses(err error, want string) {
	w.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		w.t.Errorf("got %v, want a refusal with %q", err, want)
	}
}

// request sets an annotation of the source to a new value, as the operator.
func (w *team) request(annotation string) (value string) {
	w.t.Helper()
	value = fmt.Sprint(time.Now().UnixNano())
	w.until("the request is stored", func() bool {
		o, err := w.operator.Get(w.t.Context(), meta.Key{Kind: "GitSource", Name: "site"})
		if err == nil {
			o.Meta().Annotate(annotation, value)
			_, err = w.operator.Commit(w.t.Context(), store.UpdateOp(o))
		}
		if err != nil && !errors.Is(err, store.ErrConflict) {
			w.t.Fatal(err)
		}
		return err == nil
	})
	return value
}

func (w *team) push(text string) string {
	w.t.Helper()
	commit := w.repo.Commit(map[string]string{"all.yaml": text})
	if w.has("GitSource", "site") {
		w.request(v1.AnnotationSyncAt)
	}
	return commit
}

func (w *team) awaitApplied(commit string) {
	w.t.Helper()
	w.await("it is applied", func(s *v1.GitSource) bool { return s.Status.Applied == commit && applies(s).Status == meta.True })
}

func (w *team) awaitMessage(want string) {
	w.t.Helper()
	w.await("the status says "+want, func(s *v1.GitSource) bool { return strings.Contains(applies(s).Message, want) })
}

func (w *team) service(name string) *v1.Service {
	w.t.Helper()
	o, err := w.store.Get(w.t.Context(), meta.Key{Kind: "Service", Name: name})
	if err != nil {
		w.t.Fatal(err)
	}
	return o.(*v1.Service)
}

func (w *team) checkSeesNoOther() {
	w.t.Helper()
	all, _, err := w.operator.List(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	for _, o := range all {
		if text, _ := meta.Encode(o); strings.Contains(string(text), "classified") {
			w.t.Errorf("the operator sees %s", text)
		}
	}
}

func TestLimitedSourceIsRefusedWhole(t *testing.T) {
	w := newTeam(t)
	good := yamlOf("Service", "site-web", "image: 'web:1'") + yamlOf("Secret", "site-key", "stringData: {a: b}") +
		yamlOf("Volume", "site-data", "") + sourceOf(teamURL, "")
	first := w.push(good)
	w.mustApply(w.operator, sourceOf(teamURL, ""))
	w.awaitApplied(first)
	blog, web := w.service("blog-web"), w.service("site-web")
	if !slices.Equal(web.Spec.Networks, []string{"site-default"}) || web.Metadata.Annotations[v1.AnnotationProject] != "site" {
		t.Errorf("the service is not within its project: %+v", web)
	}
	next := strings.Replace(good, "web:1", "web:2", 1)
	withSource := func(url, more string) string {
		return strings.Replace(next, sourceOf(teamURL, ""), sourceOf(url, more), 1)
	}
	for _, c := range []struct{ manifests, want string }{
		{next + yamlOf("Service", "site-x", "image: x, env: [{name: A, secret: blog-login, key: token}]"), "spec.grants.secrets of project/site"},
		{next + yamlOf("Service", "site-x", "image: x, mounts: [{hostPath: /srv, path: /a}]"), "spec.grants.hostPaths"},
		{next + yamlOf("Service", "site-x", "image: x, nodePorts: [{targetPort: 1, hostPort: 9000}]"), "port 9000 of the nodes is taken"},
		{next + yamlOf("Service", "blog-web", "image: x"), "the name is taken"},
		{next + yamlOf("Config", "blog-values", "data: {A: b}"), "the name is taken"},
		{next + yamlOf("Project", "site", "grants: {secrets: ['*']}"), "cannot change this kind"},
		{next + yamlOf("User", "eve", "role: admin, key: "+strings.Repeat("a", 64)), "cannot use this kind"},
		{next + yamlOf("GitSource", "site-more", "url: 'http://git.test/other'"), "must begin with project::"},
		{withSource("http://git.test/work/.git", ""), "must begin with project::"},
		{withSource(v1.GitLimitPrefix+"https://git.test/x", "credentials: blog-login"), "spec.grants.secrets"},
		{withSource(teamURL, "substitute: [blog-values]"), "spec.grants.configs"},
		{withSource(teamURL, "allowNodeSettings: true"), "cannot change the settings of nodes"},
	} {
		commit := w.push(c.manifests)
		s := w.await("it is refused", func(s *v1.GitSource) bool { return s.Status.Refused == commit })
		at := w.request(v1.AnnotationCompareAt)
		diff := w.await("it is compared", func(s *v1.GitSource) bool { return s.Status.Compared == at }).Status.Changes
		if !strings.Contains(applies(s).Message, c.want) || !strings.Contains(strings.Join(diff, "\n"), c.want) {
			t.Errorf("the status is %q and the diff %q, want %q", applies(s).Message, diff, c.want)
		}
		w.checkSeesNoOther()
	}
	if w.service("site-web").Metadata.Revision != web.Metadata.Revision || w.service("blog-web").Metadata.Revision != blog.Metadata.Revision {
		t.Error("a refused commit, or the correction of drift, has written a service")
	}
	if w.stolen.Load() {
		t.Error("the leader has tried the login of another project")
	}

	// A grant lets the same commit through, which also prunes.
	commit := w.push(strings.Replace(withSource(teamURL, "substitute: [blog-values]"), yamlOf("Volume", "site-data", ""), "", 1))
	w.await("it is refused", func(s *v1.GitSource) bool { return s.Status.Refused == commit })
	w.mustApply(w.people, yamlOf("Project", "site", "grants: {configs: [blog-values]}"))
	w.request(v1.AnnotationSyncAt)
	w.awaitApplied(commit)
	if w.has("Volume", "site-data") {
		t.Error("the volume is not pruned")
	}
	w.mustApply(w.people, yamlOf("Project", "site", ""))
	w.mustApply(w.people, yamlOf("Config", "blog-values", "data: {A: other}"))
	w.awaitMessage("spec.grants.configs")
}

func TestLimitedSourceRollsBackWithinGrants(t *testing.T) {
	w := newTeam(t)
	w.mustApply(w.people, yamlOf("Project", "site", "grants: {names: [web], allow: [Priority]}"))
	first := w.push(yamlOf("Service", "web", "image: 'web:1', priority: 5"))
	w.mustApply(w.operator, sourceOf(teamURL, ""))
	w.awaitApplied(first)
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return s.Status.Healthy == first })
	fail := func(image string) {
		w.mustApply(w.operator, sourceOf(teamURL, ""))
		w.awaitApplied(w.push(yamlOf("Service", "web", "image: '"+image+"'")))
		w.runs(false)
	}
	fail("web:2")
	w.mustApply(w.operator, sourceOf(teamURL, "healthTimeout: 1s"))
	w.until("it is rolled back", func() bool { return w.image() == "web:1" })
	w.runs(true)
	w.await("the rollback runs", func(s *v1.GitSource) bool { return s.Status.Conditions.Find(v1.ConditionHealthy).Status == meta.True })

	fail("web:3")
	w.mustApply(w.people, yamlOf("Project", "site", "grants: {names: [web]}"))
	w.mustApply(w.operator, sourceOf(teamURL, "healthTimeout: 1s"))
	w.awaitMessage("spec.grants.allow")
	if w.image() != "web:3" {
		t.Errorf("a rollback to %s has used a grant that was taken away", w.image())
	}
}

func TestLimitedSourceKeepsOffTheManager(t *testing.T) {
	w := newTeam(t)
	for url, want := range map[string]string{
		w.repo.URL:              "address of the manager",
		"file://" + w.repo.Work: "is on the manager itself",
		w.repo.Work:             "is on the manager itself",
		strings.Replace(w.repo.URL, "127.0.0.1", "localhost", 1): "is on the manager itself",
	} {
		w.refuses(w.apply(w.operator, sourceOf(v1.GitLimitPrefix+url, "")), want)
	}
	w.refuses(w.apply(w.operator, sourceOf(teamURL, "confirm: 5m")), "on trial")
	w.refuses(w.apply(w.operator, sourceOf(teamURL, "decryption: {secret: blog-login}")), "spec.grants.secrets")
	w.mustApply(w.operator, sourceOf(v1.GitLimitPrefix+"http://git.test/moved/.git", ""))
	w.awaitMessage("address of the manager")
}

func TestLimitOfSourceStays(t *testing.T) {
	w := newTeam(t)
	plain := strings.TrimPrefix(teamURL, v1.GitLimitPrefix)
	w.refuses(w.apply(w.operator, sourceOf(plain, "")), "try: url: "+teamURL)
	w.mustApply(w.operator, sourceOf(teamURL, "suspend: true"))
	w.refuses(w.apply(w.operator, sourceOf(plain, "")), "must begin with project::")
	w.refuses(w.apply(w.people, sourceOf(plain, "")), "must begin with project::")
}

func TestUnlimitedSourceIsAdmins(t *testing.T) {
	w := newTeam(t)
	const url = "https://git.test/work/.git"
	inProject := strings.NewReplacer("metadata: {", "metadata: {annotations: {warren.io/project: site}, ").Replace
	w.mustApply(w.people, inProject(sourceOf(url, "suspend: true, credentials: site-login, substitute: [site-values, site-later]")+
		yamlOf("Secret", "site-login", "stringData: {token: a}")+yamlOf("Config", "site-values", "data: {A: a}")))
	for manifests, want := range map[string]string{
		sourceOf(url, ""):                                                                         "all rights",
		sourceOf(v1.GitLimitPrefix+url, ""):                                                       "all rights",
		yamlOf("Config", "site-values", "data: {A: b}"):                                           "all rights",
		yamlOf("Secret", "site-login", "stringData: {token: b}"):                                  "all rights",
		yamlOf("Config", "site-later", "data: {A: b}"):                                            "is taken",
		yamlOf("Service", "site-x", "image: x, env: [{name: A, secret: site-login, key: token}]"): "spec.grants.secrets",
	} {
		w.refuses(w.apply(w.operator, manifests), want)
	}
	remove := store.Op{Verb: store.Delete, Key: meta.Key{Kind: "GitSource", Name: "site"}, Guard: store.Any}
	_, err := w.operator.Commit(t.Context(), remove)
	w.refuses(err, "all rights")
	w.refuses(w.apply(w.people, sourceOf(v1.GitLimitPrefix+url, "")), "delete it first")

	// What the source leaves in other projects keeps its name taken.
	left := meta.CloneOf(w.service("blog-web"))
	left.Metadata.Labels = map[string]string{v1.SetLabel: "git.site"}
	if _, err := w.people.Commit(t.Context(), remove, store.UpdateOp(left)); err != nil {
		t.Fatal(err)
	}
	w.refuses(w.apply(w.operator, sourceOf(teamURL, "")), "is taken")
}

// Images are ordered after a dry run, so a write in the meantime must not get a plan past the boundary.
func TestDryRunOfOutdatedPlanMeetsTheBoundary(t *testing.T) {
	w := newTeam(t)
	w.mustApply(w.operator, yamlOf("Service", "site-web", "image: 'web:1'"))
	next := meta.New[v1.Service]("site-web")
	next.Spec.Image, next.Spec.ImageCredentials = "web:2", "blog-login"
	plan, err := manifest.Compare(t.Context(), w.operator, []meta.Object{next}, manifest.Options{})
	if err != nil {
		t.Fatal(err)
	}
	w.mustApply(w.operator, yamlOf("Service", "site-web", "image: 'web:3'"))
	w.refuses(plan.DryRun(t.Context(), w.operator, meta.Key{Kind: "Cluster", Name: v1.ClusterName}), "spec.grants.secrets")
}
