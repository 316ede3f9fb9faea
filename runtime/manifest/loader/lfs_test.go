package loader_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/manifest/loader"
)

func pointerTo(size string) string {
	return "version https://git-lfs.github.com/spec/v1\noid sha256:" + strings.Repeat("4d", 32) + "\nsize " + size + "\n"
}

func TestLFSPointerIsRefused(t *testing.T) {
	web := func(field string) string { return "name: shop\nservices: {web: {image: web, " + field + "}}\n" }
	for _, c := range []struct{ pointer, file, content string }{
		{"b.yaml", "a.yaml", service("a")},
		{"b.json", "a.yaml", service("a")},
		{"logo.png", "a.yaml", "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: a}\nspec: {files: [logo.png]}"},
		{"logo.png", "kustomization.yaml", "configMapGenerator: [{name: a, files: [logo.png]}]"},
		{"logo.png", "compose.yaml", web("volumes: ['./logo.png:/logo.png:ro']")},
		{"www/logo.png", "compose.yaml", web("volumes: ['./www:/www:ro']")},
		{"www/img/logo.png", "compose.yaml", web("volumes: ['./www:/www:ro']")},
		{"data/shop.db", "compose.yaml", web("volumes: ['./data:/data']")},
		{"key.der", "compose.yaml", web("secrets: [a]") + "secrets: {a: {file: key.der}}"},
		{"a.env", "compose.yaml", web("env_file: [{path: a.env, required: false}]")},
		{".env", "compose.yaml", web("init: true")},
	} {
		for _, newline := range []string{"\n", "\r\n"} {
			pointer := strings.ReplaceAll(pointerTo("1234"), "\n", newline)
			files, dir := tree(c.pointer, pointer, c.file, c.content), t.TempDir()
			if err := os.CopyFS(dir, files); err != nil {
				t.Fatal(err)
			}
			check := func(way string, o loader.Options, path string) {
				_, err := loader.Read(t.Context(), o, path)
				want := "found a Git LFS pointer instead of " + filepath.Base(c.pointer)
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("%s with %q: error %v, want %q", way, c.content, err, want)
				}
			}
			check("apply", loader.Options{}, dir)
			check("commit or kiosk", loader.Options{FS: files}, ".")
			bundled := []loader.File{{Name: c.pointer, Data: []byte(pointer)}, {Name: c.file, Data: []byte(c.content)}}
			check("bundle", loader.BundleOptions(&bundle.Tree{}, bundled), ".")
		}
	}
}

func TestUnusedLFSPointerIsHarmless(t *testing.T) {
	files := tree("compose.yaml", "services: {web: {image: web, volumes: ['./lfs.txt:/lfs.txt:ro']}}",
		"lfs.txt", pointerTo("1")+"is what a pointer looks like\n", "film.mp4", pointerTo("1"),
		"map.json", pointerTo("900000000"), "ignored.yaml", pointerTo("1"), loader.IgnoreFile, "ignored.yaml\n")
	if _, err := loader.Read(t.Context(), loader.Options{FS: files}, "."); err != nil {
		t.Error(err)
	}
}
