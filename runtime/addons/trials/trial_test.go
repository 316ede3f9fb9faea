package trials

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr/testr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/trials"
	"warren.io/warren/controllers/events"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

const service = `apiVersion: warren.io/v1
kind: Service
metadata: {name: NAME}
spec: {image: 'IMAGE'}
---
`

func objects(t *testing.T, images map[string]string) []meta.Object {
	t.Helper()
	text := ""
	for _, name := range meta.SortedKeys(images) {
		text += strings.NewReplacer("NAME", name, "IMAGE", images[name]).Replace(service)
	}
	docs, err := manifest.Read(strings.NewReader(text), "-")
	if err != nil {
		t.Fatal(err)
	}
	return manifest.Objects(docs)
}

func images(t *testing.T, s store.Store) string {
	t.Helper()
	all, _, err := s.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, o := range all {
		if x, ok := o.(*v1.Service); ok {
			out = append(out, x.Metadata.Name+"="+x.Spec.Image)
		}
	}
	return strings.Join(out, " ")
}

// change applies, on trial, a set of services that had others before: one is changed, one is new, one is gone.
func change(t *testing.T, people store.Store, within time.Duration) *v1.Trial {
	t.Helper()
	o := manifest.Options{Set: "shop", Prune: true}
	if _, err := manifest.Apply(t.Context(), people, objects(t, map[string]string{"a": "a:1", "b": "b:1", "c": "c:1"}), o); err != nil {
		t.Fatal(err)
	}
	o.Confirm = within
	plan, err := manifest.Apply(t.Context(), people, objects(t, map[string]string{"a": "a:2", "b": "b:1", "d": "d:1"}), o)
	if err != nil || plan.Trial == nil || len(plan.Trial.Spec.Before) != 3 {
		t.Fatalf("%+v, %v", plan.Trial, err)
	}
	if got := images(t, people); got != "a=a:2 b=b:1 d=d:1" {
		t.Fatalf("there are %s", got)
	}
	return plan.Trial
}

func TestTakeBack(t *testing.T) {
	people := store.Admit(memstore.New(), v1.Kinds, time.Now)
	x := change(t, people, time.Hour)
	if _, err := manifest.Apply(t.Context(), people, objects(t, map[string]string{"a": "a:3"}), manifest.Options{Confirm: time.Hour}); !errors.Is(err, manifest.ErrUnconfirmed) {
		t.Errorf("another trial of the same service: %v", err)
	}
	text, err := RollBack(t.Context(), people, x)
	if err != nil || images(t, people) != "a=a:1 b=b:1 c=c:1" {
		t.Fatalf("%s, %v; there are %s", text, err, images(t, people))
	}
	if _, err := RollBack(t.Context(), people, x); !errors.Is(err, errDecided) {
		t.Errorf("it is taken back twice: %v", err)
	}
}

// What somebody has changed since is his, field by field.
func TestTakeBackChangedSince(t *testing.T) {
	people := store.Admit(memstore.New(), v1.Kinds, time.Now)
	x := change(t, people, time.Hour)
	for name, change := range map[string]func(*v1.Service){
		"a": func(s *v1.Service) {
			three := 3
			s.Spec.Replicas = &three
			s.Metadata.Annotate(v1.AnnotationPaused, "true")
		},
		"d": func(s *v1.Service) { s.Spec.Image = "d:2" },
	} {
		o, err := people.Get(t.Context(), meta.Key{Kind: "Service", Name: name})
		if err != nil {
			t.Fatal(err)
		}
		s := o.Clone().(*v1.Service)
		change(s)
		if _, err := people.Commit(t.Context(), store.UpdateOp(s)); err != nil {
			t.Fatal(err)
		}
	}
	text, err := RollBack(t.Context(), people, x)
	if err != nil || images(t, people) != "a=a:1 b=b:1 c=c:1 d=d:2" || !strings.Contains(text, "left alone: later changes of service/a, service/d, which was changed since") {
		t.Errorf("%s, %v; there are %s", text, err, images(t, people))
	}
	o, err := people.Get(t.Context(), meta.Key{Kind: "Service", Name: "a"})
	if s, ok := o.(*v1.Service); err != nil || !ok || *s.Spec.Replicas != 3 || s.Metadata.Annotations[v1.AnnotationPaused] != "true" {
		t.Errorf("%+v, %v", o, err)
	}
}

// Where somebody has changed the very field, nothing is as it was, and that is told.
func TestTakeBackNothing(t *testing.T) {
	people := store.Admit(memstore.New(), v1.Kinds, time.Now)
	apply := func(image string, within time.Duration) *v1.Trial {
		plan, err := manifest.Apply(t.Context(), people, objects(t, map[string]string{"a": image}), manifest.Options{Confirm: within})
		if err != nil {
			t.Fatal(err)
		}
		return plan.Trial
	}
	apply("a:1", 0)
	for _, c := range []struct{ was, is, now, want any }{
		{nil, map[string]any{"set": "git.site"}, map[string]any{"set": "git.site", "mine": "1"}, map[string]any{"mine": "1"}},
		{nil, map[string]any{"set": "git.site"}, map[string]any{"set": "git.site"}, nil},
		{"a", "b", "c", "c"},
	} {
		if got := merge(c.was, c.is, c.now); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%v, then %v, now %v: taken back to %v", c.was, c.is, c.now, got)
		}
	}
	x := apply("a:2", time.Hour)
	apply("a:3", 0)
	text, err := RollBack(t.Context(), people, x)
	if err != nil || images(t, people) != "a=a:3" || text != "0 objects were restored; left alone: service/a, which was changed since" {
		t.Errorf("%s, %v; there are %s", text, err, images(t, people))
	}
}

func TestNoTrial(t *testing.T) {
	people := store.Admit(memstore.New(), v1.Kinds, time.Now)
	docs, err := manifest.Read(strings.NewReader("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: x}\nspec: {url: 'https://git.example.org/x'}\n"), "-")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := manifest.Apply(t.Context(), people, manifest.Objects(docs), manifest.Options{Confirm: time.Hour}); !errors.Is(err, manifest.ErrNotTriable) {
		t.Error(err)
	}
}

func TestKeeper(t *testing.T) {
	for name, c := range map[string]struct {
		decision v1.TrialDecision
		late     bool
		phase    v1.TrialPhase
		images   string
	}{
		"nobody":    {"", true, v1.TrialTakenBack, "a=a:1 b=b:1 c=c:1"},
		"confirmed": {v1.TrialKeep, false, v1.TrialConfirmed, "a=a:2 b=b:1 d=d:1"},
		"undone":    {v1.TrialUndo, false, v1.TrialTakenBack, "a=a:1 b=b:1 c=c:1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := memstore.New()
			long := time.Hour
			began := time.Now()
			if c.late { // the machine was off meanwhile
				began = began.Add(-2 * long)
			}
			people := store.Admit(s, v1.Kinds, func() time.Time { return began })
			x := change(t, people, long)
			if c.decision != "" {
				o, err := people.Get(t.Context(), x.Key())
				if err != nil {
					t.Fatal(err)
				}
				said := o.Clone().(*v1.Trial)
				said.Spec.Decision = c.decision
				if _, err := people.Commit(t.Context(), store.UpdateOp(said)); err != nil {
					t.Fatal(err)
				}
			}
			told := make(chan control.Event, 10)
			e := &control.Engine{Store: s, Kinds: v1.Kinds, Log: testr.New(t), Controllers: []control.Controller{trials.Controller{Ends: map[string]time.Time{},
				RollBack: func(ctx context.Context, x *v1.Trial) (string, error) { return RollBack(ctx, people, x) }}},
				Record: func(find func(meta.Key) (meta.Object, bool), source string, n control.Event, now time.Time) meta.Object {
					told <- n
					return events.Record(find, source, n, now)
				}}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ended := make(chan struct{})
			e.OnReconcile = func(o control.Outcome) {
				if o.Ops > 0 {
					stop()
				}
			}
			go func() { _ = e.Run(ctx); close(ended) }()
			<-ended
			note := <-told
			o, err := s.Get(t.Context(), x.Key())
			if err != nil || o.(*v1.Trial).Status.Phase != c.phase || images(t, s) != c.images || note.Reason != string(c.phase) {
				t.Errorf("%+v, %v; there are %s; told %+v", o, err, images(t, s), note)
			}
		})
	}
}

// A trial neither deletes a volume nor does its rollback: tasks may have written to it meanwhile.
func TestVolumesOutliveTrials(t *testing.T) {
	people := store.Admit(memstore.New(), v1.Kinds, time.Now)
	volume := meta.New[v1.Volume]("db")
	volume.Spec.Retain = v1.RetainDelete
	o := manifest.Options{Set: "shop", Prune: true, Confirm: time.Hour}
	plan, err := manifest.Apply(t.Context(), people, append(objects(t, map[string]string{"a": "a:1"}), volume), o)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := RollBack(t.Context(), people, plan.Trial); err != nil || images(t, people) != "" {
		t.Fatalf("%v; there are %s", err, images(t, people))
	}
	o.Guard = manifest.GuardNone
	if _, err := manifest.Apply(t.Context(), people, objects(t, map[string]string{"b": "b:1"}), o); !errors.Is(err, manifest.ErrNotTriable) {
		t.Errorf("a trial that prunes the volume: %v", err)
	}
	if _, err := people.Get(t.Context(), volume.Key()); err != nil {
		t.Error(err)
	}
}

// An apply during a trial has the tried values, too. They go, and its own stay, also within one list.
func TestApplyDuringTrial(t *testing.T) {
	people := store.Admit(memstore.New(), v1.Kinds, time.Now)
	apply := func(spec string, o manifest.Options) manifest.Plan {
		t.Helper()
		docs, err := manifest.Read(strings.NewReader("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: 'a:1', "+spec+"}\n"), "-")
		if err != nil {
			t.Fatal(err)
		}
		plan, err := manifest.Apply(t.Context(), people, manifest.Objects(docs), o)
		if err != nil {
			t.Fatal(err)
		}
		return plan
	}
	apply("env: [A=1, GONE=1, B=1], args: [-a], ports: [{port: 80}]", manifest.Options{})
	tried := apply("env: [A=tried, B=1, NEW=1], args: [-a, -tried], ports: [{port: 81}]", manifest.Options{Confirm: time.Hour})
	apply("env: [A=tried, B=2, NEW=1], args: [-a, -tried, -b], ports: [{port: 81}, {port: 90}]", manifest.Options{})
	if did, err := RollBack(t.Context(), people, tried.Trial); err != nil || !strings.Contains(did, "later changes of service/web") {
		t.Errorf("%q, %v", did, err)
	}
	if plan := apply("env: [A=1, GONE=1, B=2], args: [-a, -b], ports: [{port: 80}, {port: 90}]", manifest.Options{}); plan.Changes() > 0 {
		t.Errorf("it differs in %+v", plan.Steps[0].Fields)
	}
}
