package examples

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

const manifestsDir = "../../manifests/examples/"

// exampleManifests returns the objects of each example file. notes and shops are applications with tests of their own.
func exampleManifests(t *testing.T) map[string][]meta.Object {
	t.Helper()
	all := map[string][]meta.Object{}
	for _, pattern := range []string{"*.yaml", "*.json", "site/*", "existing/*"} {
		files, err := filepath.Glob(manifestsDir + pattern)
		check(t, err)
		for _, file := range files {
			docs, err := manifest.Read(nil, file)
			check(t, err)
			name := strings.TrimPrefix(filepath.ToSlash(file), manifestsDir)
			for _, d := range docs {
				all[name] = append(all[name], d.Object)
			}
		}
	}
	return all
}

func kindsOf(objects []meta.Object) []string {
	var kinds []string
	for _, o := range objects {
		kinds = append(kinds, o.Key().Kind)
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

func TestEveryKindHasAnExample(t *testing.T) {
	var kinds []string
	for _, objects := range exampleManifests(t) {
		kinds = append(kinds, kindsOf(objects)...)
	}
	for _, k := range v1.Kinds {
		// A Trial holds the compressed states of other objects, and only apply --confirm can make one.
		if k.UserWritable() && k != v1.TrialKind && !slices.Contains(kinds, k.Name) {
			t.Errorf("users may write a %s, but manifests/examples has none", k.Name)
		}
	}
}

func TestReadmeListsEveryExample(t *testing.T) {
	readme, err := os.ReadFile(manifestsDir + "README.md")
	check(t, err)
	for name, objects := range exampleManifests(t) {
		if row := "| [" + name + "](" + name + ") | " + strings.Join(kindsOf(objects), ", ") + " |"; !strings.Contains(string(readme), row) {
			t.Errorf("manifests/examples/README.md lacks the row %s", row)
		}
	}
}

// Each file is accepted on its own, by a cluster that has the node and the user that the examples name.
func TestExamplesAreAdmitted(t *testing.T) {
	for name, objects := range exampleManifests(t) {
		cluster, user := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.User]("anna")
		cluster.Spec.ID, user.Spec.Role = "example", v1.RoleViewer
		cluster.SetDefaults()
		var ops []store.Op
		for _, o := range objects {
			ops = append(ops, store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
		}
		admitting := store.Admit(memstore.New(cluster, user, meta.New[v1.Node]("n1")), v1.Kinds, time.Now)
		if _, err := admitting.Commit(t.Context(), ops...); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
