package access

import (
	"os"
	"strings"
	"testing"
)

// The reference of the API names the least role of each method. runtime/api/server checks that it lists no others.
func TestReferenceHasTheRolesOfMethods(t *testing.T) {
	page, err := os.ReadFile("../../../cmd/warrenctl/help/api.md")
	if err != nil {
		t.Fatal(err)
	}
	for method, g := range calls {
		name, own := strings.CutPrefix(method, "/warren.v1.")
		role := string(g.role)
		switch {
		case g.also&anyone != 0:
			role = "none"
		case g.also&user != 0:
			role = "any user"
		case role == "":
			role = "nodes"
		}
		if row := "| `" + strings.Replace(name, "/", ".", 1) + "` | " + role + " |"; own && !strings.Contains(string(page), row) {
			t.Errorf("api.md lacks the row %s", row)
		}
	}
}
