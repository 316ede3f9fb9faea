// Command portable checks that warren compiles for arm64, and warrenctl for macOS and Windows. It only checks types, which takes
// seconds where building takes minutes. `make test-long` builds them.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"

	"golang.org/x/tools/go/packages"
)

var targets = []struct{ os, arch, program string }{
	{"linux", "arm64", "./cmd/warren"},
	{"darwin", "arm64", "./cmd/warrenctl/standalone"},
	{"windows", "amd64", "./cmd/warrenctl/standalone"},
}

func main() {
	for _, t := range targets {
		if err := check(t.os, t.arch, t.program); err != nil {
			fmt.Fprintf(os.Stderr, "%s does not compile for %s/%s:\n%v\n", t.program, t.os, t.arch, err)
			os.Exit(1)
		}
	}
}

// check returns the errors in a program and all that it imports.
func check(goos, goarch, program string) error {
	roots, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
		Env:  append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch),
		ParseFile: func(files *token.FileSet, name string, text []byte) (*ast.File, error) {
			return parser.ParseFile(files, name, text, parser.SkipObjectResolution)
		},
	}, program)
	if err != nil {
		return err
	}
	var problems []error
	packages.Visit(roots, nil, func(p *packages.Package) {
		for _, e := range p.Errors {
			problems = append(problems, e)
		}
	})
	return errors.Join(problems...)
}
