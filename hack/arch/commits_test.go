package arch

import (
	"os"
	"slices"
	"testing"

	"warren.io/warren/runtime/addons"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/node"
)

// TestCommittersHaveContracts checks that the table names the same writers as warrenctl graph.
func TestCommittersHaveContracts(t *testing.T) {
	contracts := node.New(t.Context(), node.Config{Addons: addons.All()}).Contracts()
	for name := range committers.declared {
		if !slices.ContainsFunc(contracts, func(c control.Contract) bool { return c.Name == name && len(c.Commits) > 0 }) {
			t.Errorf("controllers/registry has no contract %s with Commits", name)
		}
	}
	for _, c := range contracts {
		if len(c.Commits) > 0 && len(committers.declared[c.Name]) == 0 {
			t.Errorf("contract %s has Commits, and no files in commits.go", c.Name)
		}
	}
}

// TestCommittersCommit checks that no permission outlives its use.
func TestCommittersCommit(t *testing.T) {
	tree, err := Load(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range allCommitters() {
		if !slices.ContainsFunc(tree.Files, func(f *File) bool { return below(f.Path, path) && len(shipped(commitsIn)(f)) > 0 }) {
			t.Errorf("%s commits nothing: remove it from commits.go", path)
		}
	}
}
