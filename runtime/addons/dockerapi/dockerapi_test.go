package dockerapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

var began = time.Unix(1700000000, 0)

// fixture is the API of a store, whose nodes have made-up logs and counters.
type fixture struct {
	t *testing.T
	store.Store
	url                     string
	lists, samples          atomic.Int32
	isDown, maySeeVariables atomic.Bool
}

func (f *fixture) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	if f.isDown.Load() {
		return nil, 0, store.ErrUnavailable
	}
	if slices.Contains(kinds, v1.TaskKind.Name) {
		f.lists.Add(1)
	}
	return store.ListRaw(ctx, f.Store, kinds...)
}

func (f *fixture) usage(context.Context, string) (host.Usage, error) {
	n := time.Duration(f.samples.Add(1))
	return host.Usage{Time: began.Add(n * time.Second), Cores: 4, Total: host.Counters{MemoryLimit: 1 << 30},
		Tasks: []host.TaskUsage{{Name: "shop-web-1-1", Counters: host.Counters{CPU: n * time.Second / 2, Memory: 1 << 20}}}}, nil
}

func readLogs(ctx context.Context, _ string, o host.LogOptions, emit func(host.LogLine) error) error {
	lines := []host.LogLine{{Time: began, Stream: "stdout", Text: "one"}, {Time: began.Add(time.Second), Stream: "stderr", Text: "two"}}
	if o.Tail >= 0 {
		lines = lines[len(lines)-o.Tail:]
	}
	for _, l := range lines {
		if !l.Time.Before(o.Since) {
			emit(l)
		}
	}
	if o.Follow {
		return store.Unavailablef("the node is gone")
	}
	return nil
}

func serve(t *testing.T, objects ...meta.Object) *fixture {
	f := &fixture{t: t, Store: memstore.New()}
	for _, o := range objects {
		f.put(o)
	}
	server := httptest.NewServer(New(server.DockerCluster{
		Store: f, Usage: f.usage, ReadLogs: readLogs, Authorize: func(context.Context) error { return nil },
		View:            func(context.Context, ...string) (store.Store, error) { return f, nil },
		MaySeeVariables: func(context.Context) bool { return f.maySeeVariables.Load() },
		Info:            func(context.Context) (rpc.Info, error) { return rpc.Info{Version: "1"}, nil },
	}))
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *fixture) put(o meta.Object) {
	f.commit(store.Op{Verb: store.Put, Key: o.Key(), Object: o.Clone(), Guard: store.Any})
}

func (f *fixture) commit(op store.Op) {
	if _, err := f.Commit(f.t.Context(), op); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) open(method, path string) *http.Response {
	f.t.Helper()
	r, _ := http.NewRequestWithContext(f.t.Context(), method, f.url+path, nil)
	answer, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

func get[T any](f *fixture, path string) (out T) {
	f.t.Helper()
	answer := f.open("GET", path)
	text, _ := io.ReadAll(answer.Body)
	if err := json.Unmarshal(text, &out); err != nil || answer.StatusCode != http.StatusOK {
		f.t.Errorf("GET %s = %s %s, %v", path, answer.Status, text, err)
	}
	return out
}

func (f *fixture) names(query string) string {
	f.t.Helper()
	var names []string
	for _, c := range get[[]container.Summary](f, "/v1.24/containers/json?"+query) {
		names = append(names, c.Names[0][1:])
	}
	return strings.Join(names, " ")
}

func service(name string) *v1.Service {
	s := meta.New[v1.Service]("shop-" + name)
	s.Metadata.Annotations = map[string]string{v1.AnnotationCompose: v1.ComposeStandalone, "role": name}
	s.Spec.DNS.Searches, s.Spec.Networks = []string{"shop.warren"}, []string{"shop-default"}
	return s
}

func running(service string, slot, count int) *v1.Task {
	t := meta.New[v1.Task](fmt.Sprintf("shop-%s-%d-%d", service, slot, count))
	t.Metadata.Created = began
	t.Spec.Service, t.Spec.Slot, t.Spec.Node, t.Spec.Image = "shop-"+service, slot, "n1", service+":1"
	t.Status = v1.TaskStatus{Phase: v1.TaskRunning, Ready: true, PID: 7, StartedAt: began, Address: "10.0.0.2"}
	return t
}

func filters(text string) string { return "filters=" + url.QueryEscape(text) }

func TestList(t *testing.T) {
	web, db := service("web"), service("db")
	web.Spec.Ports = []v1.ServicePort{{Port: 80, TargetPort: 8080, HostPort: 80, Publish: v1.PublishHost}}
	db.Metadata.Annotate(composename.AnnotationContainerName, "Postgres")
	db.Spec.Networks = []string{"back"}
	checked, ended, global := running("db", 1, 1), running("web", 2, 2), running("agent", 0, 1)
	checked.Spec.Readiness, checked.Status.ExposedPorts = &v1.Readiness{Image: true}, []string{"5432/tcp"}
	checked.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "rows"}}
	ended.Status.Phase, ended.Status.PID, ended.Status.ExitCode = v1.TaskFailed, 0, new(3)
	global.Spec.OnlyNode = "n1"
	f := serve(t, web, db, running("web", 1, 1), checked, ended, global)
	for query, want := range map[string]string{
		"": "shop-agent-n1 Postgres shop-web-1", "all=1": "shop-agent-n1 shop-web-2 Postgres shop-web-1", "limit=2": "shop-agent-n1 shop-web-2",
		filters(`{"status": {"exited": true}}`):                                            "shop-web-2",
		filters(`{"label": ["role", "com.docker.compose.service=web"]}`):                   "shop-web-1",
		filters(`{"name": ["^/Post", "agent"]}`):                                           "shop-agent-n1 Postgres",
		filters(`{"name": ["web"], "health": ["healthy"]}`):                                "",
		filters(`{"health": ["healthy"], "expose": ["5432"]}`):                             "Postgres",
		filters(`{"network": ["shop_default"], "publish": ["80-90/tcp"]}`):                 "shop-web-1",
		filters(`{"ancestor": ["db:1"], "volume": ["rows"]}`):                              "Postgres",
		filters(`{"since": ["shop-web-1"], "before": ["shop-web-2"]}`):                     "Postgres",
		filters(`{"is-task": ["false"], "isolation": ["default"], "name": ["Post", "("]}`): "Postgres",
		filters(`{"is-task": ["true"]}`):                                                   "",
		filters(`{"annotation": ["a=b"]}`):                                                 "",
		"all=true&" + filters(`{"exited": ["3"], "label": ["io.warren.node"]}`):            "shop-web-2",
	} {
		if got := f.names(query); got != want {
			t.Errorf("%s = %q, want %q", query, got, want)
		}
	}
	back := get[network.Inspect](f, "/networks/"+get[[]network.Summary](f, "/networks")[0].ID)
	if back.Name != "back" || len(back.Containers) != 1 {
		t.Errorf("the first network = %+v", back)
	}
}

func TestBuiltServiceLooksAsInDocker(t *testing.T) {
	built := running("web", 1, 1)
	built.Spec.Image = "shop-web@sha256:" + strings.Repeat("a", 64)
	f := serve(t, service("web"), built)
	all := get[[]container.Summary](f, "/containers/json?"+filters(`{"ancestor": ["shop-web"], "label": ["com.docker.compose.project.config_files"]}`))
	if len(all) != 1 || all[0].Image != "shop-web" {
		t.Errorf("containers = %+v", all)
	}
	if got := get[container.InspectResponse](f, "/containers/shop-web-1/json").Config.Image; got != "shop-web" {
		t.Errorf("an inspect has the image %s", got)
	}
}

func TestRefusals(t *testing.T) {
	f := serve(t, service("web"), running("web", 1, 1))
	check := func(route, want string) {
		method, path, _ := strings.Cut(route, " ")
		answer := f.open(method, path)
		var body struct{ Message string }
		json.NewDecoder(answer.Body).Decode(&body)
		if got := fmt.Sprint(answer.StatusCode, " ", body.Message); !strings.HasPrefix(got, want) {
			t.Errorf("%s = %s, want %s", route, got, want)
		}
	}
	for route, want := range map[string]string{
		"POST /v1.44/containers/shop-web-1/restart":              "403 not allowed: Warren's Docker socket is read-only",
		"DELETE /containers/shop-web-1":                          "403 ",
		"GET /v1.44/containers/shop-web-1/archive?path=/":        "404 Warren's Docker socket does not serve /containers/shop-web-1/archive",
		"GET /containers/shop-web-9/json":                        "404 No such container: shop-web-9",
		"GET /containers/_/json":                                 "404 No such container: _",
		"GET /networks/none":                                     "404 network none not found",
		"GET /containers/shop-web-1/logs":                        "400 choose at least one",
		"GET /events?since=yesterday":                            `400 since: "yesterday" is not a Unix time`,
		"GET /containers/json?filters=x":                         "400 filters: write JSON",
		"GET /containers/json?" + filters(`{"colour": ["red"]}`): "400 invalid filter 'colour'; use one of ancestor,",
		"GET /containers/json?" + filters(`{"status": ["up"]}`):  "400 invalid filter 'status=up'",
	} {
		check(route, want)
	}
	f.isDown.Store(true) // an empty list or a 404 would make a proxy drop its routes
	for _, path := range []string{"/containers/json", "/containers/shop-web-1/json", "/events", "/networks", "/info"} {
		check("GET "+path, "503 ")
	}
}

// routable is what Traefik asks of a container.
func routable(c container.InspectResponse) bool {
	return c.State.Running && (c.State.Health == nil || c.State.Health.Status == container.Healthy)
}

// hasAddress is what caddy-docker-proxy asks of a container in a list.
func hasAddress(c container.Summary) bool {
	endpoint := c.NetworkSettings.Networks["shop-default"]
	return endpoint != nil && endpoint.IPAddress.IsValid()
}

// TestLifeOfASlot follows an update and its sequels, with the events of each step and the task that has the name after it.
func TestLifeOfASlot(t *testing.T) {
	web, old, next, node := service("web"), running("web", 1, 1), running("web", 1, 2), meta.New[v1.Node]("n1")
	ready := next.Status
	next.Status, next.Spec.Readiness = v1.TaskStatus{}, &v1.Readiness{Image: true}
	f := serve(t, web, old, node)
	stream := json.NewDecoder(f.open("GET", "/events?"+filters(`{"type": ["container"]}`)).Body)
	step := func(what, wantEvents, wantHolder string, wantRoutable ...string) {
		t.Helper()
		for want := range strings.SplitSeq(wantEvents, ", ") {
			var e event
			stream.Decode(&e)
			if got := strings.TrimPrefix(e.Actor.Attributes["io.warren.task"], "shop-web-1-") + " " + string(e.Action); got != want {
				t.Fatalf("%s: event %q, want %q", what, got, want)
			}
		}
		if got := get[container.InspectResponse](f, "/containers/shop-web-1/json").Config.Hostname; got != "shop-web-1-"+wantHolder {
			t.Errorf("%s: %s has the name", what, got)
		}
		var got []string
		for _, listed := range get[[]container.Summary](f, "/containers/json?all=1") {
			c := get[container.InspectResponse](f, "/containers"+listed.Names[0]+"/json")
			if hasAddress(listed) != routable(c) {
				t.Errorf("%s: the list has an address of %s: %v", what, c.Name, hasAddress(listed))
			}
			if c.ID != listed.ID {
				t.Errorf("%s: %s is another container than in the list", what, c.Name)
			} else if routable(c) {
				got = append(got, strings.TrimPrefix(c.Config.Hostname, "shop-web-1-"))
			}
		}
		if !slices.Equal(got, wantRoutable) {
			t.Errorf("%s: requests go to %q, want %q", what, got, wantRoutable)
		}
	}
	f.put(next)
	step("a successor", "2 create", "1", "1")
	next.Status = ready
	next.Status.Ready, next.Status.Reason = false, v1.ReasonStarting
	f.put(next)
	step("it starts", "2 start", "1", "1")
	next.Status = ready
	f.put(next)
	step("it is ready", "2 health_status: healthy", "1", "2", "1")
	old.Metadata.Deleted = began
	f.put(old)
	step("the old one drains", "1 health_status: unhealthy, 1 kill, 1 stop, 1 rename, 2 rename", "2", "2")
	f.commit(store.Op{Verb: store.Delete, Key: old.Key(), Guard: store.Any})
	step("it is gone", "1 die, 1 destroy", "2", "2")
	web.Status.Ready = 1
	f.put(web)
	web.Metadata.Annotate("traefik.enable", "true")
	f.put(web)
	step("a new label", "2 update, 2 health_status: healthy", "2", "2")
	node.Status.State = v1.NodeDown
	f.put(node)
	step("its node is down", "2 health_status: unhealthy", "2")
	node.Status.State = v1.NodeReady
	f.put(node)
	step("it is back", "2 health_status: healthy", "2", "2")
	next.Status.Restarts++
	f.put(next)
	step("a restart in one commit", "2 die, 2 start", "2", "2")
	next.Status.PID, next.Status.Ready = 0, false
	f.put(next)
	step("a crash", "2 die", "2")
}

func TestNameStaysWithTheOlderService(t *testing.T) {
	other := service("other")
	other.Metadata.Annotate(composename.AnnotationContainerName, "shop-web-1")
	f := serve(t, service("web"), other, running("other", 1, 1), running("web", 1, 2))
	if got := get[container.InspectResponse](f, "/containers/shop-web-1/json").Config.Hostname; got != "shop-web-1-2" {
		t.Errorf("%s has the name", got)
	}
}

func TestPastEvents(t *testing.T) {
	f := serve(t, service("web"), running("web", 1, 1))
	text, err := io.ReadAll(f.open("GET", "/events?since=1&until=1700000001&"+filters(`{"event": ["start"], "container": ["shop-web-1"]}`)).Body)
	if err != nil || bytes.Count(text, []byte("\n")) != 1 || !bytes.Contains(text, []byte(`"timeNano":1700000000000000000`)) {
		t.Errorf("events = %s, %v", text, err)
	}
}

func TestInspectListsNothingAndHidesValues(t *testing.T) {
	f := serve(t, service("web"))
	for slot := 1; slot <= 20; slot++ {
		task := running("web", slot, slot)
		task.Spec.Env = v1.Env{{Name: "PASSWORD", Value: "s3cr3t"}}
		task.Spec.Readiness = &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"ping", "-ps3cr3t"}}}
		f.put(task)
		id := get[container.InspectResponse](f, fmt.Sprintf("/containers/shop-web-%d/json", slot)).ID
		for _, ref := range []string{id, id[:shortID], task.Metadata.Name} {
			text := string(get[json.RawMessage](f, "/containers/"+ref+"/json"))
			if !strings.Contains(text, id) || !strings.Contains(text, "PASSWORD=") || strings.Contains(text, "s3cr3t") {
				t.Fatalf("%s = %s", ref, text)
			}
		}
	}
	if n := f.lists.Load(); n != 1 {
		t.Errorf("the tasks were listed %d times", n)
	}
}

func TestWrittenValuesForWhoMaySeeThem(t *testing.T) {
	task := running("web", 1, 1)
	task.Spec.Env = v1.Env{{Name: "VIRTUAL_HOST", Value: "shop.test"}, {Name: "PASSWORD", Secret: "shop-web-private.env", Key: "PASSWORD"}}
	f := serve(t, service("web"), task)
	f.maySeeVariables.Store(true)
	got := get[container.InspectResponse](f, "/containers/shop-web-1/json").Config.Env
	if want := []string{"VIRTUAL_HOST=shop.test", "PASSWORD=(hidden)"}; !slices.Equal(got, want) {
		t.Errorf("variables = %q, want %q", got, want)
	}
}

// Prometheus takes the address of such a container from the one in the list that has this ID.
func TestSharedNetworkNamesItsOwnerByID(t *testing.T) {
	app, guest := service("app"), running("app", 1, 1)
	app.Spec.NetworkOf, app.Spec.Networks, app.Spec.DNS.Searches = "shop-vpn", nil, nil
	composename.Origin{Project: "shop"}.Record(app)
	guest.Spec.NetworkOf, guest.Spec.NetworkTask = "shop-vpn", "shop-vpn-1-1"
	f := serve(t, service("vpn"), app, running("vpn", 1, 1), guest)
	all := get[[]container.Summary](f, "/containers/json")
	inspected := get[container.InspectResponse](f, "/containers/shop-app-1/json").HostConfig.NetworkMode
	if want := "container:" + all[1].ID; all[0].HostConfig.NetworkMode != want || string(inspected) != want {
		t.Errorf("the list has %s, and an inspect %s; want %s", all[0].HostConfig.NetworkMode, inspected, want)
	}
}

func TestFiltersOfNetworksAndEvents(t *testing.T) {
	idle := service("idle")
	idle.Spec.Networks = []string{"unused"}
	f := serve(t, service("web"), idle, running("web", 1, 1))
	for value, want := range map[string]string{"true": "unused", "0": "shop-default"} {
		if got := get[[]network.Summary](f, "/networks?"+filters(`{"dangling": ["`+value+`"]}`)); len(got) != 1 || got[0].Name != want {
			t.Errorf("dangling=%s: %+v, want %s", value, got, want)
		}
	}
	for name := range strings.FieldsSeq("config container daemon event image label network node plugin scope secret service type volume") {
		answer := f.open("GET", "/events?since=1&until=1700000001&"+filters(`{"`+name+`": ["x"]}`))
		if text, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusOK || len(text) > 0 {
			t.Errorf("events with %s=x: %s %s", name, answer.Status, text)
		}
	}
}

func TestLogs(t *testing.T) {
	terminal := running("web", 2, 2)
	terminal.Spec.TTY = true
	f := serve(t, service("web"), running("web", 1, 1), terminal)
	for query, want := range map[string]string{
		"stdout=1&stderr=1": "one\n|two\n|<nil>", "stderr=1&tail=all": "|two\n|<nil>", "stdout=1&stderr=1&tail=1": "|two\n|<nil>",
		"stdout=1&stderr=1&since=1700000000.5":          "|two\n|<nil>",
		"stdout=1&stderr=1&until=1700000000.5&follow=1": "one\n||<nil>",
		"stdout=1&timestamps=1":                         "2023-11-14T22:13:20.000000000Z one\n||<nil>",
		"stdout=1&follow=1":                             "one\n||error from daemon in stream: the node is gone\n",
	} {
		var out, errs strings.Builder
		_, err := stdcopy.StdCopy(&out, &errs, f.open("GET", "/containers/shop-web-1/logs?"+query).Body)
		if got := fmt.Sprint(&out, "|", &errs, "|", err); got != want {
			t.Errorf("%s = %q, want %q", query, got, want)
		}
	}
	text, err := io.ReadAll(f.open("GET", "/containers/shop-web-2/logs?stdout=1&follow=1").Body)
	if !bytes.HasPrefix(text, []byte("one\n")) || err == nil {
		t.Errorf("with a terminal: %q, %v; want bare lines, and a cut", text, err)
	}
}

// Viewers of logs follow one anew at each create and start.
func TestFollowedLogEndsWithItsProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		task := running("web", 1, 1)
		task.Spec.TTY = true
		f := &fixture{t: t, Store: memstore.New(service("web"), task.Clone())}
		api := apiOf(f)
		api.cluster.ReadLogs = func(_ context.Context, _ string, o host.LogOptions, emit func(host.LogLine) error) error {
			write := func(text string, after time.Duration) error {
				time.Sleep(time.Second)
				return emit(host.LogLine{Time: began.Add(after), Stream: "stdout", Text: text})
			}
			if !o.Follow {
				return write("not followed", 0)
			}
			write("first", time.Second)
			task.Status.PID, task.Status.FinishedAt = 0, began.Add(time.Minute)
			f.put(task)
			write("last", time.Minute+time.Millisecond)
			return write("of the next process", time.Minute+time.Second)
		}
		for _, want := range []string{"first\nlast\n", "not followed\n"} {
			if got, _ := io.ReadAll(ask(t, api, "/containers/shop-web-1/logs?stdout=1&follow=1")); string(got) != want {
				t.Errorf("log = %q, want %q", got, want)
			}
		}
	})
}

func TestLogSinceTheStartHasTheFirstLine(t *testing.T) {
	task := running("web", 1, 1)
	task.Spec.TTY, task.Status.FinishedAt = true, began.Add(-time.Second)
	api := apiOf(memstore.New(service("web"), task))
	api.cluster.ReadLogs = func(_ context.Context, _ string, o host.LogOptions, emit func(host.LogLine) error) (err error) {
		for text, at := range map[string]time.Time{"last": task.Status.FinishedAt.Add(time.Millisecond), "first": began.Add(-time.Millisecond)} {
			if !at.Before(o.Since) {
				err = emit(host.LogLine{Time: at, Stream: "stdout", Text: text})
			}
		}
		return err
	}
	path := fmt.Sprintf("/containers/shop-web-1/logs?stdout=1&since=%d.%09d", began.Unix(), began.Nanosecond())
	if got, _ := io.ReadAll(ask(t, api, path)); string(got) != "first\n" {
		t.Errorf("log = %q", got)
	}
}

func TestStreamsShareTheirSamples(t *testing.T) {
	f, start := serve(t, service("web"), running("web", 1, 1)), time.Now()
	check := func(s container.StatsResponse) {
		used, all := s.CPUStats.CPUUsage.TotalUsage-s.PreCPUStats.CPUUsage.TotalUsage, s.CPUStats.SystemUsage-s.PreCPUStats.SystemUsage
		if used == 0 || used*uint64(s.CPUStats.OnlineCPUs)*2 != all || s.MemoryStats.Usage != 1<<20 || s.MemoryStats.Limit != 1<<30 {
			t.Errorf("stats = %+v, want half a core and 1 MiB of 1 GiB", s)
		}
	}
	var streams sync.WaitGroup
	for range 30 {
		streams.Go(func() {
			var s container.StatsResponse
			stream := json.NewDecoder(f.open("GET", "/containers/shop-web-1/stats").Body)
			stream.Decode(&s)
			stream.Decode(&s)
			check(s)
		})
	}
	check(get[container.StatsResponse](f, "/containers/shop-web-1/stats?stream=0"))
	streams.Wait()
	if s := get[container.StatsResponse](f, "/containers/shop-web-1/stats?stream=0&one-shot=1"); s.Read.IsZero() || !s.PreRead.IsZero() {
		t.Errorf("one shot = %+v", s)
	}
	if n, most := f.samples.Load(), time.Since(start)/sampleInterval+1; int(n) > int(most) {
		t.Errorf("the node was asked %d times, want at most %d", n, most)
	}
}

func BenchmarkTenThousandTasks(b *testing.B) {
	var all []meta.Object
	for i := range 10000 {
		all = append(all, running(fmt.Sprint("web", i/10), i%10+1, i))
		if i%10 == 0 {
			all = append(all, service(fmt.Sprint("web", i/10)))
		}
	}
	s := &rawStore{Store: memstore.New(all...)}
	api := apiOf(s)
	stored, _ := s.Get(b.Context(), all[0].Key())
	for name, path := range map[string]string{"list": "/containers/json", "by name": "/containers/shop-web7-3/json",
		"by ID": "/containers/" + newTask(stored.(*v1.Task)).id + "/json"} {
		b.Run(name, func(b *testing.B) {
			api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", path, nil))
			for b.Loop() {
				api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", path, nil))
			}
		})
	}
}

// rawStore has its lists encoded already, as etcd does. It must not change.
type rawStore struct {
	store.Store
	lists sync.Map
}

func (s *rawStore) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	if list, ok := s.lists.Load(kinds[0]); ok {
		return list.([]store.RawObject), 0, nil
	}
	list, _, err := store.ListRaw(ctx, s.Store, kinds...)
	s.lists.Store(kinds[0], list)
	return list, 0, err
}

// TestBlueGreen has the two versions in different slots, since inspects and events mostly look at only one.
func TestBlueGreen(t *testing.T) {
	web, blue, green, node := service("web"), running("web", 1, 1), running("web", 2, 2), meta.New[v1.Node]("n2")
	blue.Spec.TemplateHash, blue.Spec.Node, green.Spec.TemplateHash = "blue", "n2", "green"
	web.Status.Rollout = &v1.Rollout{Serving: "blue"}
	f := serve(t, web, blue, green, node)
	changes := json.NewDecoder(f.open("GET", "/events?"+filters(`{"event": ["health_status"], "container": ["shop-web-2"]}`)).Body)
	links := json.NewDecoder(f.open("GET", "/events?"+filters(`{"network": ["shop_default"]}`)).Body)
	hasLink := map[string]bool{}
	step := func(what string, changed meta.Object, greenServes bool) {
		t.Helper()
		f.put(changed)
		inspected := routable(get[container.InspectResponse](f, "/containers/shop-web-2/json"))
		listed := strings.Contains(f.names(filters(`{"health": ["none"]}`)), "shop-web-2")
		if inspected != greenServes || listed != greenServes {
			t.Fatalf("%s: green serves for an inspect: %v, for a list: %v, want %v", what, inspected, listed, greenServes)
		}
		summary := get[[]container.Summary](f, "/containers/json")[0]
		if hasAddress(summary) != greenServes {
			t.Fatalf("%s: the list has the address of green: %v", what, !greenServes)
		}
		for hasLink[summary.ID] != greenServes {
			var e event
			if err := links.Decode(&e); err != nil {
				t.Fatalf("%s: no event of its network: %v", what, err)
			}
			hasLink[e.Actor.Attributes["container"]] = e.Action == "connect"
		}
		var e event
		want := map[bool]string{true: "health_status: healthy", false: "health_status: starting"}[greenServes]
		if err := changes.Decode(&e); err != nil || string(e.Action) != want {
			t.Fatalf("%s: event %q, %v; want %q", what, e.Action, err, want)
		}
	}
	blue.Status.Ready = false
	step("blue is not ready", blue, true)
	blue.Status.Ready = true
	step("blue is ready", blue, false)
	node.Status.State = v1.NodeDown
	step("the node of blue is down", node, true)
	node.Status.State = v1.NodeReady
	step("it is back", node, false)
	web.Status.Rollout.Serving = "green"
	step("the switch", web, true)
	if got := f.names(filters(`{"health": ["starting"]}`)); got != "shop-web-1" {
		t.Errorf("after the switch, %q wait", got)
	}
	web.Status.Rollout.Serving = "blue"
	step("an undo", web, false)
	blue.Metadata.Deleted = began
	step("blue is told to stop", blue, true)
}
