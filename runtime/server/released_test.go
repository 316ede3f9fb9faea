package server

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/release"
	"warren.io/warren/runtime/host/fake"
)

// Programs that read the JSON of a release still work.
func TestReleasedRoutes(t *testing.T) {
	f := serve(t, func(c *Config) {
		c.Hosts = fake.API{Logs: fakeLogs{}}
		c.Metrics = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		c.Pprof = c.Metrics
		c.GitHook = func(context.Context, string, http.Header, io.Reader) error { return nil }
	})
	commit(t, f.store, put(aService("web")))
	s := release.Surface{"headers": {rpc.NodeHeader, rpc.StaleTrailer}}
	for _, path := range []string{
		"/v1/services", "/v1/services?labelSelector=app", "/v1/services?watch=0", "/v1/services?after=1", "/v1/services/web",
		"/v1/logs/web-1?follow=0&tail=1", "/v1/logs/web-1?since=2026-01-02T15:04:05Z", "/v1/logs/web-1?previous=1",
		"/healthz", "/readyz", "/metrics", "/debug/pprof/", "/v2/",
	} {
		code, body := f.get(t, path)
		var fields map[string]json.RawMessage
		_ = json.Unmarshal([]byte(body), &fields) // most are not JSON
		s["GET "+path] = append([]string{http.StatusText(code)}, meta.SortedKeys(fields)...)
	}
	for _, k := range v1.Kinds {
		code, _ := f.get(t, "/v1/"+k.Plural)
		s["list of "+k.Plural] = []string{http.StatusText(code)}
	}
	r, err := f.browser(t).Post("http://warren/hooks/git/site", "application/json", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	s["POST /hooks/git/site"] = []string{http.StatusText(r.StatusCode)}
	release.Check(t, "routes", s)
}
