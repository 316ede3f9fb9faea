package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// expectRole makes every kind of write over HTTP, dry and for real, as a caller with a role. "" may do nothing.
// The cluster admits its writes, and has the camera.
func expectRole(t *testing.T, c *cluster, s site, role v1.Role) {
	t.Helper()
	expectRoleOrStatus(t, c, s, role, http.StatusForbidden)
}

// expectRoleOrStatus is expectRole with another status for refusals.
func expectRoleOrStatus(t *testing.T, c *cluster, s site, role v1.Role, refusal int) {
	t.Helper()
	const doors = " /v1/customresourcedefinitions"
	const doorJSON = `{"apiVersion":"warren.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"door"},` +
		`"spec":{"kind":"Door","schema":{"type":"object"}}}`
	for _, x := range []struct {
		takes                 v1.Role
		request, header, body string
	}{
		{v1.RoleOperator, "POST /v1/services", "", webJSON},
		{v1.RoleOperator, "PUT /v1/services/web", "", webJSON}, // which changes nothing
		{v1.RoleOperator, "PUT /v1/services/web", "", `{"spec":{"image":"b"}}`},
		{v1.RoleOperator, "PATCH /v1/services/web", asMerge, `{"spec":{"image":"c"}}`},
		{v1.RoleOperator, "PATCH /v1/services/web", asPatch, `[{"op":"add","path":"/spec/image","value":"d"}]`},
		{v1.RoleOperator, "PATCH /v1/services/web", asApply, serviceYAML("web", "e")},
		{v1.RoleOperator, "POST /v1/apply", asYAML, serviceYAML("web", "f")},
		{v1.RoleOperator, "DELETE /v1/services/web", "", ""},
		{v1.RoleOperator, "PUT /v1/cameras/front/status", "", `{"status":{"n":1}}`},
		{v1.RoleOperator, "PATCH /v1/cameras/front/status", asMerge, `{"status":{"n":2}}`},
		{v1.RoleAdmin, "POST" + doors, "", doorJSON},
		{v1.RoleAdmin, "POST /v1/apply", "", strings.Replace(doorJSON, `"Door"`, `"Door","shortNames":["dr"]`, 1)},
		{v1.RoleAdmin, "PUT" + doors + "/door", "", doorJSON},
		{v1.RoleAdmin, "DELETE" + doors + "/door", "", ""},
		{v1.RoleAdmin, "PATCH /v1/nodes/w1", asMerge, `{"spec":{"role":"manager"}}`},
	} {
		may := role.AtLeast(x.takes)
		for _, query := range []string{"?dryRun=All", ""} {
			_, before, _ := c.store.List(t.Context())
			code, body := s.send(t, x.request+query, x.body, x.header)
			if may && code/100 != 2 || !may && code != refusal {
				t.Errorf("%s%s as %q: %d %s", x.request, query, role, code, body)
			}
			if _, after, _ := c.store.List(t.Context()); after != before && (!may || query != "") {
				t.Errorf("%s%s as %q has changed something", x.request, query, role)
			}
		}
		if !may { // the next request builds on this one
			c.site(t).send(t, x.request, x.body, x.header)
		}
	}
	c.site(t).expect(t, exchange{"PATCH /v1/nodes/w1", asMerge, `{"spec":{"role":"worker"}}`, 200, ""})
}

func TestRolesOverHTTP(t *testing.T) {
	c := newCluster(t, admitting)
	withCamera(t, c.fixture)
	for _, role := range v1.UserRoles {
		expectRole(t, c, c.siteOf(t, c.login(t, role, "a-"+string(role))), role)
	}
	worker := &http.Client{Transport: &http.Transport{TLSClientConfig: c.keys.TLS(), DisableKeepAlives: true}}
	expectRole(t, c, site{worker, "https://" + c.address}, "")
	stranger := &http.Client{Transport: &http.Transport{TLSClientConfig: c.nobody(t), DisableKeepAlives: true}}
	expectRoleOrStatus(t, c, site{stranger, "https://" + c.address}, "", http.StatusUnauthorized)
}

func TestTechnicianRestartsOverHTTP(t *testing.T) {
	c := newCluster(t, admitting)
	const web = `{"metadata":{"name":"web"},"spec":{"image":"a","env":["PASSWORD=hunter2"]}}`
	c.site(t).expect(t, exchange{"POST /v1/services", "", web, 201, "hunter2"})
	restart := fmt.Sprintf(`{"metadata":{"annotations":{%q:"2026-01-02T15:04:05Z"}}}`, v1.AnnotationRestartedAt)
	c.siteOf(t, c.login(t, v1.RoleTechnician, "tom")).expect(t, []exchange{
		{"PATCH /v1/services/web?dryRun=All", asMerge, restart, 403, "!hunter2"},
		{"PATCH /v1/services/web", asMerge, restart, 200, "!hunter2"},
		{"PATCH /v1/services/web", asPatch, `[{"op":"test","path":"/spec/env/0","value":"PASSWORD=hunter2"}]`, 409, ""},
	}...)
	c.site(t).expect(t, exchange{"GET /v1/services/web", "", "", 200, "hunter2"},
		exchange{"GET /v1/services/web", "", "", 200, v1.AnnotationRestartedAt})
}

func TestHTTPWritesThroughARelay(t *testing.T) {
	var mu sync.Mutex
	var refusals []string
	c := newCluster(t, func(c *Config) {
		admitting(c)
		c.RecordCall = func(x rpc.Change) {
			mu.Lock()
			defer mu.Unlock()
			refusals = append(refusals, x.Author+" "+x.Verb)
		}
	})
	anna := c.login(t, v1.RoleAdmin, "anna")
	keys, err := pki.ServerConfig(c.dir, "m")
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go c.ServeRelayed(relayedListener{l}, keys)
	c.address = l.Addr().String()
	c.siteOf(t, anna).expect(t, []exchange{
		{"POST /v1/services", "", webJSON, 201, ""},
		{"DELETE /v1/users/anna", "", "", 403, "remove your own user"},
		{"PATCH /v1/users/anna", asMerge, `{"spec":{"role":"viewer"}}`, 403, "take the role admin"},
		{"DELETE /v1/users/anna?allowLockOut=true&dryRun=All", "", "", 200, ""},
	}...)
	mu.Lock()
	defer mu.Unlock()
	if !slices.Contains(refusals, "anna (admin) via relay was refused DELETE /v1/users/anna on") {
		t.Errorf("the audit log has %q", refusals)
	}
}

// grantTask gives the service ctl a grant, and returns what connects to the socket of its task on the worker.
func grantTask(t *testing.T, c *cluster, write ...string) func(context.Context, string) (net.Conn, error) {
	settings, task := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Task]("ctl-1")
	settings.Spec.APIAccess = []v1.APIGrant{{Service: "ctl", Write: write}}
	commit(t, c.store, put(settings), put(aService("ctl")))
	ctl, _ := c.store.Get(t.Context(), aService("ctl").Key())
	task.Metadata.Owner = meta.OwnerOf(ctl)
	task.Spec.Service, task.Spec.Node, task.Spec.APISocket = "ctl", "w1", true
	commit(t, c.store, put(task))
	return func(context.Context, string) (net.Conn, error) {
		inside, outside := net.Pipe()
		go func() {
			c.worker.ForwardTask(t.Context(), task.Metadata.Name, outside)
			outside.Close()
		}()
		return inside, nil
	}
}

func TestHTTPOnTheSocketOfATask(t *testing.T) {
	c := newCluster(t, admitting)
	withCamera(t, c.fixture)
	dial := grantTask(t, c, "Service", "Camera")
	connect := func(ctx context.Context, _, to string) (net.Conn, error) { return dial(ctx, to) }
	s := site{&http.Client{Transport: &http.Transport{DialContext: connect}, Timeout: soon}, "http://warren"}
	expectRole(t, c, s, v1.RoleOperator)
	s.expect(t, []exchange{
		{"GET /v1/secrets", "", "", 403, "may not read the kind Secret"},
		{"GET /v1/secrets?watch=true&after=1", "", "", 200, "may not read the kind Secret"},
		{"GET /v1/logs/ctl", "", "", 403, ""},
		{"GET /metrics", "", "", 404, ""},
		{"GET /v2/", "", "", 404, ""},
		{"POST /v1/nodes/w1/reboot", "", "", 404, ""},
	}...)

	endOfWatch := func(kind string, revoke func()) string {
		watch, err := s.Get(s.url + "/v1/" + kind + "?watch=true")
		if err != nil {
			t.Fatal(err)
		}
		defer watch.Body.Close()
		revoke()
		return lastError(t, watch.Body)
	}
	if got := endOfWatch("cameras", func() { grantTask(t, c, "Service") }); !strings.Contains(got, "may not read the kind Camera") {
		t.Errorf("the watch ends with %q", got)
	}
	s.expect(t, exchange{"GET /v1/cameras", "", "", 403, "spec.apiAccess"})
	revokeAll := func() { commit(t, c.store, put(meta.New[v1.Cluster](v1.ClusterName))) }
	if got := endOfWatch("services", revokeAll); !strings.Contains(got, "has no access to the API") {
		t.Errorf("without any grant, the watch ends with %q", got)
	}
}

// lastError reads a watch to its regular end, and returns the error in its last line.
func lastError(t *testing.T, watch io.Reader) string {
	t.Helper()
	var line struct{ Error string }
	for lines := json.NewDecoder(watch); ; {
		if err := lines.Decode(&line); err != nil {
			if !errors.Is(err, io.EOF) {
				t.Errorf("the watch was cut: %v", err)
			}
			return line.Error
		}
	}
}

func TestRefusedDryRunIsAuditedAsOne(t *testing.T) {
	entries := make(chan rpc.Change, 100)
	c := newCluster(t, func(c *Config) {
		admitting(c)
		c.RecordCall = func(x rpc.Change) {
			if strings.HasPrefix(x.Verb, "was refused") {
				entries <- x
			}
		}
	})
	vera := c.login(t, v1.RoleViewer, "vera")
	c.siteOf(t, vera).expect(t, exchange{"POST /v1/services?dryRun=All", "", webJSON, 403, ""},
		exchange{"POST /v1/services?dryRun=false", "", webJSON, 403, ""})
	never := store.Op{Verb: store.Check, Key: aService("other").Key(), Guard: math.MaxInt64}
	for _, ops := range [][]store.Op{{never, put(aService("web"))}, {put(aService("web"))}} {
		if _, err := vera.Commit(t.Context(), ops...); !errors.Is(err, store.ErrForbidden) {
			t.Fatal(err)
		}
	}
	var got []string
	for len(entries) > 0 {
		got = append(got, strings.Join((<-entries).Fields, ","))
	}
	if want := []string{"dry run", "", "dry run", ""}; !slices.Equal(got, want) {
		t.Errorf("the refusals have the details %q, want %q", got, want)
	}
}

func TestRevokedGrantIsAnErrorInPlainGRPC(t *testing.T) {
	c := newCluster(t, admitting)
	withCamera(t, c.fixture)
	conn, err := grpc.NewClient("passthrough:///task", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(grantTask(t, c, "Service", "Config", "Camera", "Door")))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	api := rpc.NewWarrenClient(conn)
	list := func(kinds ...string) (*rpc.ListResponse, error) {
		in, err := api.List(t.Context(), &rpc.ListRequest{Filter: &rpc.Filter{Kinds: kinds}})
		if err != nil {
			return nil, err
		}
		return in.Recv()
	}
	cameras, err := list("Camera")
	if err != nil || len(cameras.GetObjects()) != 1 {
		t.Fatal(cameras, err)
	}
	filter := &rpc.Filter{Kinds: []string{"CustomResource"}}
	watch, err := api.Watch(t.Context(), &rpc.WatchRequest{After: cameras.GetRevision() - 1, Filter: filter})
	if err == nil {
		_, err = watch.Recv()
	}
	grantTask(t, c, "Service", "Door")
	for err == nil {
		_, err = watch.Recv()
	}
	if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "Camera") {
		t.Errorf("the watch ends with %v", err)
	}
	// A controller for 0.2.4 lists CustomResource to get its own kinds, and an object of another must not stop it.
	if own, err := list("CustomResource"); err != nil || len(own.GetObjects()) != 0 {
		t.Errorf("all custom objects while another kind stays granted: %v, %v", own, err)
	}
	filter.Name = "Camera.front"
	if watch, err = api.Watch(t.Context(), &rpc.WatchRequest{After: cameras.GetRevision(), Filter: filter}); err == nil {
		_, err = watch.Recv()
	}
	_, listErr := list("Camera")
	for _, err := range []error{listErr, err} {
		if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "Camera") {
			t.Errorf("a new call that names the lost kind or its object: %v", err)
		}
	}
	if _, err := list("Door"); err != nil {
		t.Errorf("the kind that stays: %v", err)
	}
	grantTask(t, c, "Service")
	for _, kinds := range [][]string{{"Camera"}, {"CustomResource"}, {"Service", "Config"}} {
		if _, err := list(kinds...); status.Code(err) != codes.PermissionDenied {
			t.Errorf("list %v: %v", kinds, err)
		}
	}
	// warrenctl asks for more kinds than it needs.
	if all, _, err := asTask(t, c.worker, "ctl-1").Only("Service", "Config").List(t.Context()); len(all) != 1 {
		t.Errorf("Warren's client lists %v: %v", all, err)
	}
}

func TestStatusIsNotDroppedSilently(t *testing.T) {
	f := serve(t, admitting)
	key := withCamera(t, f)
	f.site(t).expect(t, exchange{"PUT /v1/cameras/front/status", "", `{"status":{"n":1,"m":1}}`, 200, `"revision":4,`})
	document := func(system, status string) []byte {
		const format = `{"apiVersion":"warren.io/v1","kind":"CustomResource","metadata":{"name":%q%s},"status":%s}`
		return fmt.Appendf(nil, format, key.Name, system, status)
	}
	current := func() string {
		o, _ := f.store.Get(t.Context(), key)
		return fmt.Sprintf(`,"uid":3,"revision":%d`, o.Meta().Revision)
	}
	handMade := func() string { return "" }
	for _, x := range []struct {
		name, status, controller string
		system                   func() string
		isOwnClient, isRefused   bool
	}{
		{name: "changed", status: `{"n":2}`, isRefused: true},
		{name: "false", status: `{"on":false}`, isRefused: true},
		{name: "hand-made", status: `{"n":2}`, system: handMade, isRefused: true},
		{name: "unchanged", status: `{"n":1,"m":1}`},
		{name: "in part", status: `{"n":1}`},
		{name: "omitted", status: `{}`},
		{name: "stale", status: `{"n":0}`, system: func() string { return `,"uid":3,"revision":3` }},
		{name: "changed in Go", status: `{"n":2}`, isOwnClient: true, isRefused: true},
		{name: "zero values of Go", status: `{"n":1,"on":false}`, isOwnClient: true},
		{name: "new in Go", status: `{"n":0}`, system: handMade, isOwnClient: true},
		{name: "by a controller", status: `{"n":2}`, controller: "cameras"},
	} {
		if x.system == nil {
			x.system = current
		}
		ctx, data := t.Context(), document(x.system(), x.status)
		if x.controller != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, store.ControllerHeader, x.controller)
		}
		var err error
		if x.isOwnClient {
			o, _ := v1.Kinds.Decode(data)
			_, err = f.dial(t).Commit(ctx, put(o))
		} else {
			op := &rpc.Op{Verb: rpc.Verb_PUT, Key: rpc.ToKey(key), Guard: store.Any, Json: data}
			_, err = rpc.NewWarrenClient(f.raw(t)).Commit(ctx, &rpc.CommitRequest{Ops: []*rpc.Op{op}})
		}
		if (err != nil) != x.isRefused || !strings.Contains(fmt.Sprint(cmp.Or[any](err, store.ControllerHeader)), store.ControllerHeader) {
			t.Errorf("%s: %v", x.name, err)
		}
	}
}
