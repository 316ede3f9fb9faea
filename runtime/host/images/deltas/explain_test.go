package deltas

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func layerWith(files map[string][]byte) Blob {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		w.WriteHeader(&tar.Header{Name: name, Size: int64(len(files[name]))})
		w.Write(files[name])
	}
	w.Close()
	return blobOf(gzipped(archive.Bytes()))
}

// judge returns the size of the smaller delta between two layers, and the explanation if it is poor.
func judge(t *testing.T, base, layer Blob) (size int64, why string) {
	t.Helper()
	e := must(NewEncoder(t.TempDir()))
	defer e.Close()
	size = layer.Size
	if r, err := e.Encode(t.Context(), layer, []Blob{base}); err == nil {
		size = r.Size
	}
	if r, err := e.EncodeArchive(t.Context(), layer, []Blob{base}); err == nil {
		size = min(size, r.Size)
	}
	if IsPoor(size, layer.Size) {
		why = e.Explain(t.Context(), layer, []Blob{base})
	}
	return size, why
}

func TestRemediesForAGoProgramHelp(t *testing.T) {
	if testing.Short() {
		t.Skip("it compiles the runtime with debug information")
	}
	dir := t.TempDir()
	build := func(statement, flags string) Blob {
		source := fmt.Sprintf("package main\nimport (\"fmt\"; \"os\")\nfunc main() {\nfmt.Println(os.Args)\n%s\n}\n", statement)
		if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
		command := exec.CommandContext(t.Context(), "go", "build", "-ldflags="+flags, "-o", "server", "main.go")
		command.Dir, command.Env = dir, append(os.Environ(), "GOFLAGS=", "GOOS=linux") // hack/env turns debug information off
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return layerWith(map[string][]byte{"app/server": must(os.ReadFile(filepath.Join(dir, "server"))), "app/page": text(1, 1<<16)})
	}
	const change = `fmt.Println("process", os.Getpid())`
	layer := build(change, "")
	plain, why := judge(t, build("", ""), layer)
	t.Logf("plain: %d of %d bytes", plain, layer.Size)
	for _, flags := range []string{"-s -w", "-compressdwarf=false"} {
		if !strings.HasPrefix(why, `"/app/server" costs the most`) || !strings.Contains(why, flags) {
			t.Errorf("the explanation is %q", why)
		}
		layer := build(change, flags)
		size, why := judge(t, build("", flags), layer)
		if t.Logf("%s: %d of %d bytes", flags, size, layer.Size); size > plain/3 || why != "" {
			t.Errorf("with %s the delta has %d bytes instead of %d, and the explanation is %q", flags, size, plain, why)
		}
	}
}

func TestExplanations(t *testing.T) {
	zipped := func(data []byte) []byte {
		var b bytes.Buffer
		w := zip.NewWriter(&b)
		must(w.Create("entry")).Write(data)
		w.Close()
		return b.Bytes()
	}
	for want, pack := range map[string]func([]byte) []byte{
		"zip or jar": zipped, "it is compressed": gzipped, "uncompressed": zstded, "much of it is new": slices.Clone[[]byte],
		"UPX": func(data []byte) []byte { return append([]byte("\x7fELF UPX!"), data...) },
	} {
		// Neither a larger file that has stayed nor one that compresses well is to blame.
		layer := layerWith(map[string][]byte{"a": noise(9, 300<<10), "b": make([]byte, 1<<20), "./lib/c\n": pack(noise(1, 200<<10)), "z": nil})
		e := must(NewEncoder(t.TempDir()))
		defer e.Close()
		base := layerWith(map[string][]byte{"a": noise(9, 300<<10)})
		if why := e.Explain(t.Context(), layer, []Blob{base}); !strings.HasPrefix(why, `"/lib/c\n" costs`) || !strings.Contains(why, want) {
			t.Errorf("the explanation is %q, want %q", why, want)
		}
	}
}

func TestExplanationsWithoutACulprit(t *testing.T) {
	base, many := layerWith(map[string][]byte{"a": text(1, 1<<16)}), map[string][]byte{}
	all := noise(1, 400<<10)
	for i := range 100 {
		many[fmt.Sprint(i)] = all[i<<12:][:4<<10]
	}
	if _, why := judge(t, base, layerWith(many)); !strings.Contains(why, "no single file") {
		t.Errorf("for many new files, the explanation is %q", why)
	}
	var long bytes.Buffer
	w := must(zstd.NewWriter(&long, zstd.WithWindowSize(2*maxZstdWindow)))
	w.Write(all)
	w.Close()
	if _, why := judge(t, base, blobOf(long.Bytes())); !strings.Contains(why, "push it with gzip") {
		t.Errorf("for a large window, the explanation is %q", why)
	}
	if _, why := judge(t, base, blobOf(all)); why != "" {
		t.Errorf("for a layer that is no archive, the explanation is %q", why)
	}
}
