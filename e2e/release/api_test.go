//go:build e2e

package release

import (
	"encoding/json"
	"go/importer"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// public are the packages that programs of others import, since 0.2.
var public = []string{
	"./apis/...", "./runtime/client", "./runtime/store", "./runtime/control", "./runtime/manifest", "./runtime/compose", "./runtime/kubernetes",
	"./runtime/bundle", "./runtime/backup", "./runtime/volumebackup", "./runtime/pki", "./runtime/encryption",
}

// Go programs that were written for the last release still compile. The test needs no root, only the release's commit.
func TestGoAPI(t *testing.T) {
	for _, problem := range incompatible(load(t, releasedSource(t), public...), load(t, "../..", public...)) {
		t.Errorf("%s; Go programs written for release %s need it as it was", problem, Last)
	}
}

// TestGoAPINotices compares a package of the release with itself, once with and once without a function.
func TestGoAPINotices(t *testing.T) {
	source, dir := releasedSource(t), t.TempDir()
	file, overlay := filepath.Join(dir, "extra.go"), filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(source, "runtime/backup/extra.go"): file}})
	must(t, err)
	must(t, os.WriteFile(overlay, text, 0o600))
	must(t, os.WriteFile(file, []byte("package backup\n\nfunc Extra() {}\n"), 0o600))
	with, without := load(t, source, "-overlay="+overlay, "./runtime/backup"), load(t, source, "./runtime/backup")
	if got, want := incompatible(with, without), []string{"./runtime/backup.Extra: removed"}; !slices.Equal(got, want) {
		t.Errorf("a removed function: %q, want %q", got, want)
	}
	if got := incompatible(without, with); len(got) > 0 {
		t.Errorf("a new function: %q", got)
	}
}

// incompatible lists the changes that break programs.
func incompatible(old, now *apidiff.Module) (out []string) {
	for _, c := range apidiff.ModuleChanges(old, now).Changes {
		if !c.Compatible && !strings.HasPrefix(c.Message, "./apis/meta.Release: value changed") { // as it does with each release
			out = append(out, c.Message)
		}
	}
	slices.Sort(out)
	return out
}

func releasedSource(t *testing.T) string { return output(t, ".", "../../hack/released-source", Last) }

// load reads the types of packages from the compiler's export data. go list finds that in the build cache, or compiles what is missing.
func load(t *testing.T, dir string, args ...string) *apidiff.Module {
	t.Helper()
	files := map[string]string{}
	for l := range strings.Lines(output(t, dir, "go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, args...)...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(l), " ")
		files[path] = file
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	m := &apidiff.Module{Path: "warren.io/warren"}
	for path := range files {
		p, err := from.Import(path)
		must(t, err)
		m.Packages = append(m.Packages, p)
	}
	return m
}

func output(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	c := exec.Command(program, args...)
	c.Dir, c.Stderr = dir, os.Stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s: %v", c, err)
	}
	return strings.TrimSpace(string(out))
}
