package loader_test

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/runtime/manifest/loader"
)

// Random patterns leave out what git leaves out.
func TestIgnoresAsGit(t *testing.T) {
	pairs := []string{}
	for _, dir := range []string{"", "a/", "b/", "a/a/", "a/b/", "b/a/b/"} {
		pairs = append(pairs, dir+"a.yaml", "x: 1", dir+"b.json", "{}")
	}
	top := t.TempDir()
	git := func(args ...string) []string {
		out, err := exec.CommandContext(t.Context(), "git", append([]string{"-C", top}, args...)...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(out))
	}
	if err := os.CopyFS(top, tree(pairs...)); err != nil {
		t.Fatal(err)
	}
	git("init", "-q")
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // the cases have to be the same each time
	pick := func(among ...string) string { return among[random.IntN(len(among))] }
	for range 150 {
		all := slices.Clone(pairs)
		for _, file := range []string{loader.IgnoreFile, "a/" + loader.IgnoreFile} {
			text := "# a\n"
			for range random.IntN(4) {
				text += pick("", "", "!") + pick("", "", "/") + pick("", "", "a/", "*/", "**/", "b/**/") +
					pick("a", "b", "*", "**", "*.yaml", "[!a].json", "?.*") + pick("", "", "/", " ") + "\n"
			}
			all = append(all, file, text)
			if err := os.WriteFile(filepath.Join(top, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		want := slices.DeleteFunc(git("ls-files", "--others", "--exclude-per-directory="+loader.IgnoreFile),
			func(name string) bool { return strings.HasSuffix(name, loader.IgnoreFile) })
		r, _ := loader.Read(t.Context(), loader.Options{FS: tree(all...), Recursive: true}, ".") // it holds no objects
		if slices.Sort(r.Skipped); !slices.Equal(r.Skipped, want) {
			t.Fatalf("with %q there are\n%v, and for git\n%v", all[len(pairs):], r.Skipped, want)
		}
	}
}
