package admission

import (
	"errors"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestNewFieldsWaitForConfirmation(t *testing.T) {
	unconfirmed := func(name string, role v1.Role) *v1.Node {
		n := aNode(name, meta.Release, role)
		n.Status.FallbackVersion = meta.LastRelease + "+a"
		return n
	}
	const confirm = "confirm the upgrade first: warrenctl cluster upgrade --confirm"
	metrics := meta.New[v1.Token]("prometheus")
	metrics.Spec.Role = v1.RoleMetrics
	for name, c := range map[string]struct {
		nodes []meta.Object
		want  string
	}{
		"this manager":    {[]meta.Object{unconfirmed("m1", v1.RoleManager)}, confirm},
		"another manager": {[]meta.Object{unconfirmed("m2", v1.RoleManager)}, confirm},
		"halfway": {
			[]meta.Object{unconfirmed("m1", v1.RoleManager), aNode("m2", meta.LastRelease, v1.RoleManager)},
			"m2 runs release " + meta.LastRelease,
		},
		"this manager has yet to report after a leap": {[]meta.Object{aNode("m1", "0.2.3", v1.RoleManager)}, ""},
		"only a worker": {[]meta.Object{aNode("m1", meta.Release, v1.RoleManager), unconfirmed("w", v1.RoleWorker)}, ""},
	} {
		s := memstore.New(c.nodes...)
		for _, o := range []meta.Object{withNewField("nas"), metrics} {
			err := CheckReleases(t.Context(), s, "m1", o)
			if errors.Is(err, store.ErrForbidden) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %s: error = %v, want %q", name, o.Key(), err, c.want)
			}
		}
		if err := CheckReleases(t.Context(), s, "m1", meta.New[v1.Job]("known")); err != nil {
			t.Errorf("%s: a kind of the last release: %v", name, err)
		}
	}
}
