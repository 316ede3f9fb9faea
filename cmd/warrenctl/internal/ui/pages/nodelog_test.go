package pages

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
)

func TestNodeLogIsShownToAdministrators(t *testing.T) {
	n := meta.New[v1.Node]("n1")
	for role, want := range map[v1.Role]int{v1.RoleOperator: 0, v1.RoleAdmin: 1} {
		v := &view{Route: Route{site: &site.Site{}}}
		v.state.User.Role = string(role)
		if got := v.nodeLogSection(n); len(got) != want {
			t.Errorf("%s: %d sections, want %d", role, len(got), want)
		}
	}
}
