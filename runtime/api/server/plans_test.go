package server

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// putRevisions writes the service web at revision 2, with a good revision 1 whose Config is gone.
func putRevisions(t *testing.T, s store.Store) {
	web := aService("web")
	for n := int64(1); n <= 2; n++ {
		web.Spec.Image = fmt.Sprint("hello:", n)
		r := meta.New[v1.Revision](fmt.Sprint("web-", n))
		r.Spec = v1.RevisionSpec{Service: "web", Number: n, Template: web.Spec.TaskTemplate}
		r.Spec.Sources, r.Status.Good = []v1.Source{{Kind: "Config", Name: "gone", Version: 1}}, true
		v1.RecordSettings(r, web)
		commit(t, s, put(r))
	}
	web.Metadata.Labels = map[string]string{v1.SetLabel: "shop"}
	commit(t, s, put(web))
}

func TestPlanRoutes(t *testing.T) {
	c := newCluster(t, nil)
	putRevisions(t, c.store)
	clients := map[v1.Role]*http.Client{}
	const viewer, operator = v1.RoleViewer, v1.RoleOperator
	for role, name := range map[v1.Role]string{viewer: "anna", operator: "ben"} {
		transport := &http.Transport{TLSClientConfig: c.login(t, role, name).keys.TLS()}
		t.Cleanup(transport.CloseIdleConnections)
		clients[role] = &http.Client{Transport: transport, Timeout: soon}
	}
	const (
		web    = "{apiVersion: warren.io/v1, kind: Service, metadata: {name: web}, spec: {image: 'hello:3'}}"
		volume = "{apiVersion: warren.io/v1, kind: Volume, metadata: {name: db}}"
		secret = "{apiVersion: warren.io/v1, kind: Secret, metadata: {name: db}, spec: {stringData: {a: b}}}"
	)
	before := commit(t, c.store)
	for _, x := range []struct {
		role          v1.Role
		request, body string
		code          int
		want          string
	}{
		{viewer, "POST /v1/check", web, 200, `"name":"web","action":"configured"}],"findings":[]`},
		{viewer, "POST /v1/check?set=shop&prune=true", volume, 200, `"name":"web","action":"deleted"`},
		{viewer, "POST /v1/check?set=other", web, 409, "another set"},
		{viewer, "POST /v1/check?prune=true", web, 400, "parameter set"},
		{viewer, "POST /v1/check", secret, 403, "secret/db"},
		{viewer, "POST /v1/check", "", 400, "body"},
		{viewer, "POST /v1/check", strings.Replace(web, "image", "imag", 1), 400, "body:1"},
		{viewer, "POST /v1/check", strings.Repeat(" ", maxBody+1), 400, "1Mi"},
		{viewer, "GET /v1/check", "", 405, "use POST"},
		{viewer, "GET /v1/services/web/undo", "", 403, "secrets"},
		{operator, "GET /v1/services/web/undo", "", 409, "cannot take back: metadata.labels"},
		{operator, "GET /v1/services/web/undo?to=1", "", 200, `"image":"hello:1"`},
		{operator, "GET /v1/services/web/undo?to=1", "", 200, "these newer changes stay: metadata.labels"},
		{operator, "GET /v1/services/web/undo?to=7", "", 404, "has no revision 7"},
		{operator, "GET /v1/services/web/undo?to=last", "", 400, "not a number"},
		{operator, "GET /v1/services/web/undo?withSources=true", "", 404, "was not kept"},
		{operator, "GET /v1/services/nope/undo", "", 404, "not found"},
	} {
		method, path, _ := strings.Cut(x.request, " ")
		request, _ := http.NewRequestWithContext(t.Context(), method, "https://"+c.address+path, strings.NewReader(x.body))
		r, err := clients[x.role].Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(r.Body)
		_ = r.Body.Close()
		if r.StatusCode != x.code || !strings.Contains(string(body), x.want) {
			t.Errorf("%s as %s = %d %s, want %d with %s", x.request, x.role, r.StatusCode, body, x.code, x.want)
		}
	}
	if after := commit(t, c.store); after != before {
		t.Errorf("revision = %d, want %d: these routes change nothing", after, before)
	}
}

type noPulls struct{}

func (noPulls) WatchPulls(_ context.Context, emit func([]host.Pull) error) error { return emit(nil) }

func TestImagesRoute(t *testing.T) {
	f := serve(t, func(c *Config) { c.Hosts = fake.API{Images: &fakeImages{}, Pulls: noPulls{}} })
	down := meta.New[v1.Node]("b")
	down.Status.State, down.Status.Images = v1.NodeDown, []string{"old:1"}
	commit(t, f.store, put(meta.New[v1.Node]("a")), put(down), put(aService("web")))
	_, body := f.get(t, "/v1/images")
	for _, want := range []string{`"name":"hello:1"`, `"services":["web"]`, `"name":"old:1"`, `{"b":"it is Down"}`} {
		if !strings.Contains(body, want) {
			t.Errorf("images = %s, want %s", body, want)
		}
	}
}
