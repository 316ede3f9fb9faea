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
	"regexp"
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
		isNewRelease := strings.HasPrefix(c.Message, "./apis/meta.Release: value changed")
		isAnnounced := strings.HasPrefix(c.Message, "./runtime/manifest.FindAbandoned:") // in help upgrade
		isExpected := isNewRelease || isAnnounced || isInternalMove(c.Message)
		if !c.Compatible && !isExpected {
			out = append(out, c.Message)
		}
	}
	slices.Sort(out)
	return out
}

// internalFolders matches the path of an internal package up to its name.
var internalFolders = regexp.MustCompile(`warren\.io/warren/runtime/internal/(\w+/)*`)

// isInternalMove reports whether a type differs only in the folder of an internal package. Programs of others know
// such types by their aliases alone.
func isInternalMove(message string) bool {
	_, change, _ := strings.Cut(internalFolders.ReplaceAllString(message, "internal/"), ": changed from ")
	old, now, found := strings.Cut(change, " to ")
	return found && old == now
}

func TestInternalMove(t *testing.T) {
	const alias = "./runtime/client.Relay: changed from warren.io/warren/runtime/internal/relay.Client to "
	for message, want := range map[string]bool{
		alias + "warren.io/warren/runtime/internal/sites/relay.Client": true,
		alias + "warren.io/warren/runtime/internal/sites/relay.Link":   false,
		alias + "warren.io/warren/runtime/relay.Client":                false,
		"./runtime/client.Relay: removed":                              false,
	} {
		if got := isInternalMove(message); got != want {
			t.Errorf("isInternalMove(%q) = %v, want %v", message, got, want)
		}
	}
}

func releasedSource(t *testing.T) string { return output(t, ".", "../../hack/released/source", Last) }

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
