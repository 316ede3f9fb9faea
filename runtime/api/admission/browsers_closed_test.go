package admission

import (
	"errors"
	"math"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
	"warren.io/warren/runtime/store"
)

func sites(name, host string) store.Op {
	return ingress(name, v1.IngressRule{Host: host, UI: &v1.IngressUI{Relay: "r"}})
}

func closedHosts(t *testing.T, s Browsers) string {
	t.Helper()
	o, err := s.Get(t.Context(), clusterKey)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(routing.ClosedHosts(o.(*v1.Cluster)), " ")
}

func TestHostOfSitesIsClosedWithItsPage(t *testing.T) {
	for name, c := range map[string]struct {
		ops    []store.Op
		closed string
	}{
		"deleted":                {[]store.Op{remove("sites")}, "s"},
		"another host":           {[]store.Op{sites("sites", "b")}, "s"},
		"this cluster instead":   {[]store.Op{page("sites", "s")}, "s"},
		"beside the Cluster":     {[]store.Op{put(meta.New[v1.Cluster](v1.ClusterName)), remove("sites")}, "s"},
		"beside a check":         {[]store.Op{{Verb: store.Check, Key: clusterKey, Guard: store.Any}, remove("sites")}, "s"},
		"renamed":                {[]store.Op{remove("sites"), sites("new", "s")}, ""},
		"the other page deleted": {[]store.Op{remove("ui")}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := published(t)
			commit(t, s, sites("sites", "s"))
			rev, err := s.Commit(t.Context(), c.ops...)
			if _, last, _ := s.List(t.Context()); err != nil || last != rev {
				t.Errorf("it is not one commit: revision %d of %d, %v", rev, last, err)
			}
			if got := closedHosts(t, s); got != c.closed {
				t.Errorf("closed are %q, want %q", got, c.closed)
			}
		})
	}
}

func TestDryRunClosesNoHost(t *testing.T) {
	s := published(t)
	commit(t, s, sites("sites", "s"))
	never := store.Op{Verb: store.Check, Key: clusterKey, Guard: math.MaxInt64}
	if _, err := s.Commit(t.Context(), never, remove("sites")); !errors.Is(err, store.ErrConflict) || closedHosts(t, s) != "" {
		t.Errorf("error = %v, and closed are %q", err, closedHosts(t, s))
	}
}

func TestClosedHostIsOnlyForPages(t *testing.T) {
	s, shop := published(t), ingress("shop", v1.IngressRule{Host: "s"})
	refused := func(ops ...store.Op) {
		t.Helper()
		if _, err := s.Commit(t.Context(), ops...); err == nil || !strings.Contains(err.Error(), "warrenctl annotate cluster") {
			t.Errorf("error = %v, want a refusal with the way on", err)
		}
	}
	commit(t, s, sites("sites", "s"))
	refused(remove("sites"), shop)
	commit(t, s, remove("sites"))
	refused(shop)
	commit(t, s, sites("sites", "s"))
	commit(t, s, remove("sites"))
	commit(t, s, put(meta.New[v1.Cluster](v1.ClusterName))) // an admin frees it
	commit(t, s, shop)
}
