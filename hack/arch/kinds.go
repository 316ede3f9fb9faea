package arch

import (
	"go/ast"
	"path"
	"strings"
)

// checkKindFile checks that each kind, which is an alias of meta.Resource, is declared in the file of its name.
func checkKindFile(f *File) []string {
	if f.Dir() != "apis/v1" {
		return nil
	}
	return inspect(f, func(n ast.Node) string {
		spec, ok := n.(*ast.TypeSpec)
		if !ok || !isResource(spec.Type) {
			return ""
		}
		if want := strings.ToLower(spec.Name.Name) + ".go"; path.Base(f.Path) != want {
			return f.At(spec, "the kind %s belongs in %s", spec.Name.Name, want)
		}
		return ""
	})
}

func isResource(t ast.Expr) bool {
	generic, ok := t.(*ast.IndexListExpr)
	if !ok {
		return false
	}
	name, ok := generic.X.(*ast.SelectorExpr)
	return ok && name.Sel.Name == "Resource"
}
