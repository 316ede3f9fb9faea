package guide

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var toolPath = regexp.MustCompile(`\bhack/[\w./-]*\w`)

// inventPaths are tests whose inputs are made-up trees.
var inventPaths = []string{"hack/arch/arch_test.go", "hack/tiers/selection_test.go"}

// TestToolPaths finds mistakes that would otherwise show only when a rarely used script or test runs.
func TestToolPaths(t *testing.T) {
	r := openRepository(t)
	for _, name := range r.files {
		if isFixture(name) || slices.Contains(inventPaths, name) {
			continue
		}
		for _, tool := range toolPath.FindAllString(read(t, "../../"+name), -1) {
			if !r.has(tool) {
				t.Errorf("%s: %s does not exist; hack/README.md lists the tools", name, tool)
			}
		}
	}
}

var scriptRoot = regexp.MustCompile(`\$\(dirname "\$0"\)((?:/\.\.)+)`)

func TestScriptsFindTheRoot(t *testing.T) {
	for _, name := range openRepository(t).files {
		if !strings.HasPrefix(name, "hack/") || path.Ext(name) != "" {
			continue
		}
		for _, m := range scriptRoot.FindAllStringSubmatch(read(t, "../../"+name), -1) {
			if dir := path.Join(path.Dir(name), m[1]); dir != "." {
				t.Errorf("%s: %s is %s, want the top folder", name, m[0], dir)
			}
		}
	}
}

// TestScriptsOfUsersStay checks the scripts that the READMEs and examples tell users to run.
func TestScriptsOfUsersStay(t *testing.T) {
	for _, script := range []string{"hack/deps", "hack/gateway-image", "hack/notes-image"} {
		info, err := os.Stat("../../" + script)
		if err != nil || !info.Mode().IsRegular() {
			t.Errorf("%s has to stay a script: users know this path", script)
		}
	}
}

func TestReadmeListsAllTools(t *testing.T) {
	r := openRepository(t)
	listed := map[string]bool{"README.md": true}
	for _, link := range r.page(t, "hack/README.md").links {
		entry, _, _ := strings.Cut(link, "/")
		listed[entry] = true
	}
	entries := map[string]bool{}
	for _, name := range r.files {
		if below, ok := strings.CutPrefix(name, "hack/"); ok {
			entry, _, _ := strings.Cut(below, "/")
			entries[entry] = true
		}
	}
	for entry := range entries {
		if !listed[entry] {
			t.Errorf("hack/README.md does not list %s", entry)
		}
	}
	const oneScreen = 24
	if len(entries) > oneScreen {
		t.Errorf("hack has %d entries, want at most %d: put the new one into a folder", len(entries), oneScreen)
	}
}
