package compose_test

import (
	"context"
	"encoding/base64"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

var update = flag.Bool("update", false, "write what comes out into testdata; read the difference before it is committed")

// Each archive is a directory with Compose files. The comment above it names those that are read, else it is compose.yaml, and variables.
func TestGolden(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(archives) < 10 {
		t.Fatalf("%d archives, %v", len(archives), err)
	}
	for _, name := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txtar"), func(t *testing.T) {
			a, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			manifests, remarks := converted(t, filepath.Base(strings.TrimSuffix(name, ".txtar")), a)
			for file, got := range map[string]string{"manifests.yaml": manifests, "remarks.txt": remarks} {
				i := slices.IndexFunc(a.Files, func(f txtar.File) bool { return f.Name == file })
				switch {
				case *update && i < 0:
					a.Files = append(a.Files, txtar.File{Name: file, Data: []byte(got)})
				case *update:
					a.Files[i].Data = []byte(got)
				case i < 0 || withoutCompression(string(a.Files[i].Data)) != withoutCompression(got):
					t.Errorf("%s is now:\n%s", file, got)
				}
			}
			if *update {
				slices.SortStableFunc(a.Files, func(a, b txtar.File) int { return order(a.Name) - order(b.Name) })
				if err := os.WriteFile(name, txtar.Format(a), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// withoutCompression replaces the archives in manifests, whose bytes depend on the version of Go.
func withoutCompression(manifests string) string {
	return regexp.MustCompile(`H4sI\S+`).ReplaceAllStringFunc(manifests, func(text string) string {
		archive, _ := base64.StdEncoding.DecodeString(text)
		return v1.UploadIdentity(archive)
	})
}

func order(name string) int { return slices.Index([]string{"manifests.yaml", "remarks.txt"}, name) }

// converted reads the files of an archive in a directory of its name, which is the project's.
func converted(t *testing.T, name string, a *txtar.Archive) (manifests, remarks string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), name)
	o := compose.Options{}
	var files []manifest.Text
	for word := range strings.FieldsSeq(string(a.Comment)) {
		switch {
		case strings.HasSuffix(word, ".yaml"):
			files = append(files, manifest.Text{Name: word})
		case strings.Contains(word, "="):
			o.Env = append(o.Env, word)
		}
	}
	if len(files) == 0 {
		files = []manifest.Text{{Name: "compose.yaml"}}
	}
	for _, f := range a.Files {
		if order(f.Name) >= 0 {
			continue
		}
		path := filepath.Join(dir, f.Name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, f.Data, 0o644)); err != nil {
			t.Fatal(err)
		}
		for i := range files {
			if files[i].Name == f.Name {
				files[i].Name, files[i].Data = path, f.Data
			}
		}
	}
	p, err := compose.Load(context.Background(), files, o)
	if err != nil {
		return "", strings.ReplaceAll(err.Error()+"\n", dir+"/", "")
	}
	text, err := manifest.YAML(p.Objects...)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (manifest.Reader{}).Parse(manifest.Text{Name: "manifests", Data: text}); err != nil {
		t.Errorf("the manifests are none: %v", err)
	}
	var b strings.Builder
	for _, r := range p.Warnings {
		b.WriteString(r.String() + "\n")
	}
	return string(text), strings.ReplaceAll(b.String(), dir+"/", "")
}
