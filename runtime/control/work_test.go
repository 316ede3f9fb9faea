package control_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// fetcher wants work for the image of each service, and records what happens.
type fetcher struct {
	every time.Duration
	run   func(ctx context.Context, image string) (string, error)

	mu   sync.Mutex
	last control.Progress[string]
	runs []time.Time
}

func (*fetcher) Contract() control.Contract {
	return control.Contract{Name: "fetcher", Kind: "Service", Reads: []control.Input{{Kind: "Service"}}}
}

func (f *fetcher) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	if s, ok := control.Get[v1.Service](tx, name); ok {
		p := control.Work[string]{Key: s.Spec.Image, Every: f.every, Trigger: s.Metadata.Labels["trigger"], Run: func(ctx context.Context) (string, error) {
			f.mu.Lock()
			f.runs = append(f.runs, time.Now())
			f.mu.Unlock()
			return f.run(ctx, s.Spec.Image)
		}}.Want(tx)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.last = p
	}
	return control.Result{}, nil
}

// start runs an engine, and returns a function that sets the image and lets time pass.
func (f *fetcher) start(t *testing.T) (set func(image string, d time.Duration)) {
	s := memstore.New()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		_ = (&control.Engine{Store: s, Kinds: v1.Kinds, Log: logr.Discard(), Controllers: []control.Controller{f}}).Run(ctx)
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	return func(image string, d time.Duration) {
		o := meta.New[v1.Service]("web")
		image, trigger, _ := strings.Cut(image, " ")
		o.Spec.Image, o.Metadata.Labels = image, map[string]string{"trigger": trigger}
		op := store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
		if image == "" {
			op = store.Op{Verb: store.Delete, Key: o.Key(), Guard: store.Any}
		}
		if _, err := s.Commit(ctx, op); err != nil {
			t.Fatal(err)
		}
		<-time.After(d)
		synctest.Wait()
	}
}

func TestWorkRunsOnceForEachKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cancelled []string
		f := &fetcher{run: func(ctx context.Context, image string) (string, error) {
			select {
			case <-time.After(time.Minute):
			case <-ctx.Done():
				cancelled = append(cancelled, image)
			}
			return "digest of " + image, nil
		}}
		set := f.start(t)
		set("a", time.Second)
		if set("b", time.Second); f.last.Runs != 0 {
			t.Errorf("the result of cancelled work was delivered: %+v", f.last)
		}
		set("b", time.Hour)
		if set("b", time.Hour); !f.last.Done() || f.last.Value != "digest of b" || len(f.runs) != 2 {
			t.Errorf("got %+v after %d runs", f.last, len(f.runs))
		}
		set("b 1", time.Second)
		if set("b 2", time.Hour); len(f.runs) != 4 || f.runs[3].Sub(f.runs[2]) != time.Minute {
			t.Errorf("two triggers ran it at %v", f.runs[2:])
		}
		set("c", time.Second)
		if set("", time.Second); !slices.Equal(cancelled, []string{"a", "c"}) {
			t.Errorf("cancelled %q", cancelled)
		}
	})
}

func TestWorkIsRepeated(t *testing.T) {
	failure := errors.New("no route")
	for _, c := range []struct {
		every       time.Duration
		err         error
		least, most int // runs in an hour
	}{
		{0, failure, 18, 26}, {0, control.Permanent(failure), 1, 1}, {0, nil, 1, 1},
		{time.Minute, nil, 60, 61}, {time.Minute, control.Permanent(failure), 60, 61}, {time.Minute, failure, 64, 90},
	} {
		t.Run(fmt.Sprint(c.every, c.err, control.IsPermanent(c.err)), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fetcher{every: c.every, run: func(context.Context, string) (string, error) { return "", c.err }}
				f.start(t)("a", time.Hour)
				if n := len(f.runs); n < c.least || n > c.most || f.last.Runs != n || errors.Is(f.last.Err, failure) != (c.err != nil) {
					t.Errorf("%d runs, and %+v", n, f.last)
				}
			})
		})
	}
}

func TestPanicOfWorkIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fetcher{run: func(context.Context, string) (string, error) { panic("broken") }}
		if f.start(t)("a", time.Millisecond); !errors.Is(f.last.Err, control.ErrContract) {
			t.Errorf("got %+v", f.last)
		}
	})
}

func TestWorkWaitsAsLongAsAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := errors.New("busy")
		f := &fetcher{every: time.Minute, run: func(context.Context, string) (string, error) { return "", control.RetryAfter(busy, time.Hour) }}
		f.start(t)("a", 90*time.Minute)
		if len(f.runs) != 2 || f.runs[1].Sub(f.runs[0]) != time.Hour || !errors.Is(f.last.Err, busy) {
			t.Errorf("got %+v after runs at %v", f.last, f.runs)
		}
	})
}
