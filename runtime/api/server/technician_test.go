package server

import (
	"errors"
	"net/http"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

func TestTechnicianPullsNoImages(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.Hosts = fake.API{Registry: fake.NewRegistry()} })
	tom := c.login(t, v1.RoleTechnician, "tom")
	if code, text := c.pushes(t, "GET", "/v2/_catalog", "tom", password(t, tom.keys.TLS())); code != http.StatusForbidden {
		t.Errorf("status = %d %s, want 403", code, text)
	}
}

func TestTechnicianWithoutProjectSeesNothing(t *testing.T) {
	c := newCluster(t, nil)
	tom := c.login(t, v1.RoleTechnician, "tom")
	o, err := c.store.Get(t.Context(), meta.Key{Kind: "User", Name: "tom"})
	if err != nil {
		t.Fatal(err)
	}
	u := o.Clone().(*v1.User)
	u.Spec.Project = ""
	commit(t, c.store, put(u))
	if _, _, err := tom.List(t.Context()); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("after the project was dropped: error = %v, want ErrForbidden", err)
	}
}

func TestTokenWithoutProjectKeepsTheLimit(t *testing.T) {
	c := newCluster(t, nil)
	u := meta.New[v1.User]("tom")
	u.Spec = v1.UserSpec{Role: v1.RoleTechnician, Project: "till"}
	commit(t, c.store, put(u))
	c.login(t, v1.RoleTechnician, "tom")
	o, err := c.store.Get(t.Context(), u.Key())
	if err != nil {
		t.Fatal(err)
	}
	if got := o.(*v1.User).Spec.Project; got != "till" {
		t.Errorf("project = %q, want till", got)
	}
}
