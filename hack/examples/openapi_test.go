package examples

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"testing"
)

// The example in help openapi needs a generated client. TestGeneratedClientDeploysService in e2e/cluster makes one, and
// compiles the complete program with it.
func TestOpenAPIExampleUsesOnlyNamesOfItsProgram(t *testing.T) {
	page, err := os.ReadFile("../../cmd/warrenctl/help/openapi.md")
	check(t, err)
	program, err := os.ReadFile("../../e2e/cluster/testdata/openapi/main.go")
	check(t, err)
	_, example, found := bytes.Cut(page, []byte("```go\n"))
	if !found {
		t.Fatal("the page has no example in Go")
	}
	example, _, _ = bytes.Cut(example, []byte("```"))
	exported := regexp.MustCompile(`\b[A-Z]\w*`)
	compiled := exported.FindAllString(string(program), -1)
	for _, name := range exported.FindAllString(string(example), -1) {
		if !slices.Contains(compiled, name) {
			t.Errorf("the example uses %s, and the program does not", name)
		}
	}
}
