package server

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// apiDocument has what the tests read of an OpenAPI document.
type apiDocument struct {
	Paths      map[string]apiPath
	Components struct{ Schemas map[string]json.RawMessage }
}

// apiPath has the operations of a path, by their methods.
type apiPath map[string]apiOperation

func (p *apiPath) UnmarshalJSON(data []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return err
	}
	delete(fields, "parameters") // those in the path itself
	data, _ = json.Marshal(fields)
	return json.Unmarshal(data, (*map[string]apiOperation)(p))
}

type apiOperation struct {
	OperationID string
	Parameters  []struct{ Name, In string }
}

func aDefinition(t *testing.T, kind string) *v1.CustomResourceDefinition {
	t.Helper()
	d := meta.New[v1.CustomResourceDefinition](strings.ToLower(kind))
	d.Spec.KindName = kind
	d.SetDefaults()
	const schema = `{"type":"object","required":["fps"],"properties":{"fps":{"type":["integer","null"],"default":25}}}`
	if err := json.Unmarshal([]byte(schema), &d.Spec.Schema); err != nil {
		t.Fatal(err)
	}
	return d
}

func serveDocument(t *testing.T, kinds ...string) (f *fixture, document apiDocument) {
	t.Helper()
	f = serve(t, nil)
	for _, kind := range kinds {
		commit(t, f.store, put(aDefinition(t, kind)))
	}
	_, body := f.get(t, "/v1/openapi.json")
	if err := json.Unmarshal([]byte(body), &document); err != nil {
		t.Fatalf("%v: %.200s", err, body)
	}
	return f, document
}

var (
	routeInSource   = regexp.MustCompile(`\broute\(\w+, "([^"]+)"`)
	pathParameter   = regexp.MustCompile(`\{\w+\}`)
	knownParameters = regexp.MustCompile(`the parameters are: ([^"]*)`)
)

// TestOpenAPIMatchesRoutes fails until a new route, method or parameter is in runtime/api/server/routes.yaml.
func TestOpenAPIMatchesRoutes(t *testing.T) {
	f, document := serveDocument(t, "Camera")
	files, _ := filepath.Glob("*.go")
	for _, name := range files {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range routeInSource.FindAllStringSubmatch(string(source), -1) {
			path := strings.Replace(match[1], "/v1/{kind}", "/v1/cameras", 1)
			if document.Paths[path] == nil && path != "/" && path != "/debug/pprof/" {
				t.Errorf("%s: the document lacks %s", name, path)
			}
		}
	}
	client := f.browser(t)
	ask := func(method, path string) (*http.Response, string) {
		request, _ := http.NewRequestWithContext(t.Context(), method, "http://warren"+pathParameter.ReplaceAllString(path, "1"), nil)
		r, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		return r, string(body)
	}
	for path, operations := range document.Paths {
		r, _ := ask(http.MethodTrace, path)
		allowed := strings.Split(strings.ToLower(r.Header.Get("Allow")), ", ")
		isOfBuiltInKind := slices.ContainsFunc(v1.Kinds, func(k *meta.Kind) bool {
			return strings.TrimSuffix(path, "/{name}") == "/v1/"+k.Plural
		})
		for _, method := range allowed {
			if _, ok := operations[method]; !ok && method != "head" && !isOfBuiltInKind { // the store refuses some of theirs
				t.Errorf("the document lacks %s of %s", method, path)
			}
		}
		for method, operation := range operations {
			_, body := ask(strings.ToUpper(method), path+"?surplus=1")
			if !slices.Contains(allowed, method) || strings.Contains(body, "the paths are") || strings.Contains(body, "unknown kind") {
				t.Errorf("%s %s is not served: %s", method, path, body)
			}
			known := knownParameters.FindStringSubmatch(body)
			if known == nil { // it has none, or the fixture lacks what it serves
				continue
			}
			want := slices.Sorted(strings.SplitSeq(known[1], ", "))
			if got := operation.queryParameters(); !slices.Equal(got, want) {
				t.Errorf("%s %s: the document has the parameters %q, the server %q", method, path, got, want)
			}
		}
	}
}

func (o apiOperation) queryParameters() (names []string) {
	for _, p := range o.Parameters {
		if p.In == "query" {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return names
}

func TestOpenAPIOfDeclaredKinds(t *testing.T) {
	_, plain := serveDocument(t)
	_, document := serveDocument(t, "Camera", "Error", "Log", "ServiceSpec")
	const want = `{"additionalProperties":false,"properties":{"fps":{"default":25,"format":"int64","nullable":true,"type":"integer"}},"type":"object"}`
	if got := string(document.Components.Schemas["CameraSpec"]); got != want {
		t.Errorf("got %s", got)
	}
	for name, schema := range plain.Components.Schemas {
		if string(document.Components.Schemas[name]) != string(schema) {
			t.Errorf("a declared kind has replaced the schema %s", name)
		}
	}
	for path, operations := range plain.Paths {
		if document.Paths[path]["get"].OperationID != operations["get"].OperationID {
			t.Errorf("a declared kind has replaced the path %s", path)
		}
	}
	if _, after := serveDocument(t); len(after.Paths) != len(plain.Paths) || len(after.Components.Schemas) != len(plain.Components.Schemas) {
		t.Error("declared kinds stay in the next document")
	}
}

func TestOpenAPIHasOnlyGrantedKinds(t *testing.T) {
	c := newCluster(t, nil)
	mem, settings := c.members.mem, meta.New[v1.Cluster](v1.ClusterName)
	settings.Spec.APIAccess = []v1.APIGrant{{Service: "web", Read: []string{"Camera"}}}
	commit(t, mem, put(settings), put(aService("web")), put(aDefinition(t, "Camera")), put(aDefinition(t, "Door")))
	web, _ := mem.Get(t.Context(), aService("web").Key())
	task := meta.New[v1.Task]("web-1")
	task.Metadata.Owner = meta.OwnerOf(web)
	task.Spec.Service, task.Spec.Node, task.Spec.APISocket = "web", "w1", true
	commit(t, mem, put(task))

	inside, outside := net.Pipe()
	defer inside.Close()
	go c.worker.ForwardTask(t.Context(), task.Metadata.Name, outside)
	dial := func(context.Context, string, string) (net.Conn, error) { return inside, nil }
	socket := site{&http.Client{Transport: &http.Transport{DialContext: dial}, Timeout: soon}, "http://warren"}
	const request = "GET /v1/openapi.json"
	socket.expect(t, exchange{request, "", "", 200, `"/v1/cameras"`}, exchange{request, "", "", 200, "!/v1/doors"})
}
