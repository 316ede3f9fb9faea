package distribution

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// client sends requests to a handler.
type client struct {
	t      *testing.T
	images *fake.Registry
	url    string
}

func serve(t *testing.T) client {
	images := fake.NewRegistry()
	s := httptest.NewServer(&Handler{Images: func() (host.ImageRegistry, error) { return images, nil }, Delete: images.Delete})
	t.Cleanup(s.Close)
	return client{t, images, s.URL}
}

// do sends a request with headers NAME=VALUE and expects a status, with the code of the error for one.
func (c client) do(method, path, body string, want int, code string, headers ...string) (http.Header, string) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, "=")
		r.Header.Set(name, value)
	}
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	var answer struct{ Errors []struct{ Code string } }
	_ = json.Unmarshal(text, &answer)
	if got.StatusCode != want || code != "" && (len(answer.Errors) != 1 || answer.Errors[0].Code != code) {
		c.t.Errorf("%s %s: %d %s; want %d %s", method, path, got.StatusCode, text, want, code)
	}
	return got.Header, string(text)
}

// manifest pushes the parts of an image and returns its manifest.
func (c client) manifest(layer string) string {
	for _, data := range []string{"{}", layer} {
		c.do("POST", "/v2/shop/web/blobs/uploads/?digest="+digestOf([]byte(data)), data, 201, "")
	}
	return fmt.Sprintf(`{"schemaVersion": 2, "config": {"digest": %q}, "layers": [{"digest": %q}]}`, digestOf([]byte("{}")), digestOf([]byte(layer)))
}

// TestUploadInChunks: a client that was interrupted asks how much has arrived, and sends the rest.
func TestUploadInChunks(t *testing.T) {
	c := serve(t)
	h, _ := c.do("POST", "/v2/shop/web/blobs/uploads/", "", 202, "")
	at := h.Get("Location")
	c.do("PATCH", at, "hel", 202, "", "Content-Range=0-2")
	c.do("PATCH", at, "xx", 416, "BLOB_UPLOAD_INVALID", "Content-Range=0-1")
	c.do("PATCH", at, "xx", 416, "BLOB_UPLOAD_INVALID", "Content-Range=4-5")
	c.do("PATCH", at, "xx", 400, "SIZE_INVALID", "Content-Range=3-5")
	c.do("PATCH", at, "xx", 400, "BLOB_UPLOAD_INVALID", "Content-Range=bytes 3-4/5")
	if h, _ = c.do("GET", at, "", 204, ""); h.Get("Range") != "0-2" || h.Get("Location") != at {
		t.Errorf("progress: %v", h)
	}
	c.do("PATCH", at, "l", 202, "")
	c.do("PUT", at, "o", 400, "DIGEST_INVALID")
	sum := digestOf([]byte("hello"))
	if h, _ = c.do("PUT", at+"?digest="+sum, "o", 201, "", "Content-Range=4-4"); h.Get("Location") != "/v2/shop/web/blobs/"+sum {
		t.Errorf("location: %v", h)
	}
	if _, text := c.do("GET", "/v2/shop/web/blobs/"+sum, "", 206, "", "Range=bytes=1-3"); text != "ell" {
		t.Errorf("range: %q", text)
	}
	c.do("GET", "/v2/shop/web/blobs/"+sum, "", 416, "", "Range=bytes=9-")
	if h, _ = c.do("HEAD", "/v2/shop/web/blobs/"+sum, "", 200, ""); h.Get("Content-Length") != "5" {
		t.Errorf("head: %v", h)
	}
}

// TestUploadEnds: nothing is left of an upload that was cancelled or has another digest.
func TestUploadEnds(t *testing.T) {
	c := serve(t)
	h, _ := c.do("POST", "/v2/shop/web/blobs/uploads/", "", 202, "")
	c.do("DELETE", h.Get("Location"), "", 204, "")
	c.do("GET", h.Get("Location"), "", 404, "BLOB_UPLOAD_UNKNOWN")
	c.do("PATCH", h.Get("Location"), "x", 404, "BLOB_UPLOAD_UNKNOWN")
	h, _ = c.do("POST", "/v2/shop/web/blobs/uploads/", "", 202, "")
	c.do("PUT", h.Get("Location")+"?digest="+digestOf([]byte("x")), "y", 400, "DIGEST_INVALID")
	c.do("PUT", h.Get("Location")+"?digest="+digestOf([]byte("x")), "x", 404, "BLOB_UPLOAD_UNKNOWN")
	c.do("POST", "/v2/shop/web/blobs/uploads/?digest="+digestOf([]byte("x")), "y", 400, "DIGEST_INVALID")
	if len(c.images.Uploads)+len(c.images.Blobs) > 0 {
		t.Errorf("left: %v %v", c.images.Uploads, c.images.Blobs)
	}
}

// TestUploadThatIsCutOff stays if the client knows where to go on.
func TestUploadThatIsCutOff(t *testing.T) {
	images := fake.NewRegistry()
	images.Uploads["A"] = nil
	h := &Handler{Images: func() (host.ImageRegistry, error) { return images, nil }}
	for _, r := range []struct{ method, path string }{{"PATCH", "A"}, {"POST", "?digest=" + digestOf([]byte("xy"))}} {
		w, body := httptest.NewRecorder(), io.MultiReader(strings.NewReader("x"), iotest.ErrReader(io.ErrUnexpectedEOF))
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), r.method, "/v2/web/blobs/uploads/"+r.path, body))
		if w.Code != http.StatusBadRequest || len(images.Uploads) != 1 || string(images.Uploads["A"]) != "x" {
			t.Errorf("%s: %d %s, %q", r.method, w.Code, w.Body, images.Uploads)
		}
	}
}

// TestFoundBlobsAreKept: clients do not send what a HEAD has found, so it must not go before their image is complete.
func TestFoundBlobsAreKept(t *testing.T) {
	c := serve(t)
	m := c.manifest("layer")
	c.do("PUT", "/v2/shop/web/manifests/1", m, 201, "")
	for _, path := range []string{"blobs/" + digestOf([]byte("layer")), "manifests/" + digestOf([]byte(m)), "manifests/1"} {
		c.do("HEAD", "/v2/other/"+path, "", map[bool]int{true: 404, false: 200}[path == "manifests/1"], "")
		c.do("GET", "/v2/shop/web/"+path, "", 200, "")
	}
	c.do("HEAD", "/v2/other/blobs/"+digestOf([]byte("none")), "", 404, "")
	if want := []string{"other@" + digestOf([]byte("layer")), "other@" + digestOf([]byte(m))}; !slices.Equal(c.images.Held, want) {
		t.Errorf("held: %v, want %v", c.images.Held, want)
	}
}

// TestManifests: they come back as they were pushed, and only after their parts.
func TestManifests(t *testing.T) {
	c := serve(t)
	m := c.manifest("layer")
	sum := digestOf([]byte(m))
	c.do("PUT", "/v2/shop/web/manifests/1", m, 201, "", "Content-Type="+manifestType)
	for _, ref := range []string{"1", sum} {
		if h, text := c.do("GET", "/v2/shop/web/manifests/"+ref, "", 200, ""); text != m || h.Get("Content-Type") != manifestType || h.Get("Docker-Content-Digest") != sum {
			t.Errorf("%s: %q %v", ref, text, h)
		}
	}
	index := fmt.Sprintf(`{"manifests": [{"digest": %q}]}`, sum)
	c.do("PUT", "/v2/shop/web/manifests/"+digestOf([]byte(index)), index, 201, "")
	if h, _ := c.do("HEAD", "/v2/shop/web/manifests/"+digestOf([]byte(index)), "", 200, ""); h.Get("Content-Type") != indexType {
		t.Errorf("index: %v", h)
	}
	if h, _ := c.do("POST", "/v2/other/blobs/uploads/?from=shop/web&mount="+digestOf([]byte("layer")), "", 201, ""); h.Get("Location") == "" {
		t.Errorf("mount: %v", h)
	}
	c.do("POST", "/v2/other/blobs/uploads/?from=shop/web&mount="+digestOf([]byte("none")), "", 202, "")
	c.do("PUT", "/v2/shop/web/manifests/2", strings.Replace(m, digestOf([]byte("layer")), digestOf([]byte("none")), 1), 404, "MANIFEST_BLOB_UNKNOWN")
	c.do("PUT", "/v2/shop/web/manifests/"+sum, m+" ", 400, "DIGEST_INVALID")
	c.do("PUT", "/v2/shop/web/manifests/2", "{}", 400, "MANIFEST_INVALID")
	c.do("PUT", "/v2/shop/web/manifests/2", strings.Repeat(" ", host.MaxManifest)+m, 413, "SIZE_INVALID")
	c.do("GET", "/v2/shop/web/manifests/2", "", 404, "MANIFEST_UNKNOWN")
	c.do("GET", "/v2/shop/web/manifests/"+digestOf([]byte("layer")), "", 404, "MANIFEST_UNKNOWN")
	c.do("DELETE", "/v2/shop/web/blobs/"+digestOf([]byte("{}")), "", 405, "UNSUPPORTED")
	c.do("DELETE", "/v2/shop/web/manifests/none", "", 404, "MANIFEST_UNKNOWN")
}

func TestLists(t *testing.T) {
	c := serve(t)
	m := c.manifest("layer")
	for _, name := range []string{"shop/web/manifests/1", "shop/web/manifests/2", "shop/db/manifests/1"} {
		c.do("PUT", "/v2/"+name, m, 201, "")
	}
	if _, text := c.do("GET", "/v2/_catalog", "", 200, ""); text != `{"repositories":["shop/db","shop/web"]}`+"\n" {
		t.Error(text)
	}
	h, text := c.do("GET", "/v2/_catalog?n=1", "", 200, "")
	if text != `{"repositories":["shop/db"]}`+"\n" || h.Get("Link") != `</v2/_catalog?last=shop%2Fdb&n=1>; rel="next"` {
		t.Error(text, h)
	}
	if h, text = c.do("GET", "/v2/_catalog?last=shop%2Fdb&n=1", "", 200, ""); text != `{"repositories":["shop/web"]}`+"\n" || h.Get("Link") != "" {
		t.Error(text, h)
	}
	c.do("PUT", "/v2/web/manifests/1", m, 201, "") // as the store knows docker.io/library/web
	for _, name := range []string{"web", "library/web", "docker.io/shop/web"} {
		if _, text := c.do("GET", "/v2/"+name+"/tags/list", "", 200, ""); !strings.HasPrefix(text, `{"name":"`+name+`","tags":["1"`) {
			t.Errorf("%s: %s", name, text)
		}
	}
	c.do("GET", "/v2/none/tags/list", "", 404, "NAME_UNKNOWN")
	c.do("GET", "/v2/shop/web/referrers/"+digestOf(nil), "", 404, "UNSUPPORTED")
	c.do("GET", "/v2/", "", 200, "")
}

// TestNamesOfRepositories: what no image can be called is refused with the first request, not after all layers.
func TestNamesOfRepositories(t *testing.T) {
	c := serve(t)
	for _, name := range []string{"", "/", "A", "a//b", "a/", "a..b", "-a", "sha256", strings.Repeat("a", maxName+1)} {
		c.do("POST", "/v2/"+name+"/blobs/uploads/", "", 400, "NAME_INVALID")
		c.do("GET", "/v2/"+name+"/tags/list", "", 400, "NAME_INVALID")
	}
	c.do("POST", "/v2/"+strings.Repeat("a", maxName)+"/blobs/uploads/", "", 202, "")
}

// TestPaths takes random names apart that were put together: they may contain the words that have a meaning in paths.
func TestPaths(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 7))
	words := []string{"a", "web", "blobs", "uploads", "manifests", "tags", "list", "v2", "a.b", "a__b", "a--b"}
	sum := digestOf(nil)
	for range 10000 {
		name := words[random.IntN(len(words))]
		for range random.IntN(4) {
			name += "/" + words[random.IntN(len(words))]
		}
		for path, want := range map[string]resource{
			"/manifests/1": {manifests, name, "1"}, "/manifests/" + sum: {manifests, name, sum}, "/blobs/" + sum: {blobs, name, sum},
			"/blobs/uploads/": {uploads, name, ""}, "/blobs/uploads/AB": {uploads, name, "AB"}, "/tags/list": {tags, name, ""},
		} {
			if got := parsePath("/v2/" + name + path); got != want || got.check() != nil {
				t.Fatalf("%s: %+v %v, want %+v", name+path, got, got.check(), want)
			}
		}
	}
}

// FuzzRequests sends anything. No answer is an error of the server, and nothing but manifests and blobs gets in.
func FuzzRequests(f *testing.F) {
	sum := digestOf([]byte("x"))
	for _, path := range []string{"", "/", "//", "/_catalog?n=-1&last=%00", "/a/blobs/uploads/?digest=" + sum, "/a/blobs/uploads/1?digest=" + sum, "/a/manifests/..", "/A/manifests/1",
		"/a//manifests/1", "/a/blobs/sha256:1", "/a/blobs/uploads", "/../a/tags/list", "/a/manifests/sha512:00", "/a/blobs/uploads/?mount=x&from=y"} {
		for i := range methods {
			f.Add(uint8(i), path, "0-0", "x")
		}
	}
	f.Fuzz(func(t *testing.T, method uint8, path, chunk, body string) {
		r := httptest.NewRequestWithContext(t.Context(), methods[int(method)%len(methods)], "/v2/", strings.NewReader(body))
		r.URL.Path, r.URL.RawQuery, _ = strings.Cut("/v2"+path, "?")
		r.Header.Set("Content-Range", chunk)
		images, w := fake.NewRegistry(), httptest.NewRecorder()
		images.Uploads["1"] = nil
		(&Handler{Images: func() (host.ImageRegistry, error) { return images, nil }}).ServeHTTP(w, r)
		if w.Code >= 500 {
			t.Errorf("%s %q: %d %s", r.Method, path, w.Code, w.Body)
		}
		if first, last, ok := parseRange(chunk); ok && (first < 0 || last < first) {
			t.Errorf("range %q: %d to %d", chunk, first, last)
		}
		for digest, data := range images.Blobs {
			if digestOf(data) != digest || !bytes.Equal(data, []byte(body)) {
				t.Errorf("%s holds %q", digest, data)
			}
		}
	})
}

var methods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}

// agingListener keeps the last connection and when writing to it times out.
type agingListener struct {
	net.Listener
	last atomic.Pointer[agingConn]
}

type agingConn struct {
	net.Conn
	until atomic.Pointer[time.Time]
}

// Accept implements net.Listener.
func (l *agingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	aging := &agingConn{Conn: c}
	l.last.Store(aging)
	return aging, err
}

// SetWriteDeadline implements net.Conn.
func (c *agingConn) SetWriteDeadline(t time.Time) error {
	c.until.Store(&t)
	return c.Conn.SetWriteDeadline(t)
}

// TestAnswersAfterAWhile: an upload that takes minutes is answered, too, on a connection over which something was downloaded before.
func TestAnswersAfterAWhile(t *testing.T) {
	images := fake.NewRegistry()
	s := httptest.NewUnstartedServer(&Handler{Images: func() (host.ImageRegistry, error) { return images, nil }})
	l := &agingListener{Listener: s.Listener}
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
	c := client{t, images, s.URL}
	x := digestOf([]byte("x"))
	c.do("POST", "/v2/web/blobs/uploads/?digest="+x, "x", 201, "")
	for _, r := range []struct {
		method, path string
		want         int
	}{
		{"POST", "/v2/web/blobs/uploads/", 202}, {"HEAD", "/v2/web/blobs/" + x, 200}, {"GET", "/v2/", 200}, {"GET", "/v2/web/manifests/1", 404}, {"GET", "/v2/_catalog", 200},
	} {
		c.do("GET", "/v2/web/blobs/"+x, "", 200, "")
		conn := l.last.Load()
		if err := conn.Conn.SetWriteDeadline(conn.until.Load().Add(-2 * Silence)); err != nil {
			t.Fatal(err)
		}
		c.do(r.method, r.path, "", r.want, "")
		if l.last.Load() != conn {
			t.Errorf("%s %s: the connection was lost", r.method, r.path)
		}
	}
}

// slowRegistry takes some time to name an image.
type slowRegistry struct {
	host.ImageRegistry
	naming atomic.Int32
	name   func(context.Context, host.PushedManifest)
}

// PutManifest implements host.ImageRegistry.
func (r *slowRegistry) PutManifest(ctx context.Context, m host.PushedManifest) ([]host.Image, error) {
	defer r.naming.Add(-1)
	if r.naming.Add(1) > 1 {
		return nil, errors.New("another push is not done")
	}
	r.name(ctx, m)
	return nil, ctx.Err()
}

// TestPushesAtOnce: an image has several names, and the records of managers. Those of two pushes must not mix.
func TestPushesAtOnce(t *testing.T) {
	images := &slowRegistry{name: func(context.Context, host.PushedManifest) { time.Sleep(time.Millisecond) }}
	s := httptest.NewServer(&Handler{Images: func() (host.ImageRegistry, error) { return images, nil }})
	t.Cleanup(s.Close)
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() { client{t, nil, s.URL}.do("PUT", "/v2/web/manifests/1", `{"config": {}}`, 201, "") })
	}
	all.Wait()
}

// TestTypesOfManifests: the header may have parameters, and be missing.
func TestTypesOfManifests(t *testing.T) {
	got := ""
	images := &slowRegistry{name: func(_ context.Context, m host.PushedManifest) { got = m.MediaType }}
	h := &Handler{Images: func() (host.ImageRegistry, error) { return images, nil }}
	for text, want := range map[string]string{"": manifestType, " ": manifestType, manifestType: manifestType, indexType + "; charset=utf-8": indexType, "Application/X ; a=b": "application/x"} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/v2/web/manifests/1", strings.NewReader(`{"config": {}}`))
		r.Header.Set("Content-Type", text)
		if h.ServeHTTP(httptest.NewRecorder(), r); got != want {
			t.Errorf("%q: %q", text, got)
		}
	}
}

// TestClientIsGone: an image gets all of its names, since the next push may find one of them and leave it at that.
func TestClientIsGone(t *testing.T) {
	ctx, hangUp := context.WithCancel(t.Context())
	gone, named := make(chan struct{}), make(chan error, 1)
	images := &slowRegistry{name: func(ctx context.Context, _ host.PushedManifest) {
		hangUp()
		<-gone
		named <- ctx.Err()
	}}
	h := &Handler{Images: func() (host.ImageRegistry, error) { return images, nil }}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		context.AfterFunc(r.Context(), func() { close(gone) })
		h.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, s.URL+"/v2/web/manifests/1", strings.NewReader(`{"config": {}}`))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := http.DefaultClient.Do(r); err == nil {
		_ = got.Body.Close()
		t.Errorf("status %s", got.Status)
	}
	if err := <-named; err != nil {
		t.Error(err)
	}
}
