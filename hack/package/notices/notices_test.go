package main

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
)

// shipped returns the modules of the programs as hack/build/warren and hack/build/assets make them, without building them.
var shipped = sync.OnceValues(func() (modules, error) {
	all := modules{}
	for _, p := range []program{
		{name: "warren", path: "warren.io/warren/cmd/warren", tags: "grpcnotrace,no_rdt,urfave_cli_no_docs", cgo: "0"},
		{name: "shim", path: "warren.io/warren/runtime/host/containers/shim", tags: "grpcnotrace,no_grpc", cgo: "0"},
		{name: "runc", path: "github.com/opencontainers/runc", tags: "seccomp,netgo,osusergo,urfave_cli_no_template,godbus_no_tcp,runc_nocriu", cgo: "1"},
	} {
		p.arch, p.goVersion = runtime.GOARCH, runtime.Version()
		if err := all.add(p); err != nil {
			return nil, err
		}
	}
	return all, nil
})

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestWhatShips(t *testing.T) {
	all, err := shipped()
	if err != nil {
		t.Fatal(err)
	}
	if err := all.check(allowedBy(read(t, page))); err != nil {
		t.Error(err)
	}
	text := render(all, libraries(runtime.GOARCH))
	for _, want := range []string{
		"\nGo " + runtime.Version() + "\nPart of: warren, shim, runc\n", "The Go Authors",
		"\ngithub.com/opencontainers/runc v", "--- NOTICE\n\nrunc\n",
		"https://proxy.golang.org/github.com/!masterminds/semver/v3/@v/v3.",
		"\ngithub.com/cyphar/filepath-securejoin v", "Mozilla Public License Version 2.0",
		"--- internal/snapref/LICENSE", // of code that klauspost/compress has copied
		"\nglibc ", "\nlibseccomp ", "GNU LESSER GENERAL PUBLIC LICENSE", "--- LGPL-2.1: the same as LGPL-2.1 of glibc, above",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the notices lack %q", want)
		}
	}
	if strings.Contains(text, "porcupine") {
		t.Error("the notices name a module that only tests use")
	}
}

// The page gives a reason for each direct requirement of go.mod and for nothing else, and says truly which of them ship.
func TestPageListsDependencies(t *testing.T) {
	all, err := shipped()
	if err != nil {
		t.Fatal(err)
	}
	var direct, named []string
	for _, m := range regexp.MustCompile(`(?m)^(?:(?:\t|require )(\S+) v\S+(.*)|(?:\t|tool )(\S+))$`).FindAllStringSubmatch(read(t, "go.mod"), -1) {
		// A tool is a package, and counts only if it is a program that ships.
		if m[1] != "" && !strings.Contains(m[2], "// indirect") || all[m[3]] != nil {
			direct = append(direct, m[1]+m[3])
		}
	}
	for heading, ships := range map[string]bool{"module": true, "module of tests": false} {
		for _, row := range table(read(t, page), heading) {
			for _, module := range strings.Split(strings.ReplaceAll(row[0], "`", ""), ", ") {
				named = append(named, module)
				if !slices.Contains(direct, module) {
					t.Errorf("%s lists %s, which go.mod does not require directly", page, module)
				} else if linked := all[module] != nil; linked != ships {
					t.Errorf("%s lists %s under %q; is it linked into what ships: %t", page, module, heading, linked)
				}
			}
		}
	}
	for _, module := range direct {
		if !slices.Contains(named, module) {
			t.Errorf("go.mod requires %s: say why in %s", module, page)
		}
	}
}

func TestLicensesAreChecked(t *testing.T) {
	const mit, mpl = "Permission is hereby granted,\n  free of charge", "Mozilla Public License Version 2.0"
	allow := allowedBy("\n| license | of |\n|---|---|\n| BSD, MIT | any module |\n| MPL-2.0 | `example.org/named` |\n\n| LGPL | any module |\n")
	for name, c := range map[string]struct {
		module string
		files  map[string]string
		want   string // in the error
	}{
		"listed":                {"m", map[string]string{"LICENSE.md": mit, "NOTICE": "thanks", "pkg/license.go": "package pkg"}, ""},
		"listed for it":         {"named", map[string]string{"COPYING": mpl}, ""},
		"not linked":            {"m", map[string]string{"LICENSE": mit, "other/LICENSE": lgpl}, ""},
		"listed for another":    {"name", map[string]string{"COPYING": mpl}, "COPYING is MPL-2.0"},
		"not listed":            {"m", map[string]string{"LICENSE": lgpl}, "LICENSE is LGPL"},
		"beside a listed one":   {"m", map[string]string{"LICENSE": mit + "\n" + mpl}, "LICENSE is MPL-2.0"},
		"of a package":          {"m", map[string]string{"LICENSE": mit, "pkg/LICENSE": mpl}, "pkg/LICENSE is MPL-2.0"},
		"unknown":               {"m", map[string]string{"LICENSE": "All rights reserved."}, "no known license"},
		"none":                  {"m", map[string]string{"NOTICE": mit}, "has no license file"},
		"none but of a package": {"m", map[string]string{"pkg/LICENSE": mit}, "has no license file"},
	} {
		t.Run(name, func(t *testing.T) {
			var pkg listed
			pkg.Module.Path, pkg.Module.Dir = "example.org/"+c.module, t.TempDir()
			pkg.Dir = filepath.Join(pkg.Module.Dir, "pkg")
			c.files["pkg/pkg.go"] = "package pkg"
			for file, text := range c.files {
				write(t, filepath.Join(pkg.Module.Dir, file), text)
			}
			all := modules{}
			if err := all.addPackage(program{name: "p"}, pkg); err != nil {
				t.Fatal(err)
			}
			if err := all.check(allow); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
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

func TestProgramOfAnotherGoMod(t *testing.T) {
	all := modules{"example.org/m": {version: "v1.0.0"}}
	for dep, ok := range map[*debug.Module]bool{
		{Path: "example.org/m", Version: "v1.0.0"}:                           true,
		{Path: "example.org/m", Version: "v0.9.0"}:                           false,
		{Path: "example.org/m", Version: "v1.0.0", Replace: &debug.Module{}}: false,
		{Path: "example.org/gone", Version: "v1.0.0"}:                        false,
	} {
		if err := all.checkVersions("warren", &debug.BuildInfo{Deps: []*debug.Module{dep}}); (err == nil) != ok {
			t.Errorf("%+v: %v", dep, err)
		}
	}
}
