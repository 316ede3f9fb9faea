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
var block = regexp.MustCompile("(?s)```(go|proto|txtar|diff|yaml)\n(.*?)```")

// TestGuide applies the examples to a copy of the source, and runs all unit tests there.
func TestGuide(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and tests the module again")
	}
	if !strings.Contains(os.Getenv("GOFLAGS"), "-trimpath") {
		t.Skip("would build all dependencies again; run . hack/env first")
	}
	guide, err := os.ReadFile("extending.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := copySource(t)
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
	run(t, dir, "gofmt", "-w", "apis", "cmd", "controllers", "e2e", "runtime")
	run(t, dir, "go", "generate", "./apis/...")
	run(t, dir, "go", "test", "-short", "-vet=off", "./runtime/policy/kinds", "./runtime/manifest", "./cmd/warrenctl", "-update")
	run(t, dir, "go", "test", "-short", "-vet=off", "-timeout=30m", "./...")
	run(t, dir, "go", "vet", "-tags", "e2e,grpcnotrace,no_rdt,urfave_cli_no_docs", "./e2e/node")
}

// copySource returns a clone, since some tests read the history, with the files as they are now and the built assets.
func copySource(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	run(t, "../..", "git", "clone", "--quiet", "--shared", "--no-checkout", ".", dir)
	run(t, "../..", "bash", "-o", "pipefail", "-c",
		`(git ls-files -co --exclude-standard; ls runtime/host/containers/assets/*) | sort -u | tar -cT - | tar -xC "$0"`, dir)
	run(t, dir, "git", "add", "--all")
	return dir
}

// TestExamplesEditFewFiles counts the existing files in the examples that TestGuide proves complete.
func TestExamplesEditFewFiles(t *testing.T) {
	const anyFile, productFile = `.*`, `(apis|cmd|controllers|runtime)/.*\.go`
	for _, c := range []struct {
		heading, counted string
		most             int
	}{
		{"Add a field to Service", anyFile, 5},
		{"Add a call to a node", anyFile, 3},
		{"Add an add-on with a kind, a controller and a verb", productFile, 5},
	} {
		_, section, _ := strings.Cut(read(t, "extending.md"), "\n## "+c.heading+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		edited := regexp.MustCompile(`(?m)^--- `+c.counted+`$`).FindAllString(section, -1)
		if c.counted == productFile {
			edited = slices.DeleteFunc(edited, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
		}
		if len(edited) == 0 || len(edited) > c.most {
			t.Errorf("%q edits %d files, want 1 to %d: %q", c.heading, len(edited), c.most, edited)
		}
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

func run(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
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
