package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// listener notes what it is told, beside doing it.
type listener struct {
	*fake.Machine
	told   string
	fails  error
	silent string
}

func (l *listener) SetServices(ctx context.Context, all []host.Service) error {
	l.told += fmt.Sprintf("all %d ", len(all))
	return errors.Join(l.fails, l.Machine.SetServices(ctx, all))
}

func (l *listener) UpdateServices(ctx context.Context, some []host.Service, gone []string) error {
	for _, s := range some {
		l.told += s.Name + " "
	}
	for _, name := range gone {
		l.told += "-" + name + " "
	}
	return errors.Join(l.fails, l.Machine.UpdateServices(ctx, some, gone))
}

func (l *listener) Mesh() host.MeshState {
	return host.MeshState{Peers: []host.PeerState{{Name: "n1"}, {Name: "n2", Silent: l.silent == "n2"}, {Name: "n3", Silent: l.silent == "n3"}}}
}

// A host hears of those services only that are led elsewhere than before, and again of those that it failed at.
func TestChanges(t *testing.T) {
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ID = "x"
	objects := []meta.Object{cluster}
	vip := func(name string, turn int64, nodes ...string) *v1.VIP {
		v := meta.New[v1.VIP](name)
		v.Spec.Turn = turn
		for i, n := range nodes {
			v.Spec.Backends = append(v.Spec.Backends, v1.Backend{Task: fmt.Sprintf("%s-%d", name, i), Node: n, Address: "10.0.0.1"})
		}
		return v
	}
	for i := range 5 {
		objects = append(objects, vip(string(rune('a'+i)), int64(i), "n1", []string{"n2", "n3"}[i%2]))
	}
	mem, now, turns := memstore.New(objects...), time.Unix(0, 0), []int64(nil)
	l := &listener{Machine: fake.New(func() time.Time { return now })}
	c := ServiceProxy{State: &ProxyState{}, Node: "n1", Hosts: []host.Services{l}, Mesh: l, Applied: func(turn int64) { turns = append(turns, turn) }}
	e := &control.Engine{Store: mem, Kinds: v1.Kinds, Controllers: []control.Controller{c}, Now: func() time.Time { return now }, Log: logr.Discard()}
	load := func() {
		all, rev, _ := mem.List(t.Context())
		e.Load(all, rev)
	}
	load()
	put := func(o meta.Object) store.Op {
		return store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
	}
	for _, step := range []struct {
		what string
		do   func()
		ops  []store.Op
		want string
	}{
		{what: "at first", want: "all 5"},
		{what: "one changes", ops: []store.Op{put(vip("b", 7, "n2"))}, want: "b"},
		{what: "one is gone, one is new", ops: []store.Op{{Verb: store.Delete, Key: vip("c", 0).Key(), Guard: store.Any}, put(vip("f", 9, "n1"))}, want: "f -c"},
		{what: "it fails", do: func() { l.fails = errors.New("in the test") }, ops: []store.Op{put(vip("a", 11, "n1"))}, want: "a"},
		{what: "it works again", do: func() { l.fails = nil }, ops: []store.Op{put(vip("d", 12, "n1"))}, want: "a d"},
		{what: "a node is silent", do: func() { l.silent = "n2" }, want: "e"},
		{what: "another one is", do: func() { l.silent = "n3" }, want: "e"},
		{what: "nothing is new", want: ""},
		{what: "the store is listed anew", do: load, want: "all 5"},
	} {
		if l.told = ""; step.do != nil {
			step.do()
		}
		if rev, _ := mem.Commit(t.Context(), step.ops...); len(step.ops) > 0 {
			batches, _ := mem.Since(rev - 1)
			e.Apply(batches[0])
		}
		e.Enqueue(ServiceProxyName, "")
		e.TakeRequests()
		for ran := true; ran; {
			ran, _ = e.Step(t.Context())
		}
		if got := strings.TrimSpace(l.told); got != step.want {
			t.Errorf("%s: told %q, want %q", step.what, got, step.want)
		}
	}
	if want := []int64{4, 7, 9, 12, 12, 12, 12, 12}; !slices.Equal(turns, want) {
		t.Errorf("turns that were carried out: %d, want %d", turns, want)
	}
	if got := len(l.Services); got != 5 {
		t.Errorf("%d services are led", got)
	}
}
