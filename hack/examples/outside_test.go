package examples

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/collector"
	"warren.io/warren/controllers/events"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

type camera = meta.Resource[cameraSpec, cameraStatus]

type cameraSpec struct {
	FPS int `json:"fps"`
}

type cameraStatus struct {
	FPS int `json:"fps"`
}

func (*cameraSpec) Kind() string                    { return "Camera" }
func (*cameraSpec) Default()                        {}
func (*cameraSpec) Validate(*meta.Problems, string) {}

var cameraKinds = meta.Kinds{v1.ServiceKind, v1.ConfigKind, meta.Define[cameraSpec, cameraStatus](meta.Kind{Custom: true})}

type controller struct {
	contract  control.Contract
	reconcile func(tx *control.Tx, name string)
}

func (c controller) Contract() control.Contract { return c.contract }

func (c controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	c.reconcile(tx, name)
	return control.Result{}, nil
}

// cameras gives each camera a finalizer, a status and a service. It deletes those whose fps is negative.
var cameras = controller{
	control.Contract{
		Name: "cameras", Runs: control.Outside, Kind: "Camera", Reads: []control.Input{{Kind: "Camera"}, {Kind: "Service"}},
		Writes: []string{"Camera", "Camera.status"}, Owns: []string{"Service"}, Finalizer: []string{"Camera"},
	},
	func(tx *control.Tx, name string) {
		c, ok := control.Get[camera](tx, name)
		switch {
		case !ok:
		case !c.Metadata.Deleted.IsZero():
			tx.Finalize(c, false)
		case c.Spec.FPS < 0:
			tx.Delete(c)
		default:
			tx.Finalize(c, true)
			control.Modify(tx, c, func(c *camera) { c.Status.FPS = c.Spec.FPS })
			if s, ok := control.Get[v1.Service](tx, name); !ok || s.Metadata.Owner != meta.OwnerOf(c) {
				s = meta.New[v1.Service](name)
				s.Metadata.Owner, s.Spec.Image = meta.OwnerOf(c), "recorder:1"
				tx.Create(s)
				tx.Event(c, "Recording", "started")
			}
		}
	},
}

// site is an API server with a garbage collector.
type site struct {
	t          *testing.T
	dir        string
	store      store.Store
	stopServer func()
	audited    atomic.Int32
	logged     sync.Map
}

func newSite(t *testing.T) *site {
	dir, err := os.MkdirTemp("", "examples") // a socket's path has to be short
	check(t, err)
	s, inner := &site{t: t, dir: dir}, memstore.New()
	recorder := why.Recorder{Trace: &control.Trace{}, NewEvent: events.Record, Now: time.Now,
		OnChange: func(why.UserChange) { s.audited.Add(1) }}
	s.store = store.Admit(recorder.Wrap(inner), v1.Kinds, time.Now)
	s.serve()
	t.Cleanup(func() { s.stopServer(); os.RemoveAll(dir) })
	s.run(inner, v1.Kinds, collector.Controller{})
	return s
}

func (s *site) serve() {
	l, err := server.ListenUnix(s.dir)
	check(s.t, err)
	api := server.New(server.Config{Store: s.store, Kinds: v1.Kinds})
	go api.Serve(l)
	s.stopServer = func() { api.Shutdown(context.Background()) }
}

func (s *site) dial(kinds meta.Kinds) *client.Store {
	api, err := client.Dial("unix://"+filepath.Join(s.dir, server.SocketName), client.Options{Kinds: kinds})
	check(s.t, err)
	s.t.Cleanup(func() { api.Close() })
	return api
}

func (s *site) run(on store.Store, kinds meta.Kinds, c control.Controller) (stop func()) {
	log := funcr.New(func(_, line string) { s.t.Log(line); s.logged.Store(line, true) }, funcr.Options{})
	engine := &control.Engine{Store: on, Kinds: kinds, Controllers: []control.Controller{c}, Log: log}
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := engine.Run(ctx); !errors.Is(err, context.Canceled) {
			s.t.Error(err)
		}
	})
	s.t.Cleanup(running.Wait)
	return func() { cancel(); running.Wait() }
}

func (s *site) runCameras() (stop func()) {
	return s.run(s.dial(cameraKinds).Only("Camera", "Service"), cameraKinds, cameras)
}

func (s *site) put(o meta.Object) meta.Key {
	s.t.Helper()
	_, err := s.store.Commit(s.t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	check(s.t, err)
	return o.Key()
}

func (s *site) apply(kind, name, spec string) meta.Key {
	s.t.Helper()
	o := meta.New[v1.CustomResource](meta.CustomKey(kind, name).Name)
	check(s.t, json.Unmarshal([]byte(spec), &o.Spec))
	return s.put(o)
}

// gone is what await takes for an object that does not exist.
const gone = "(gone)"

// await waits until the JSON of an object contains a text.
func (s *site) await(key meta.Key, text string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	_, rev, err := s.store.List(ctx)
	check(s.t, err)
	for commits := s.store.Watch(ctx, rev); ; {
		data := []byte(gone)
		if o, err := s.store.Get(ctx, key); err == nil {
			data, _ = meta.Encode(o)
		}
		if strings.Contains(string(data), text) {
			return
		}
		if b, ok := <-commits; !ok || b.Err != nil {
			s.t.Fatalf("%s: want %s, have %s", key, text, data)
		}
	}
}

func eventKey(about meta.Key, reason string) meta.Key {
	return meta.Key{Kind: "Event", Name: v1.EventName(about, reason)}
}

func TestCustomKind(t *testing.T) {
	s := newSite(t)
	stop := s.runCameras()
	front, service := s.apply("Camera", "front", `{"fps":5,"zoom":2}`), meta.Key{Kind: "Service", Name: "front"}
	s.await(front, `"finalizers":["cameras"]},"spec":{"fps":5,"zoom":2},"status":{"fps":5}`)
	s.await(front, `"generation":1,`)
	s.await(eventKey(front, "Recording"), `"source":"cameras"`)
	s.apply("Camera", "front", `{"fps":6}`)
	s.await(front, `"status":{"fps":6}`)
	if n := s.audited.Load(); n != 1 {
		t.Errorf("the audit log has %d entries; want only the new service", n)
	}

	stop()
	_, err := s.store.Commit(t.Context(), store.Op{Verb: store.Delete, Key: front, Guard: store.Any})
	check(t, err)
	s.await(front, `"deleted":`)
	s.runCameras()
	s.await(front, gone)
	s.await(service, gone)

	back := s.apply("Camera", "back", `{}`)
	s.await(back, `"status":{"fps":0}`)
	s.apply("Camera", "back", `{"fps":-1}`)
	s.await(back, gone)
}

func TestObjectThatDoesNotDecode(t *testing.T) {
	s := newSite(t)
	listed := s.apply("Camera", "listed", `{"fps":"many"}`)
	s.runCameras()
	watched := s.apply("Camera", "watched", `{"fps":1}`)
	s.await(watched, `"status":{"fps":1}`)
	s.apply("Camera", "watched", `{"fps":1.5}`)
	for _, key := range []meta.Key{listed, watched} {
		s.await(eventKey(key, "DecodeFailed"), "fps")
	}
	if all, _, err := s.dial(cameraKinds).Only("Camera").List(t.Context()); err != nil || len(all) != 0 {
		t.Errorf("a list has %v, %v", all, err)
	}
	s.apply("Camera", "listed", `{"fps":2}`)
	s.await(listed, `"status":{"fps":2}`)
}

func TestFilterOfCustomKind(t *testing.T) {
	s := newSite(t)
	front := s.apply("Camera", "front", `{}`)
	s.apply("Camera", "back", `{}`)
	s.apply("Door", "front", `{}`)
	api := s.dial(append(meta.Kinds{v1.CustomResourceKind}, cameraKinds...))
	all, _, err := api.Filter(client.Filter{Kinds: []string{"Camera"}, Name: "front"}).List(t.Context())
	if err != nil || len(all) != 1 || all[0].Key() != front.Unwrap() {
		t.Errorf("got %v, %v", all, err)
	}
	_, err = api.Commit(t.Context(), store.CreateOp(meta.New[camera]("front")))
	if conflict, ok := errors.AsType[*store.ConflictError](err); !ok || conflict.Key != front.Unwrap() {
		t.Errorf("creating it again: %#v", err)
	}
}

// A controller without a kind of its own writes as a user does, also after a restart of the server.
func TestBuiltInKind(t *testing.T) {
	s := newSite(t)
	s.run(s.dial(nil).Only("Config"), v1.Kinds, controller{
		control.Contract{Name: "Upper Case", Runs: control.Outside, Kind: "Config", Reads: []control.Input{{Kind: "Config"}},
			Writes: []string{"Config.spec.data", "Config.metadata.annotations"}},
		func(tx *control.Tx, name string) {
			config, _ := control.Get[v1.Config](tx, name)
			upper := control.Work[string]{Key: name, Run: func(context.Context) (string, error) { return strings.ToUpper(name), nil }}.Want(tx)
			control.Modify(tx, config, func(c *v1.Config) {
				c.Spec.Data = map[string]string{"content": upper.Value}
				c.Metadata.Annotate("example.com/upper", upper.Value)
			})
			tx.Event(config, "Converted", "done")
		},
	})
	s.await(s.put(meta.New[v1.Config]("one")), `"content":"ONE"`)
	s.stopServer()
	two := s.put(meta.New[v1.Config]("two"))
	s.serve()
	s.await(two, `"example.com/upper":"TWO"`)
	for line := range s.logged.Range {
		if strings.Contains(line.(string), "event not recorded") {
			return
		}
	}
	t.Error("an event was dropped silently")
}
