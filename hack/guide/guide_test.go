// Package guide tests the documentation: the examples of extending.md build, and all links, paths and references lead somewhere.
package guide

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// block is an example in the guide: a new file, whose path is in its first line, or changes of files.
var block = regexp.MustCompile("(?s)```(go|txtar|diff|yaml)\n(.*?)```")

// TestGuide applies the examples to a copy of the source, and runs the tests that they concern.
func TestGuide(t *testing.T) {
	if testing.Short() {
		t.Skip("builds half of the module again")
	}
	if !strings.Contains(os.Getenv("GOFLAGS"), "-trimpath") {
		t.Skip("would build all dependencies again; run . hack/env first")
	}
	guide, err := os.ReadFile("extending.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, name := range []string{"apis", "controllers", "runtime", "manifests", "e2e", "cmd", "hack/examples", "hack/gen", "hack/machine"} {
		if err := os.CopyFS(filepath.Join(dir, name), os.DirFS("../../"+name)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		write(t, filepath.Join(dir, name), read(t, "../../"+name))
	}
	blocks := block.FindAllStringSubmatch(string(guide), -1)
	if len(blocks) == 0 {
		t.Fatal("the guide has no examples")
	}
	for _, b := range blocks {
		if b[1] == "diff" {
			patch(t, dir, b[2])
			continue
		}
		first, rest, _ := strings.Cut(b[2], "\n")
		write(t, filepath.Join(dir, strings.TrimLeft(first, "/# ")), strings.TrimLeft(rest, "\n"))
	}
	// The examples change apis/v1, so nearly all of our packages are compiled anew, to run for a moment.
	const unoptimized = "-gcflags=warren.io/warren/...=-N -l -dwarf=false"
	run(t, dir, "generate", "./apis/v1")
	run(t, dir, "test", "-trimpath", unoptimized, "-vet=off", "./runtime/policy/kinds", "-update")
	const aboutAllKinds = "^Test(Cases|Every.*Kind.*|HelpHasTheRolesOfKinds|FieldsNameTheirRelease|ReadmeListsEveryExample|ExamplesAreAdmitted)$"
	run(t, dir, "test", "-trimpath", unoptimized, "-vet=off", "-run", aboutAllKinds, "./controllers/teams", "./apis/v1", "./runtime/api/access",
		"./runtime/policy/health", "./runtime/explain/why", "./cmd/warrenctl/internal/get", "./hack/examples")
	run(t, dir, "vet", "-trimpath", unoptimized, "-tags", "e2e,grpcnotrace,no_rdt,urfave_cli_no_docs", "./controllers/registry", "./runtime/host/containers", "./e2e/node")
}

// TestKindEditsFewFiles counts the existing files of the product in the example that TestGuide proves complete.
func TestKindEditsFewFiles(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "extending.md"), "\n## Add a kind with a controller\n")
	section, _, _ = strings.Cut(section, "\n## ")
	edited := regexp.MustCompile(`(?m)^--- (apis|cmd|controllers|runtime)/.*\.go$`).FindAllString(section, -1)
	if len(edited) == 0 || len(edited) > 6 {
		t.Errorf("a new kind edits %d files of the product, want 1 to 6: %q", len(edited), edited)
	}
}

var sourcePath = regexp.MustCompile("`((?:apis|cmd|controllers|e2e|hack|manifests|runtime)/[\\w./-]*[\\w-])")

// TestPaths finds paths that lead nowhere.
func TestPaths(t *testing.T) {
	pages, err := filepath.Glob("../design/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal("no pages: ", err)
	}
	guides, _ := filepath.Glob("*.md") // the pattern is valid
	for _, page := range slices.Concat(pages, guides, []string{"../README.md", "../../README.md", "../../.github/CONTRIBUTING.md"}) {
		text := block.ReplaceAllString(read(t, page), "")
		for _, m := range sourcePath.FindAllStringSubmatch(text, -1) {
			if _, err := os.Stat("../../" + m[1]); err != nil {
				t.Errorf("%s: %s does not exist", page, m[1])
			}
		}
	}
}

// patch replaces the lines that begin with "-" by the following ones that begin with "+". Each may be the beginning of a line.
func patch(t *testing.T, dir, diff string) {
	t.Helper()
	var file, text, old, added string
	replace := func() {
		if old == "" {
			return
		}
		if strings.Count(text, old) != 1 {
			t.Fatalf("%s has this text %d times, not once: %s", file, strings.Count(text, old), old)
		}
		text, old, added = strings.Replace(text, old, added, 1), "", ""
		write(t, file, text)
	}
	for line := range strings.Lines(diff) {
		line = strings.TrimSuffix(line, "\n")
		name, next := strings.CutPrefix(line, "--- ")
		switch {
		case next:
			replace()
			file = filepath.Join(dir, name)
			text = read(t, file)
		case line[0] == '-':
			replace()
			old = line[1:]
		case line[0] == '+' && added == "":
			added = line[1:]
		case line[0] == '+':
			added += "\n" + line[1:]
		}
	}
	replace()
}

func run(t *testing.T, dir string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
