package server

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOnlyReadsAreAnsweredFromTheOwnCopy(t *testing.T) {
	web := aService("web")
	f := serve(t, func(c *Config) {
		c.Store = store.Admit(&store.Fallback{
			Store: store.NewDeferred("no quorum"), Local: memstore.New(web), Patience: time.Hour,
			Stale: func(why error) store.Stale { return store.Stale{Reason: why} },
		}, v1.Kinds, time.Now)
	})
	s, ctx := f.dial(t), t.Context()
	if _, err := s.Get(ctx, web.Key()); err != nil {
		t.Errorf("Get: %v", err)
	}
	errs := map[string]error{}
	_, errs["Get with a majority"] = s.Get(store.WithMajority(ctx, true), web.Key())
	_, errs["Preview"] = s.Preview(ctx, web)
	_, errs["Commit"] = s.Commit(ctx, store.Op{Verb: store.Delete, Key: aService("late").Key(), Guard: store.Any})
	_, errs["Apply"] = manifest.Apply(ctx, s, []meta.Object{web}, manifest.Options{})
	for call, err := range errs {
		if !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("%s: %v, want ErrUnavailable", call, err)
		}
	}

	overHTTP := http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", f.socket)
	}}
	for _, c := range []struct {
		method, name, body, majority string
		want                         int
	}{
		{http.MethodGet, "web", "", "", http.StatusOK},
		{http.MethodGet, "web", "", "true", http.StatusServiceUnavailable},
		{http.MethodPut, "web", `{"spec": {"image": "hello:1"}}`, "", http.StatusServiceUnavailable},
		{http.MethodDelete, "late", "", "", http.StatusServiceUnavailable},
	} {
		r, err := http.NewRequestWithContext(ctx, c.method, "http://node/v1/services/"+c.name, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set(rpc.MajorityHeader, c.majority)
		answer, err := overHTTP.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close()
		if answer.StatusCode != c.want {
			t.Errorf("%+v: got %s", c, answer.Status)
		}
	}
}
