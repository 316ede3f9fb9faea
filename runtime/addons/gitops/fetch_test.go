package gitops

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// serve serves the repository of a world to the requests for which allow returns true, and returns its address.
func (w *world) serve(allow func(http.ResponseWriter, *http.Request) bool) string {
	web := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if allow(out, r) {
			w.repo.Backend.ServeHTTP(out, r)
		}
	}))
	w.t.Cleanup(web.Close)
	return web.URL + "/work/.git"
}

func TestOwnSourceIsTriedFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var tokens sync.Map
	tokens.Store("one", true)
	address := w.serve(func(out http.ResponseWriter, r *http.Request) bool {
		_, token, _ := r.BasicAuth()
		_, ok := tokens.Load(token)
		if !ok {
			out.WriteHeader(http.StatusUnauthorized)
		}
		return ok
	})
	login := meta.New[v1.Secret]("login")
	login.Spec.StringData.Values = map[string]string{"token": "one"}
	if _, err := w.people.Commit(t.Context(), store.CreateOp(login)); err != nil {
		t.Fatal(err)
	}
	push := func(spec, secret string) string {
		hash := w.repo.Commit(map[string]string{"site.yaml": "apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\nspec: {" + spec +
			"}\n---\napiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: login}\nspec: {" + secret + "}\n"})
		w.write(func(s *v1.GitSource) {
			s.Spec.URL, s.Spec.Credentials = address, "login"
			s.Metadata.Annotate(v1.AnnotationPushedAt, hash)
		})
		return hash
	}
	accepted := func(spec, secret string) {
		t.Helper()
		hash := push(spec, secret)
		w.await(spec+secret+" is applied", func(s *v1.GitSource) bool { return s.Status.Applied == hash && applies(s).Status == meta.True })
	}
	good, same := "url: '"+address+"', credentials: login", "stringData: {token: one}"
	accepted(good, same)
	for _, c := range []struct{ spec, secret, want string }{
		{good, "stringData: {token: two}", "refuses the login"},
		{good, "stringData: {tokn: one}", "has the keys tokn"},
		{"url: '" + address + "'", same, "requires a login"},
		{"url: '" + address + "', credentials: other", same, "credentials: secret other"},
		{"url: '" + address + "x', credentials: login", same, "no such repository"},
		{"url: 'file:///elsewhere'", same, "not this one"},
		{good + ", ref: mian", same, "has no such branch, tag or commit: mian"},
		{good + ", ref: main, path: south", same, "has no such directory: south"},
		{good + ", substitute: [site]", same, "spec.substitute: config site"},
		{good + ", verify: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB]", same, "is not signed"},
	} {
		hash := push(c.spec, c.secret)
		s := w.await(c.want, func(s *v1.GitSource) bool { return s.Status.Wanted == hash })
		if s.Status.Refused != hash || !strings.Contains(applies(s).Message, c.want) {
			t.Fatalf("%+v: %+v", c, s.Status)
		}
	}
	accepted(good+", ref: main", "keys: [{name: token}]")

	// A commit that was refused comes as soon as the server knows its token, and the old one can go.
	hash := push(good, "stringData: {token: two}")
	w.await("the token is refused", func(s *v1.GitSource) bool { return s.Status.Refused == hash })
	tokens.Store("two", true)
	w.write(func(s *v1.GitSource) { s.Spec.URL = address; s.Metadata.Annotate(v1.AnnotationPushedAt, "again") })
	w.await("the token is applied", func(s *v1.GitSource) bool { return s.Status.Applied == hash })
	tokens.Delete("one")
	accepted(good+", interval: 2m", "stringData: {token: two}")
}

func TestOwnValuesAreNotPruned(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	files := web("web:1")
	files["site.yaml"] = "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: site}\nspec: {data: {A: b}}\n"
	first := w.repo.Commit(files)
	w.write(func(s *v1.GitSource) { s.Spec.Prune = true })
	w.await("it is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })
	w.repo.Git(w.repo.Work, "rm", "-q", "site.yaml")
	second := w.repo.Commit(nil)
	w.write(func(s *v1.GitSource) { s.Spec.Substitute = []string{"site"} })
	w.await("it is refused", func(s *v1.GitSource) bool {
		return s.Status.Refused == second && strings.HasSuffix(applies(s).Message, "config site: this commit would delete it")
	})
}

// direct returns repositories that a test calls itself, and a source for them.
func direct(t *testing.T, address string) (*Repositories, *v1.GitSource) {
	s := meta.New[v1.GitSource]("site")
	s.Spec.URL, s.Spec.Prune = address, true
	all := memstore.New()
	admit := func(s store.Store) store.Store { return store.Admit(s, v1.Kinds, time.Now) }
	if _, err := admit(all).Commit(t.Context(), store.CreateOp(s)); err != nil {
		t.Fatal(err)
	}
	stored, err := all.Get(t.Context(), s.Key())
	if err != nil {
		t.Fatal(err)
	}
	return &Repositories{Dir: t.TempDir(), OnSync: func(string) {}, Sets: sets.Store{Store: all, Admit: admit, Now: time.Now,
		OpenSecrets: func(context.Context, meta.Object) error { return nil }}}, stored.(*v1.GitSource)
}

func TestBackoff(t *testing.T) {
	t.Parallel()
	w := &world{t: t, repo: gittest.Serve(t, nil)}
	w.repo.Commit(web("web:1"))
	var status atomic.Int64
	r, s := direct(t, w.serve(func(out http.ResponseWriter, _ *http.Request) bool {
		code := int(status.Load())
		if code == http.StatusTooManyRequests {
			out.Header().Set("Retry-After", "3600")
		}
		if code != http.StatusOK {
			out.WriteHeader(code)
		}
		return code == http.StatusOK
	}))
	for i, c := range []struct{ status, minutes int }{{502, 1}, {502, 2}, {401, 4}, {502, 8}, {502, 10}, {200, 0}, {502, 1}, {429, 60}, {200, 60}} {
		status.Store(int64(c.status))
		f, err := r.Sync(t.Context(), s)
		if want := time.Duration(c.minutes) * time.Minute; f.Wait > want || f.Wait < want*4/5 || (err == nil) != (want == 0) {
			t.Errorf("sync %d: wait %v, want %v; %v", i, f.Wait, want, err)
		}
	}
}

// A manifest that can be neither read nor fetched does not make a commit smaller, nor is the commit blamed.
func TestUnreadableFileIsNotPruned(t *testing.T) {
	t.Parallel()
	w := &world{t: t, repo: gittest.Serve(t, nil)}
	w.repo.Git(w.repo.Work, "config", "uploadpack.allowFilter", "true")
	var left atomic.Int64 // requests until the link breaks
	r, s := direct(t, w.serve(func(out http.ResponseWriter, _ *http.Request) bool {
		ok := left.Add(-1) >= 0
		if !ok {
			out.WriteHeader(http.StatusNotFound)
		}
		return ok
	}))
	for _, name := range []string{"a", "b", "c"} {
		w.repo.Commit(map[string]string{name + "/web.yaml": strings.Replace(web("web:1")["web.yaml"], "name: web", "name: "+name, 1)})
	}
	for round, lost := range []string{"", "HEAD:b", "HEAD:c/web.yaml"} {
		if lost != "" {
			file := filepath.Join(r.Dir, idOf(s), "objects", w.repo.Git(w.repo.Work, "rev-parse", lost))
			if err := os.Truncate(file, 8); err != nil {
				t.Fatal(err)
			}
		}
		hash := w.repo.Commit(map[string]string{"README.md": fmt.Sprint(round)})
		for requests := int64(0); ; requests++ {
			left.Store(requests)
			f, err := r.Sync(t.Context(), s)
			set, _ := r.Sets.Get(t.Context(), v1.GitSetPrefix+"site")
			if err != nil && (f.Commit != "" || errors.Is(err, os.ErrNotExist) || set != nil && strings.HasPrefix(set.Spec.Wanted.Name, hash) || requests > 20) {
				t.Fatalf("%s, after %d requests: %+v, %v", lost, requests, f, err)
			}
			if err == nil && (f.Commit != hash || set.Spec.Wanted.Objects != 3) {
				t.Fatalf("%s, after %d requests: %+v", lost, requests, set.Spec.Wanted)
			} else if err == nil {
				break
			}
		}
	}
}

// Reading the manifests fetches neither other directories nor the other files beside them.
func TestOnlyManifestsAreFetched(t *testing.T) {
	t.Parallel()
	repo := gittest.Serve(t, nil)
	repo.Git(repo.Work, "config", "uploadpack.allowFilter", "true")
	const budget = 100_000
	repo.Commit(map[string]string{"video.bin": gittest.Noise(1, budget), "south/a.yaml": gittest.Noise(2, budget),
		"north/logo.png": gittest.Noise(3, budget), "north/web.yaml": web("web:1")["web.yaml"]})
	link := gittest.NewLink(t)
	server := &http.Server{Handler: repo.Backend}
	go server.Serve(link)
	defer server.Close()
	r, s := direct(t, "http://"+link.Addr().String()+"/work/.git")
	s.Spec.Path = "north"
	if f, err := r.Sync(t.Context(), s); err != nil || f.Number == 0 || link.Bytes.Load() >= budget {
		t.Errorf("%+v, %v after %d bytes", f, err, link.Bytes.Load())
	}
}
