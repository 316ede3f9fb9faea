package server

import (
	"errors"
	"slices"
	"testing"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

func TestAuditOverHTTP(t *testing.T) {
	const manifest = "/v2/web/manifests/1"
	entries, images := make(chan string, 10), fake.NewRegistry()
	images.Tags["web:1"] = "sha256:01"
	c := newCluster(t, func(cfg *Config) {
		cfg.Hosts = fake.API{Registry: images}
		cfg.RecordCall = func(c rpc.Change) { entries <- c.Author + " " + c.Verb + " " + c.Key }
	})
	c.pushes(t, "GET", "/v2/", "", "")
	c.pushes(t, "GET", "/healthz", "", "")
	c.pushes(t, "GET", "/v2/", "anna", "wrong")
	c.pushes(t, "DELETE", manifest, "anna", password(t, c.login(t, v1.RoleViewer, "anna").keys.TLS()))
	c.pushes(t, "DELETE", manifest, "otto", password(t, c.login(t, v1.RoleOperator, "otto").keys.TLS()))
	var got []string
	for len(entries) > 0 {
		got = append(got, <-entries)
	}
	want := []string{
		"a stranger from 127.0.0.1 was refused GET /v2/ on ",
		"anna (viewer) from 127.0.0.1 was refused DELETE " + manifest + " on ",
		"otto (operator) deleted Image/web:1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("entries = %q, want %q", got, want)
	}
}

func TestRefusedExecNamesUserAndTask(t *testing.T) {
	entries := make(chan string, 10)
	c := newCluster(t, func(cfg *Config) {
		cfg.RecordCall = func(c rpc.Change) { entries <- c.Author + " " + c.Verb + " " + c.Key }
	})
	_, err := c.login(t, v1.RoleViewer, "anna").Host.Exec(t.Context(), "web-1", host.Command{Args: []string{"sh"}})
	if !errors.Is(err, store.ErrForbidden) || len(entries) != 1 {
		t.Fatalf("%v with %d entries, want one refusal", err, len(entries))
	}
	if got, want := <-entries, "anna (viewer) from 127.0.0.1 was refused Warren.Exec on Task/web-1"; got != want {
		t.Errorf("entry = %q, want %q", got, want)
	}
}
