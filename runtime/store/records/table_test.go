package records

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var nameInSource = regexp.MustCompile(`"((?:[a-z]+\.)*warren\.io/[a-z][a-z0-9-]*)"`)

// otherNames look like records, but are in the metadata of no object.
// Most are annotations in the files of Kubernetes, which become fields.
var otherNames = strings.Fields(`warren.io/v1 custom.warren.io/v1 warren.io/warren warren.io/rules warren.io/as-network
	warren.io/cpu-shares warren.io/cpuset warren.io/env-templates warren.io/eviction warren.io/ipc-of warren.io/issuer
	warren.io/lan-address warren.io/lan-gateway warren.io/lan-mac warren.io/lan-parent warren.io/pid-of warren.io/update-lock`)

// TestEveryRecordHasAClass fails for a new annotation or label, until somebody has decided which writes keep it.
func TestEveryRecordHasAClass(t *testing.T) {
	root, used := os.DirFS("../../.."), map[string]string{}
	visit := func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		// The host writes no objects; its labels are those of containers and images.
		case path == "runtime/host", entry.Name() == "testdata":
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"), path == "runtime/store/records/table.go":
			return nil
		}
		source, err := fs.ReadFile(root, path)
		for line := range strings.Lines(string(source)) {
			if strings.Contains(line, "warren.io/") {
				for _, match := range nameInSource.FindAllStringSubmatch(line, -1) {
					used[match[1]] = path
				}
			}
		}
		return err
	}
	for _, dir := range []string{"apis", "cmd", "controllers", "runtime"} {
		if err := fs.WalkDir(root, dir, visit); err != nil {
			t.Fatal(err)
		}
	}
	for name, path := range used {
		_, isAnnotation := annotations[name]
		_, isLabel := labels[name]
		if !isAnnotation && !isLabel && !slices.Contains(otherNames, name) {
			t.Errorf("%s has %s: give it a class in runtime/store/records/table.go", path, name)
		}
	}
	for _, table := range []map[string]class{annotations, labels} {
		for name := range table {
			if used[name] == "" {
				t.Errorf("the table has %s, which nothing uses", name)
			}
		}
	}
}
