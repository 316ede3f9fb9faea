package arch

import (
	"go/ast"
	"slices"
	"strings"
)

// isStandard reports whether an import path belongs to the standard library, whose paths have no dot in their first part.
func isStandard(imported string) bool {
	first, _, _ := strings.Cut(imported, "/")
	return !strings.Contains(first, ".")
}

func checkOutside(f *File) []string {
	if below(f.Dir(), "e2e") || below(f.Dir(), "hack") {
		return nil
	}
	var found []string
	f.Imports(func(imported string, own bool, at ast.Node) {
		for _, door := range externalImports {
			free := f.Test && door.only == nil
			inside := slices.ContainsFunc(door.only, func(dir string) bool { return below(f.Dir(), dir) })
			if !own && strings.HasPrefix(imported, door.prefix) && !inside && !free {
				found = append(found, f.At(at, "only %v may import %s", door.only, door.prefix))
			}
		}
	})
	return found
}

// checkController checks that the controllers and their policy deal with resources only.
func checkController(f *File) []string {
	isPolicy := below(f.Dir(), "runtime/policy")
	if !below(f.Dir(), "controllers") && !isPolicy {
		return nil
	}
	var found []string
	f.Imports(func(imported string, own bool, at ast.Node) {
		if slices.Contains(controllerImportsAllowed, imported) || own {
			return
		}
		if slices.ContainsFunc(controllerImports, func(no string) bool { return below(imported, no) }) {
			found = append(found, f.At(at, "a controller may not import %s: it works on resources only", imported))
		}
	})
	return append(found, inspect(f, func(n ast.Node) string {
		switch n := n.(type) {
		case *ast.GoStmt:
			return f.At(n, "a controller may not start a goroutine: the engine decides when it runs")
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok && pkg.Name == "time" && timeCalls[n.Sel.Name] {
				return f.At(n, "a controller may not use time.%s: time is tx.Now()", n.Sel.Name)
			}
		}
		return ""
	})...)
}
