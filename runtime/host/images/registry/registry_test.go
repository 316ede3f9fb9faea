package registry

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
)

func newSource(t *testing.T, c Config) *Source {
	t.Helper()
	s, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func TestParseMirror(t *testing.T) {
	for text, want := range map[string]string{
		"docker.io=https://m.example:5000":      "index.docker.io https://m.example:5000",
		"registry-1.docker.io=https://m":        "index.docker.io https://m",
		"r.example:5000=http://10.0.0.1/a/path": "r.example:5000 http://10.0.0.1/a/path",
	} {
		m, err := ParseMirror(text)
		if got := m.Registry + " " + m.URL.String(); err != nil || got != want {
			t.Errorf("%s: %s, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"docker.io":                  "write REGISTRY=URL",
		"=https://m":                 "write REGISTRY=URL",
		"docker.io=":                 "write REGISTRY=URL",
		"a/b=https://m":              "not the name of a registry",
		"https://x=https://m":        "not the name of a registry",
		"docker.io=m.example:5000":   "must begin with https://HOST",
		"docker.io=https://":         "must begin with https://HOST",
		"docker.io=ftp://m":          "must begin with https://HOST",
		"docker.io=https://m?x=1":    "nothing after it",
		"docker.io=https://u:pw@m":   "--registry-credentials",
		"docker.io=https://m\x7f/%z": "not a URL",
	} {
		if _, err := ParseMirror(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "pw") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// helper puts a credential helper into PATH that is made of a shell script.
func helper(t *testing.T, name, script string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "docker-credential-"+name), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestHelpers(t *testing.T) {
	t.Setenv("SECRET_OF_WARREN", "leaked")
	helper(t, "one", `read -r at; [ "$1" = get ] && printf '{"ServerURL":"%s","Username":"ann","Secret":"at %s %s"}' "$at" "$at" "$SECRET_OF_WARREN"`)
	helper(t, "all", `read -r at; case $at in https://index.docker.io/v1/) echo '{"Username":"<token>","Secret":"tok"}';; *) echo "credentials not found in native keychain"; exit 1;; esac`)
	helper(t, "bad", `echo 'hunter2 {"Secret": '; exit 3`)
	helper(t, "odd", `echo 'hunter2'`)
	file := []byte(`{"credHelpers": {"r.example:5000": "one", "bad.example": "bad", "odd.example": "odd", "none.example": "missing", "evil.example": "../sh"},
		"credsStore": "all", "auths": {"plain.example": {"auth": "dTpw"}}}`)
	for at, want := range map[string]string{
		"r.example:5000": "ann|at r.example:5000 ", "registry-1.docker.io": "|tok", "plain.example": "u|p", "unknown.example": "|",
	} {
		user, secret, err := readLogin(file, at, helperEnv)
		if got := user + "|" + secret; err != nil || got != want {
			t.Errorf("%s: %q %v", at, got, err)
		}
	}
	for at, want := range map[string]string{
		"bad.example": "docker-credential-bad get for bad.example: exit status 3", "odd.example": "the output is not a login",
		"none.example": "the helper docker-credential-missing for none.example is not installed in PATH", "evil.example": "not the name of a credential helper",
	} {
		_, _, err := readLogin(file, at, helperEnv)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", at, err, want)
		}
	}
}

// A helper finds its own settings also where warren was started without HOME, as systemd does it.
func TestHelpersHaveAHome(t *testing.T) {
	helper(t, "home", `printf '{"Username":"ann","Secret":"%s"}' "$HOME"`)
	file := []byte(`{"credsStore": "home"}`)
	own, err := user.LookupId(strconv.Itoa(os.Getuid()))
	if err != nil || own.HomeDir == "" {
		t.Fatal(err)
	}
	for set, want := range map[string]string{"": own.HomeDir, "/srv/warren": "/srv/warren"} {
		t.Setenv("HOME", set)
		if _, secret, err := readLogin(file, "r.example", helperEnv); err != nil || secret != want {
			t.Errorf("HOME=%s: the helper has HOME=%s, want %s: %v", set, secret, want, err)
		}
	}
}

// A helper reaches its cloud as warren reaches a registry, and learns none of warren's other secrets.
func TestHelperEnvironment(t *testing.T) {
	helper(t, "env", `read -r name; printf '{"Username":"ann","Secret":"is %s"}' "$(printenv "$name")"`)
	for name, passed := range map[string]bool{
		"HTTPS_PROXY": true, "https_proxy": true, "NO_PROXY": true, "SSL_CERT_FILE": true, "AWS_PROFILE": true, "AWS_SECRET_ACCESS_KEY": true,
		"GOOGLE_APPLICATION_CREDENTIALS": true, "CLOUDSDK_CONFIG": true, "DOCKER_CREDENTIAL_GCR_STORE": true, "AZURE_CLIENT_SECRET": true,
		"WARREN_TOKEN": false, "NOTIFY_SOCKET": false, "MY_AWS_KEY": false,
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "set")
			if _, secret, _, err := ask("env", name, helperEnv); err != nil || (secret == "is set") != passed {
				t.Errorf("the variable %s; %v", secret, err)
			}
		})
	}
}

// bodies is a registry whose content is made by a function.
type bodies func(ctx context.Context) io.ReadCloser

func (b bodies) Fetch(ctx context.Context, _ ocispec.Descriptor) (io.ReadCloser, error) {
	return b(ctx), nil
}

func layer(n int) ocispec.Descriptor {
	return ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayer, Digest: digest.FromString(fmt.Sprint(n)), Size: int64(n)}
}

type zeros struct{ n int }

func (z *zeros) Read(p []byte) (int, error) {
	if z.n == 0 {
		return 0, io.EOF
	}
	n := min(len(p), z.n)
	z.n -= n
	return n, nil
}

func (z *zeros) Close() error { return nil }

func TestRateIsForAllTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource(t, Config{Rate: 1 << 20, Parallel: 2})
		const each = 5 << 20
		since, done := time.Now(), make(chan error)
		for range 2 {
			go func() {
				from := fetcher{Fetcher: bodies(func(ctx context.Context) io.ReadCloser {
					return &linkBody{ReadCloser: &zeros{each}, ctx: ctx, link: s.config.Link}
				}), source: s}
				body, err := from.Fetch(t.Context(), layer(each))
				if err == nil {
					_, err = io.Copy(io.Discard, body)
					_ = body.Close()
				}
				done <- err
			}()
		}
		if err := errors.Join(<-done, <-done); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(since); took < 9500*time.Millisecond || took > 10500*time.Millisecond {
			t.Errorf("10 MiB at 1 MiB a second took %s", took)
		}
	})
}

// TestReceivedFromRegistries: what comes from other nodes does not count.
func TestReceivedFromRegistries(t *testing.T) {
	s, received := newSource(t, Config{}), 0
	s.OnReceived = func(bytes int) { received += bytes }
	content := bodies(func(context.Context) io.ReadCloser { return &zeros{1000} })
	for i, peers := range []remotes.Fetcher{nil, content} {
		nobody := func(context.Context) (remotes.Fetcher, error) { return nil, errdefs.ErrNotFound }
		body, err := fetcher{Fetcher: content, source: s, peers: peers, otherPeers: nobody}.Fetch(t.Context(), layer(1000))
		if err == nil {
			_, err = io.Copy(io.Discard, body)
			_ = body.Close()
		}
		if err != nil || received != 1000 {
			t.Errorf("after pull %d: %d bytes, %v", i+1, received, err)
		}
	}
}

func TestOnlySoManyLayersAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource(t, Config{Parallel: 2})
		from := fetcher{Fetcher: bodies(func(context.Context) io.ReadCloser { return &zeros{1} }), source: s}
		var open []io.Closer
		for range 2 {
			b, err := from.Fetch(t.Context(), layer(1))
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, b)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := from.Fetch(short, layer(1)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a third layer: %v", err)
		}
		if b, err := from.Fetch(t.Context(), ocispec.Descriptor{MediaType: ocispec.MediaTypeImageManifest}); err != nil {
			t.Errorf("what is no layer waits: %v", err)
		} else {
			_ = b.Close()
		}
		_ = open[0].Close()
		b, err := from.Fetch(t.Context(), layer(1))
		if err != nil {
			t.Fatal(err)
		}
		_, _ = b.Close(), open[1].Close()
	})
}

func TestParallelChangesDuringAPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource(t, Config{})
		for _, want := range []int{1, 5, 2} {
			s.Configure(Config{Parallel: want})
			short, cancel := context.WithTimeout(t.Context(), time.Minute)
			for i := range want + 1 {
				release, err := s.turn(short, layer(1))
				if (err == nil) != (i < want) {
					t.Errorf("layer %d of at most %d: %v", i+1, want, err)
				}
				if err == nil {
					t.Cleanup(release)
				}
			}
			cancel()
		}
	})
}

// stuck sends nothing until its request is ended.
type stuck struct{ ctx context.Context }

func (s stuck) Read([]byte) (int, error) { <-s.ctx.Done(); return 0, s.ctx.Err() }
func (stuck) Close() error               { return nil }

func TestARegistryThatStopsSendingIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource(t, Config{})
		body, err := fetcher{Fetcher: bodies(func(ctx context.Context) io.ReadCloser { return stuck{ctx} }), source: s}.Fetch(t.Context(), layer(1))
		if err != nil {
			t.Fatal(err)
		}
		since := time.Now()
		if _, err := body.Read(make([]byte, 1)); !errors.Is(err, errStalled) || time.Since(since) != stallAfter {
			t.Errorf("%v after %s", err, time.Since(since))
		}
		_ = body.Close()
	})
}

func TestBoard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource(t, Config{})
		changed := s.Changed()
		p, q := s.Begin("b"), s.Begin("a")
		<-changed
		p.AddRef("b:1")
		p.AddRef("b:1")
		if all := s.Pulls(); len(all) != 2 || all[0].Name != "a" || all[1].Phase != host.PullResolving || len(all[1].Refs) != 1 {
			t.Fatalf("%+v", all)
		}
		p.Need(layer(1000), func() int64 { return 400 })
		q.Need(layer(1000), func() int64 { return 0 }) // the same content, in the midst of being fetched
		q.Need(layer(3000), func() int64 { return 0 })
		time.Sleep(2 * time.Second)
		s.board.blob(layer(1000)).add(100, 100)
		s.board.blob(layer(1000)).add(-1, -1)
		time.Sleep(time.Second)
		if p.Received() != 100 || q.Received() != 100 {
			t.Errorf("%d and %d bytes came", p.Received(), q.Received())
		}
		all := s.Pulls()
		if a, b := all[0], all[1]; a.Done != 500 || a.Total != 4000 || b.Done != 500 || b.Total != 1000 || b.Phase != host.PullFetching || b.Rate != 100 {
			t.Errorf("%+v", all)
		}
		p.Have(layer(1000))
		if b := s.Pulls()[1]; b.Phase != host.PullUnpacking || b.Rate != 0 {
			t.Errorf("%+v", b)
		}
		p.End()
		q.End()
		if len(s.Pulls()) != 0 || len(s.board.blobs) != 0 {
			t.Errorf("%+v %+v", s.Pulls(), s.board.blobs)
		}
		s.board.blob(layer(1000)).add(1, 1) // nobody wants to know
	})
}

func TestMeterForgets(t *testing.T) {
	var m meter
	at := time.Unix(1000, 0)
	m.add(at, 1000)
	m.add(at.Add(time.Second), 1000)
	for after, want := range map[time.Duration]int64{2 * time.Second: 1000, 4 * time.Second: 500, 5*time.Second + 1: 249, 10 * time.Second: 0} {
		if got := m.rate(at.Add(after)); got != want {
			t.Errorf("after %s: %d, want %d", after, got, want)
		}
	}
}

func TestLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Locks
		if err := l.Lock(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		if err := l.Lock(t.Context(), "b"); err != nil {
			t.Fatal(err)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Lock(short, "a"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v", err)
		}
		next := make(chan error)
		go func() { next <- l.Lock(t.Context(), "a") }()
		synctest.Wait()
		l.Unlock("a")
		if err := <-next; err != nil {
			t.Error(err)
		}
		l.Unlock("a")
		l.Unlock("b")
		if len(l.held) != 0 {
			t.Errorf("%v", l.held)
		}
	})
}

// The authority of a registry is believed when its file is given, and mirrors are asked first.
func TestAuthoritiesAndMirrors(t *testing.T) {
	const manifest = `{"schemaVersion":2}`
	at := digest.FromString(manifest)
	var asked []string
	serve := func(name string, code int) *httptest.Server {
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked = append(asked, name+r.URL.Path)
			w.Header().Set("Docker-Content-Digest", at.String())
			w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
			w.WriteHeader(code)
			_, _ = io.WriteString(w, manifest)
		}))
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		t.Cleanup(s.Close)
		return s
	}
	first, second := serve("first", http.StatusNotFound), serve("second", http.StatusOK)
	var mirrors []Mirror
	for _, s := range []*httptest.Server{first, second} {
		u, _ := url.Parse(s.URL + "/deep")
		mirrors = append(mirrors, Mirror{"r.example", *u})
	}
	if _, _, err := newSource(t, Config{Mirrors: mirrors}).Resolver().Resolve(t.Context(), "r.example/app:1"); err == nil {
		t.Error("an unknown authority was believed")
	}
	ca := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: first.Certificate().Raw})
	for form, text := range map[string]string{"PEM": string(text), "DER": string(first.Certificate().Raw),
		"Windows": "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n")} {
		if err := os.WriteFile(ca, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		asked = nil
		var r remotes.Resolver = newSource(t, Config{Mirrors: mirrors, CA: ca}).Resolver()
		if _, d, err := r.Resolve(t.Context(), "r.example/app:1"); err != nil || d.Digest != at {
			t.Errorf("%s: %v %v", form, d, err)
		}
		if got := strings.Join(asked, " "); got != "first/deep/v2/app/manifests/1 second/deep/v2/app/manifests/1" {
			t.Error(got)
		}
	}
	if err := os.WriteFile(ca, []byte("no certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{ca, ca + "-missing"} {
		if _, err := New(Config{CA: file}); err == nil || !strings.Contains(err.Error(), file) {
			t.Errorf("%v", err)
		}
	}
}

// A mirror's URL may say where its API begins, as it must where one host serves several mirrors.
func TestMirrorPaths(t *testing.T) {
	const manifest = `{"schemaVersion":2}`
	for given, want := range map[string]string{
		"": "/v2/", "/": "/v2/", "/deep": "/deep/v2/", "/v2": "/v2/", "/v2/": "/v2/", "/v2/hub": "/v2/hub/", "/v2/hub/": "/v2/hub/",
		"/api/docker/hub/v2": "/api/docker/hub/v2/", "/v2hub": "/v2hub/v2/",
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != want+"library/app/manifests/1" {
				http.NotFound(w, r)
				return
			}
			w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
			_, _ = io.WriteString(w, manifest)
		}))
		t.Cleanup(s.Close)
		m, err := ParseMirror("r.example=" + s.URL + given)
		if err != nil {
			t.Fatal(err)
		}
		_, d, err := newSource(t, Config{Mirrors: []Mirror{m}}).Resolver().Resolve(t.Context(), "r.example/library/app:1")
		if err != nil || d.Digest != digest.FromString(manifest) {
			t.Errorf("a mirror at %q: %v", given, err)
		}
	}
}

// resetting is content whose connection breaks after each so many bytes.
type resetting struct {
	size, each, at, next int64
	asked                []int64
}

var errReset = errors.New("connection reset by peer")

func (r *resetting) Read(p []byte) (int, error) {
	if len(r.asked) == 0 || r.asked[len(r.asked)-1] < 0 {
		r.asked = append(r.asked[:max(0, len(r.asked)-1)], r.at)
		r.next = min(r.at+r.each, r.size)
	}
	if r.at == r.size {
		return 0, io.EOF
	}
	if r.at == r.next {
		return 0, errReset
	}
	n := min(int64(len(p)), r.next-r.at)
	r.at += n
	return int(n), nil
}

func (r *resetting) Seek(at int64, _ int) (int64, error) {
	if at != r.at && r.asked[len(r.asked)-1] >= 0 {
		r.asked = append(r.asked, -1) // the next Read asks anew
	}
	r.at = at
	return at, nil
}

func (r *resetting) Close() error { return nil }

func TestAConnectionThatIsResetIsOpenedAgain(t *testing.T) {
	s := newSource(t, Config{})
	fetch := func(r *resetting) (int64, error) {
		body, err := fetcher{Fetcher: bodies(func(context.Context) io.ReadCloser { return r }), source: s}.Fetch(t.Context(), layer(int(r.size)))
		if err != nil {
			t.Fatal(err)
		}
		defer body.Close()
		return io.Copy(io.Discard, body)
	}
	r := &resetting{size: 100, each: 40}
	if n, err := fetch(r); n != 100 || err != nil || fmt.Sprint(r.asked) != "[0 40 80]" {
		t.Errorf("%d bytes, %v, asked for %v", n, err, r.asked)
	}
	// Where nothing comes any more it ends.
	if n, err := fetch(&resetting{size: 100}); n != 0 || !errors.Is(err, errReset) {
		t.Errorf("%d bytes, %v", n, err)
	}
}
