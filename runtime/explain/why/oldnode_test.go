package why

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
)

func TestOldNodeIsToldTheWayOn(t *testing.T) {
	for version, want := range map[string]bool{"0.2.3": true, meta.LastRelease: false} {
		in := site(t, `Node/w1 "status": {"state": "Down", "version": "`+version+`"}`)
		a, _ := Explain(in, meta.Key{Kind: "Node", Name: "w1"})
		if got := strings.Join(a.Lines(), "\n"); strings.Contains(got, "upgrade it release by release") != want {
			t.Errorf("%s:\n%s", version, got)
		}
	}
}
