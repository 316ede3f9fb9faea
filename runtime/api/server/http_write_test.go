package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/store"
)

// admitting makes a server check its writes as a manager does.
func admitting(c *Config) {
	c.Store = store.Redact(store.Admit(customkinds.Guard(c.Store), v1.Kinds, time.Now), v1.Kinds)
}

// site is the HTTP API as one caller reaches it.
type site struct {
	*http.Client
	url string
}

func (f *fixture) site(t *testing.T) site { return site{f.browser(t), "http://warren"} }

// send makes a request like "PUT /v1/services/web". Headers are like "Content-Type: text/plain"; the default is JSON.
func (s site) send(t *testing.T, request, body string, headers ...string) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, s.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", jsonType)
	for _, h := range headers {
		if name, value, ok := strings.Cut(h, ": "); ok {
			r.Header.Set(name, value)
		}
	}
	answer, err := s.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return answer.StatusCode, string(text)
}

// exchange is a request and a part of its answer. With a leading "!", the answer must lack that part.
type exchange struct {
	request, header, body string
	code                  int
	want                  string
}

func (s site) expect(t *testing.T, all ...exchange) {
	t.Helper()
	for _, x := range all {
		code, body := s.send(t, x.request, x.body, strings.Split(x.header, "\n")...)
		part, lacks := strings.CutPrefix(x.want, "!")
		if code != x.code || strings.Contains(body, part) == lacks {
			t.Errorf("%s %.200s:\n%d %.600s\nwant %d with %s", x.request, x.body, code, body, x.code, x.want)
		}
	}
}

const (
	asMerge   = "Content-Type: " + mergePatchType
	asPatch   = "Content-Type: " + jsonPatchType
	asApply   = "Content-Type: " + applyPatchType
	asYAML    = "Content-Type: " + yamlType
	asCameras = "Warren-Controller: cameras"

	webJSON   = `{"metadata":{"name":"web"},"spec":{"image":"hello:1"}}`
	frontJSON = `{"metadata":{"name":"front"},"spec":{"url":"a"}}`
	cameraCRD = `{"metadata":{"name":"camera"},"spec":{"kind":"Camera","schema":` +
		`{"type":"object","properties":{"url":{"type":"string"}}}}}`
)

func serviceYAML(name, image string) string {
	return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: Service\nmetadata: {name: %s}\nspec: {image: %q}\n", name, image)
}

func TestHTTPWrites(t *testing.T) {
	const web = " /v1/services/web"
	s := serve(t, admitting).site(t)
	s.expect(t, []exchange{
		{"POST /v1/services?dryRun=All", "", webJSON, 201, `"replicas":1`},
		{"PUT" + web, "", webJSON, 404, "not found"},
		{"POST /v1/services", "", webJSON, 201, `"revision":2,`},
		{"POST /v1/services", "", webJSON, 409, "Service/web"},
		{"POST /v1/services?dryRun=All", "", webJSON, 409, "Service/web"},
		{"PUT" + web, "", webJSON, 200, `"revision":2,`},
		{"PUT" + web + "?dryRun=true", "", `{"spec":{"image":"hello:9"}}`, 200, "hello:9"},
		{"PUT" + web, "", `{"metadata":{"revision":2},"spec":{"image":"hello:2"}}`, 200, `"revision":3,"generation":2`},
		{"PUT" + web, "", `{"metadata":{"revision":2},"spec":{"image":"hello:3"}}`, 409, "Service/web"},
		{"PUT" + web, "", `{"metadata":{"uid":1},"spec":{"image":"hello:3"}}`, 409, "created again"},
		{"PUT" + web, "", `{"spec":{"image":"a","replcas":2}}`, 422, `"name":"web","problems":[{"path":"spec.replcas"`},
		{"PUT" + web, "", `{"metadata":{"name":"db"},"spec":{"image":"a"}}`, 400, "the path is for Service/web"},
		{"PUT" + web, "", `{"kind":"Job"}`, 400, "the path is for Service"},
		{"PUT" + web, "", `{"sepc":{}}`, 400, "sepc"},
		{"PUT" + web, "", webJSON + webJSON, 400, "at byte"},
		{"PUT" + web, "Content-Type: text/plain", webJSON, 415, "use application/json"},
		{"PUT" + web + "?dryRun", "", webJSON, 400, "dryRun=All"},
		{"PUT" + web + "?dryRun=All;x", "", webJSON, 400, "not valid"},
		{"PUT" + web + "?dryrun=All", "", webJSON, 400, "unknown parameter"},
		{"POST" + web, "", webJSON, 405, "use DELETE, GET, PATCH, PUT"},
		{"DELETE /v1/services", "", "", 405, "use GET, POST"},
		{"PUT /v1/logs/web", "", "{}", 405, "use GET"},
		{"PUT" + web + "/status", "", webJSON, 403, "declared kinds"},

		{"PATCH" + web, asMerge, `{"spec":{"replicas":3},"metadata":{"labels":{"a":"b"}}}`, 200, `"replicas":3`},
		{"PATCH" + web, asMerge, `{"metadata":{"labels":null}}`, 200, `!"labels"`},
		{"PATCH" + web, asMerge, `{"metadata":{"revision":3},"spec":{"replicas":4}}`, 409, "Service/web"},
		{"PATCH" + web, asMerge, `{"spec":{"env":{"A":"1"}}}`, 200, `"name":"A"`},
		{"PATCH" + web, asMerge, `{"spec":{"env": {"B":null}}}`, 422, "send the whole list"},
		{"PATCH" + web, asMerge, `{"status":{"tasks":7}}`, 422, "only by Warren"},
		{"PATCH" + web, asMerge, `{"metadata":{"finalizers":["x"]}}`, 422, "metadata.finalizers"},
		{"PATCH" + web, asMerge, `[1]`, 400, "must be a map"},
		{"PATCH" + web, asYAML, `{}`, 415, mergePatchType},
		{"PATCH" + web, asPatch, `[{"op":"test","path":"/spec/replicas","value":1}]`, 409, "/spec/replicas"},
		{"PATCH" + web, asPatch, `[{"op":"remove","path":"/spec/none"}]`, 422, "none"},
		{"PATCH" + web, asPatch, `[{"op":"eat"}]`, 400, "each operation"},
		{"PATCH" + web, asPatch, `[{"op":"replace","path":"/spec/replicas","value":5}]`, 200, `"replicas":5`},
		{"PATCH" + web, asApply, serviceYAML("web", "hello:4"), 200, "hello:4"},
		{"PATCH" + web, asApply, serviceYAML("db", "hello:4"), 400, "Service/web"},
		{"PATCH /v1/services/db?dryRun=All", asApply, serviceYAML("db", "hello:4"), 201, "hello:4"},
		{"PATCH /v1/services/db", asApply, serviceYAML("db", "hello:4"), 201, `"uid"`},

		{"DELETE" + web + "?revision=2", "", "", 409, "Service/web"},
		{"DELETE" + web, "", `{"dryRun":["All"]}`, 400, "no body"},
		{"DELETE" + web + "?dryRun=All", "", "", 200, "hello:4"},
		{"DELETE" + web, "", "", 200, "hello:4"},
		{"DELETE" + web, "", "", 404, "not found"},

		{"POST /v1/secrets", "", `{"metadata":{"name":"s"},"spec":{"stringData":{"a":"hunter2"}}}`, 201, "!hunter2"},
		{"PATCH /v1/secrets/s?dryRun=All", asMerge, `{"spec":{"stringData":{"b":"hunter2"}}}`, 200, "!hunter2"},
		{"PATCH /v1/secrets/s", asMerge, `{"spec":{"stringData":{"b":"x"}}}`, 200, `"name":"a"`},
		{"PATCH /v1/secrets/s", asMerge, `{"spec":{"stringData":{"a":null}}}`, 200, `!"name":"a"`},
	}...)
	_, db := s.send(t, "GET /v1/services/db", "")
	s.expect(t, exchange{"PUT /v1/services/db", "", db, 200, db})
}

func TestHTTPApply(t *testing.T) {
	three := serviceYAML("a", "x") + serviceYAML("b", "x") + serviceYAML("c", "x")
	const list = `{"kind":"List","items":[{"apiVersion":"warren.io/v1","kind":"Service",` +
		`"metadata":{"name":"a"},"spec":{"image":"y"}}]}`
	serve(t, admitting).site(t).expect(t, []exchange{
		{"POST /v1/apply?set=s&dryRun=All", asYAML, three, 200, `"name":"c","action":"created"`},
		{"POST /v1/apply?set=s", asYAML, three + serviceYAML("d", ""), 422, `"name":"d","problems":[{"path":"spec.image"`},
		{"GET /v1/services", "", "", 200, `"items":[]`},
		{"POST /v1/apply?set=s", asYAML, three, 200, `"name":"c","action":"created"`},
		{"POST /v1/apply?set=other", asYAML, three, 409, "another set"},
		{"POST /v1/apply?set=s", "", list, 200, `"action":"configured"`},
		{"POST /v1/apply?set=s&prune=true", "", list, 409, "force=true"},
		{"POST /v1/apply?set=s&prune=true&force=true", "", list, 200, `"name":"c","action":"deleted"`},
		{"GET /v1/services/c", "", "", 404, "not found"},
		{"POST /v1/apply", asYAML, "", 400, "no objects"},
		{"POST /v1/apply", asYAML, "{apiVersion: v1, kind: PersistentVolumeClaim}", 422, "warrenctl convert"},
		{"POST /v1/apply", asYAML, "{apiVersion: apps/v1, kind: Deployment}", 422, "warrenctl convert"},
	}...)
}

func TestHTTPApplyRequiresTheRevisionThatItNames(t *testing.T) {
	at := func(revision, image string) string { return serviceYAML("web, revision: "+revision, image) }
	serve(t, admitting).site(t).expect(t, []exchange{
		{"POST /v1/apply", asYAML, at("2", "a"), 409, "Service/web"},
		{"POST /v1/apply", asYAML, at("null", "a"), 200, "created"},
		{"POST /v1/apply", asYAML, at("2", "b"), 200, "configured"},
		{"POST /v1/apply", asYAML, serviceYAML("db", "a") + at("2", "c"), 409, "Service/web"},
		{"GET /v1/services/db", "", "", 404, "not found"},
		{"POST /v1/apply?dryRun=All", asYAML, at("2", "c"), 409, "Service/web"},
		{"PATCH /v1/services/web", asApply, at("2", "c"), 409, "Service/web"},
		{"POST /v1/apply", asYAML, at("three", "c"), 422, "metadata.revision"},
		{"POST /v1/check", asYAML, at("2", "c"), 200, "configured"}, // like warrenctl
	}...)
}

func TestHTTPReplaceKeepsTheSet(t *testing.T) {
	serve(t, admitting).site(t).expect(t, []exchange{
		{"POST /v1/apply?set=shop", asYAML, serviceYAML("web, labels: {a: b}", "a"), 200, "created"},
		{"PUT /v1/services/web", "", webJSON, 200, `"labels":{"warren.io/set":"shop"}`},
		{"PATCH /v1/services/web", asMerge, `{"metadata":{"labels":{"warren.io/set":null}}}`, 200, `!"labels"`},
	}...)
}

func TestDeletingWhatIsInUseIsAConflict(t *testing.T) {
	f := serve(t, admitting)
	withCamera(t, f)
	const db = `{"metadata":{"name":"db"},"spec":{"image":"a","mounts":[{"volume":"data","path":"/data"}]}}`
	f.site(t).expect(t, []exchange{
		{"POST /v1/volumes", "", `{"metadata":{"name":"data"}}`, 201, ""},
		{"POST /v1/services", "", db, 201, ""},
		{"DELETE /v1/volumes/data", "", "", 409, "used by service/db"},
		{"DELETE /v1/customresourcedefinitions/camera", "", "", 409, "still has objects"},
	}...)
	op := store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Volume", Name: "data"}, Guard: store.Any}
	if _, err := f.dial(t).Commit(t.Context(), op); !errors.Is(err, store.ErrForbidden) || errors.Is(err, store.ErrConflict) {
		t.Errorf("in gRPC: %v", err)
	}
}

func TestHTTPController(t *testing.T) {
	const front = " /v1/cameras/front"
	const owned = `{"metadata":{"name":"web","owner":{"kind":"Camera","name":"front","uid":3}},"spec":{"image":"a"}}`
	s := serve(t, admitting).site(t)
	s.expect(t, []exchange{
		{"POST /v1/customresourcedefinitions", "", cameraCRD, 201, ""},
		{"POST /v1/cameras?dryRun=All", "", `{"metadata":{"name":"x"},"spec":{"url":1}}`, 422, "spec.url"},
		{"POST /v1/cameras", "", `{"metadata":{"name":"x"},"status":{"on":true}}`, 422, "/status"},
		{"POST /v1/cameras", "", frontJSON, 201, `"kind":"Camera","metadata":{"name":"front","uid":3,`},
		{"POST /v1/services", "", owned, 201, `"owner":{"kind":"CustomResource","name":"Camera.front","uid":3}`},
		{"PUT /v1/services/web", "", strings.Replace(owned, `"a"`, `"b"`, 1), 200, `"owner"`},
		{"PUT /v1/services/web", "", strings.Replace(owned, "front", "back", 1), 422, "metadata.owner"},

		{"PUT" + front + "/status?dryRun=All", "", `{"status":{"n":9}}`, 200, `"status":{"n":9}`},
		{"PUT" + front + "/status", "", `{"spec":{"url":"b"},"status":{"n":1}}`, 200, `{"url":"a"},"status":{"n":1}`},
		{"PUT" + front + "/status", "", `{"status":{"n":1}}`, 200, `"revision":6,"generation":1`},
		{"PUT" + front + "/status", "", `{"metadata":{"revision":3},"status":{"n":2}}`, 409, "Camera/front"},
		{"PATCH" + front + "/status", asMerge, `{"status":{"m":2}}`, 200, `"status":{"m":2,"n":1}`},
		{"PATCH" + front + "/status", asMerge, `{"spec":{"url":"b"}}`, 422, "only the status"},
		{"PATCH" + front, asMerge, `{"status":{"m":null}}`, 422, "/status"},
		{"PUT" + front, "", `{"spec":{"url":"b"},"status":{"n":5}}`, 422, "/status"},
		{"PUT" + front, "", `{"metadata":{"uid":3},"spec":{"url":"b"},"status":{"n":5}}`, 200, `{"m":2,"n":1}`},
		{"GET" + front + "/status", "", "", 200, `{"url":"b"}`},

		{"PATCH" + front, asMerge, `{"metadata":{"finalizers":["cameras"]}}`, 422, "Warren-Controller"},
		{"PATCH" + front, asMerge + "\n" + asCameras, `{"metadata":{"finalizers":["cameras"]}}`, 200, `["cameras"]`},
		{"PUT" + front, "", frontJSON, 200, `["cameras"]`},
		{"DELETE" + front, "", "", 202, `"deleted"`},
		{"PATCH" + front, asMerge, `{"spec":{"url":"c"}}`, 409, "being deleted"},
		{"PATCH" + front + "/status", asMerge, `{"status":{"m":3}}`, 200, `"m":3`},
		{"PATCH" + front + "?dryRun=All", asMerge + "\n" + asCameras, `{"metadata":{"finalizers":null}}`, 200, ""},
		{"PATCH" + front, asMerge + "\n" + asCameras, `{"metadata":{"finalizers":null}}`, 200, `!finalizers`},
		{"GET" + front, "", "", 404, "not found"},
	}...)
}

func TestHTTPDefaultsOfDeclaredKind(t *testing.T) {
	withDefault := strings.Replace(cameraCRD, `"url":`, `"fps":{"type":"integer","default":25},"url":`, 1)
	serve(t, admitting).site(t).expect(t, []exchange{
		{"POST /v1/customresourcedefinitions", "", withDefault, 201, ""},
		{"POST /v1/cameras?dryRun=All", "", frontJSON, 201, `"fps":25`},
		{"POST /v1/cameras", "", frontJSON, 201, `"fps":25`},
		{"PUT /v1/cameras/front", "", frontJSON, 200, `"revision":3,`},
	}...)
}

func TestConcurrentPatchesLoseNothing(t *testing.T) {
	s := serve(t, admitting).site(t)
	s.expect(t, exchange{"POST /v1/services", "", webJSON, 201, ""})
	var all sync.WaitGroup
	for i := range 8 {
		patch := fmt.Sprintf(`{"metadata":{"labels":{"l%d":"x"}}}`, i)
		all.Go(func() { s.expect(t, exchange{"PATCH /v1/services/web", asMerge, patch, 200, ""}) })
	}
	all.Wait()
	var web v1.Service
	_, body := s.send(t, "GET /v1/services/web", "")
	if err := json.Unmarshal([]byte(body), &web); err != nil || len(web.Metadata.Labels) != 8 {
		t.Errorf("%s: %v", body, err)
	}
}

func TestExcessiveBodiesAreRefusedCheaply(t *testing.T) {
	const web, mostAllocated = " /v1/services/web", 64 << 20
	s := serve(t, admitting).site(t)
	s.expect(t, exchange{"POST /v1/services", "", webJSON, 201, ""})
	nested := func(n int) string { return strings.Repeat(`{"spec":`, n) + "1" + strings.Repeat("}", n) }
	repeated := func(item string, n int) string { return "[" + strings.Repeat(item+",", n) + item + "]" }
	aliases := "a0: &a0 [x,x,x,x,x,x,x,x,x]\n"
	for i := range 20 {
		aliases += fmt.Sprintf("a%d: &a%[1]d %s\n", i+1, repeated(fmt.Sprintf("*a%d", i), 8))
	}
	doubling := `{"op":"copy","from":"/spec","path":"/spec/a"},{"op":"copy","from":"/spec","path":"/spec/b"}`
	for _, x := range []exchange{
		{"PUT" + web, "", strings.Repeat(" ", maxBody+1), 413, "1Mi"},
		{"PUT" + web, "", nested(100_000), 400, "levels deep"},
		{"PUT" + web, "", `{"spec":{"command":` + repeated("1", 400_000) + "}}", 413, "values"},
		{"PUT" + web, "", `{"spec":{"sidecars":` + repeated("{}", 49_000) + "}}", 422, "values"},
		{"PUT" + web, "", `{"spec":{` + strings.Repeat(`"a":1,`, 49_000) + `"b":1}}`, 422, "unknown field"},
		{"PATCH" + web, asMerge, nested(100_000), 400, "levels deep"},
		{"PATCH" + web, asPatch, repeated(doubling, 100), 413, "may copy"},
		{"PATCH" + web, asPatch, repeated(`{"op":"remove","path":"/a"}`, 1000), 413, "operations"},
		{"PATCH" + web, asPatch, `[{"op":"remove","path":"` + strings.Repeat("/a", 999) + `"}]`, 400, "levels deep"},
		{"PATCH" + web, asApply, aliases, 422, "aliases"},
		{"POST /v1/apply", asYAML, aliases, 422, "aliases"},
		{"POST /v1/apply", asYAML, "a: " + repeated("x", 400_000), 413, "values"},
		{"POST /v1/apply", asYAML, "a: " + strings.Repeat("[", 90_000), 422, "depth"},
		{"POST /v1/apply", asYAML, strings.Repeat("- ", 90_000), 422, "depth"},
		{"POST /v1/check", asYAML, aliases, 400, "aliases"},
		{"POST /v1/check", "", nested(100_000), 400, "levels deep"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		s.expect(t, x)
		runtime.ReadMemStats(&after)
		used := after.TotalAlloc - before.TotalAlloc
		t.Logf("%s, %s: %d KiB", x.request, x.want, used>>10)
		if used > mostAllocated {
			t.Errorf("%s %.40s allocates %d MiB", x.request, x.body, used>>20)
		}
	}
}

type endlessBody struct{}

func (endlessBody) Read(b []byte) (int, error) { return len(b), nil }

func TestLargeBodiesTakeTurns(t *testing.T) {
	f := serve(t, admitting)
	use := func(ctx context.Context, body io.Reader) error {
		r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "/", body)
		return f.bodies.use(&refusalWriter{}, r, func([]byte) error { return nil })
	}
	if err := use(t.Context(), endlessBody{}); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("a body without a length: %v", err)
	}
	stalled, upload := io.Pipe()
	done := make(chan error, 2)
	for _, body := range []io.Reader{stalled, strings.NewReader(strings.Repeat(" ", smallBody))} {
		go func() { done <- use(access.Caller{Name: "slow"}.Context(t.Context()), body) }()
		_, _ = upload.Write(make([]byte, smallBody+1)) // returns once the first has its turn
	}
	if err := use(t.Context(), strings.NewReader(strings.Repeat(" ", smallBody))); err != nil {
		t.Errorf("beside the stalled uploads of another caller: %v", err)
	}
	_ = upload.Close()
	<-done
	<-done
	for range largeBodies {
		f.bodies.turns <- struct{}{}
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if use(gone, strings.NewReader(strings.Repeat(" ", smallBody))) == nil || use(gone, strings.NewReader("{}")) != nil {
		t.Error("only a large body has to wait for its turn")
	}
}

func TestOtherOriginsChangeNothing(t *testing.T) {
	c := newCluster(t, admitting)
	s := c.siteOf(t, c.login(t, v1.RoleAdmin, "anna"))
	s.expect(t, exchange{"POST /v1/services", "Origin: " + s.url + "\nSec-Fetch-Site: same-origin", webJSON, 201, ""})
	_, before, _ := c.store.List(t.Context())
	for _, request := range []string{
		"POST /v1/services", "PUT /v1/services/web", "PATCH /v1/services/web", "DELETE /v1/services/web", "POST /v1/apply",
		"PUT /v1/cameras/front/status", "POST /v1/check", "POST /v1/nodes/w1/restart", "POST /v1/nodes/w1/reboot",
		"POST /v2/a/blobs/uploads/", "POST /hooks/git/site", "POST /warren.v1.Warren/Commit",
	} {
		for _, from := range []string{
			"Origin: https://other.example", "Origin: null", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Site: same-site",
		} {
			s.expect(t, exchange{request, from, "", 403, "another origin"})
		}
	}
	s.expect(t, exchange{"OPTIONS /v1/services/web", "Origin: https://other.example", "", 405, ""})
	// The forms of browsers that send neither header have these types.
	for _, form := range []string{"", "text/plain", "application/x-www-form-urlencoded", "multipart/form-data"} {
		s.expect(t, exchange{"POST /v1/services", "Content-Type: " + form, webJSON, 415, ""},
			exchange{"POST /v1/apply", "Content-Type: " + form, serviceYAML("a", "x"), 415, ""})
	}
	if _, after, _ := c.store.List(t.Context()); after != before {
		t.Error("something was changed")
	}
}

func (c *cluster) siteOf(t *testing.T, p person) site {
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: p.keys.TLS()}, Timeout: soon}
	t.Cleanup(web.CloseIdleConnections)
	return site{web, "https://" + c.address}
}

func withCamera(t *testing.T, f *fixture) meta.Key {
	f.site(t).expect(t, exchange{"POST /v1/customresourcedefinitions", "", cameraCRD, 201, ""},
		exchange{"POST /v1/cameras", "", frontJSON, 201, ""})
	return meta.CustomKey("Camera", "front")
}
