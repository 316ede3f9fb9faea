//go:build e2e

package packages

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

const sbomPath = "usr/share/doc/warren/sbom.cdx.json"

type component struct {
	Ref    string `json:"bom-ref"`
	PURL   string
	Hashes []struct{ Content string }
}

// checkSBOM compares the bill of materials in the packages with the programs that it describes.
func checkSBOM(t *testing.T, deb, rpm, tar string) {
	root := t.TempDir()
	const unpack = `tar -C "$0" -xzf "$1" && dpkg-deb --fsys-tarfile "$2" | tar -xO "./$3" | cmp - "$0/$3"`
	harness.Local(t, "sh", "-c", unpack, root, tar, deb, sbomPath).Must()
	text := readFile(t, root+"/"+sbomPath)
	// The header of an .rpm has the digest of each file, uncompressed.
	if !bytes.Contains(readFile(t, rpm), []byte(digest(text))) {
		t.Error("the .rpm lacks the SBOM")
	}

	parts := partsByProgram(t, text)
	warren := readFile(t, root+"/usr/bin/warren")
	checkModules(t, warren, parts["warren"])
	if !bytes.Contains(text, []byte(digest(warren))) {
		t.Error("the SBOM lacks the digest of warren")
	}
	for _, name := range []string{"shim", "runc", "init"} {
		program := readFile(t, "../../.build/assets/"+runtime.GOARCH+"/"+name)
		// warren contains the digests of what it embeds.
		if !bytes.Contains(warren, []byte(digest(program))) {
			t.Fatalf("warren embeds another %s; run make build", name)
		}
		if got := parts["warren"][name].Hashes; len(got) != 1 || got[0].Content != digest(program) {
			t.Errorf("the digests of %s are %v, want %s", name, got, digest(program))
		}
		if name != "init" {
			checkModules(t, program, parts[name])
		}
	}
	for _, name := range []string{"glibc", "libseccomp"} {
		if got := parts["runc"][name].PURL; !strings.HasPrefix(got, "pkg:deb/") {
			t.Errorf("the package URL of runc's %s is %q", name, got)
		}
	}
}

func partsByProgram(t *testing.T, sbom []byte) map[string]map[string]component {
	t.Helper()
	var bom struct {
		Components   []component
		Dependencies []struct {
			Ref       string
			DependsOn []string
		}
	}
	if err := json.Unmarshal(sbom, &bom); err != nil {
		t.Fatal(err)
	}
	parts := map[string]map[string]component{}
	for _, program := range bom.Dependencies {
		parts[program.Ref] = map[string]component{}
		for _, c := range bom.Components {
			if slices.Contains(program.DependsOn, c.Ref) {
				parts[program.Ref][c.Ref] = c
			}
		}
	}
	return parts
}

func checkModules(t *testing.T, program []byte, listed map[string]component) {
	t.Helper()
	info, err := buildinfo.Read(bytes.NewReader(program))
	if err != nil {
		t.Fatal(err)
	}
	if got := listed["Go"].PURL; got != "pkg:golang/stdlib@"+strings.TrimPrefix(info.GoVersion, "go") {
		t.Errorf("%s is built with %s, the SBOM has %q", info.Path, info.GoVersion, got)
	}
	for _, m := range append(info.Deps, &info.Main) {
		want := "pkg:golang/" + m.Path + "@" + strings.ReplaceAll(m.Version, "+", "%2B")
		if got := listed[m.Path].PURL; got != want && m.Path != "warren.io/warren" {
			t.Errorf("%s contains %s, the SBOM has %q", info.Path, want, got)
		}
	}
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}
