package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
)

// releaseReaders may derive a release from a version, besides the files named compat.
var releaseReaders = []string{
	// They name the release of the program itself.
	"cmd/warren/main.go", "cmd/warrenctl/standalone/main.go",
	// They look up the fields that a release knows, which the comments of the fields record.
	"controllers/scheduler/cache.go", "runtime/apistore/guard.go", "runtime/server/releases.go",
}

// libraryErrors are the texts of errors for which their libraries have no type.
var libraryErrors = []string{`"flag provided but not defined"`, `"wrong diff id"`, `"member unknown"`}

func isCompat(f *File) bool { return strings.HasPrefix(path.Base(f.Path), "compat") }

func isProduct(f *File) bool { return !below(f.Dir(), "hack") && !below(f.Dir(), "e2e") }

// checkVersions finds decisions that depend on the version of a node.
func checkVersions(f *File) []string {
	if !isProduct(f) || isCompat(f) || slices.Contains(releaseReaders, f.Path) {
		return nil
	}
	return inspect(f, func(n ast.Node) string {
		if !testsVersion(n) {
			return ""
		}
		return f.At(n, "a check of a version: add a feature to apis/v1/features.go, and ask v1.Supports")
	})
}

func testsVersion(n ast.Node) bool {
	isVersion := func(e ast.Expr) bool { return strings.HasSuffix(types.ExprString(e), ".Status.Version") }
	switch n := n.(type) {
	case *ast.Ident:
		return n.Name == "KnowsSteps" || n.Name == "IsOldManager"
	case *ast.SelectorExpr:
		return types.ExprString(n) == "meta.ReleaseOf"
	case *ast.BinaryExpr:
		isComparison := n.Op.Precedence() == token.EQL.Precedence()
		return isComparison && isVersion(n.X) && namesRelease(n.Y)
	case *ast.CallExpr:
		return isTextSearch(n) && isVersion(n.Args[0])
	}
	return false
}

func namesRelease(e ast.Expr) bool {
	if literal, ok := e.(*ast.BasicLit); ok {
		return literal.Value != `""` // a node that has not reported yet
	}
	return strings.HasSuffix(types.ExprString(e), "Release")
}

// checkErrorTexts finds decisions that depend on the wording of an error or of a status.
func checkErrorTexts(f *File) []string {
	isTestSupport := strings.HasSuffix(f.Dir(), "test")
	if !isProduct(f) || isCompat(f) || isTestSupport {
		return nil
	}
	return inspect(f, func(n ast.Node) string {
		call, ok := n.(*ast.CallExpr)
		if !ok || !isTextSearch(call) || !isMessage(call.Args[0]) {
			return ""
		}
		text, ok := call.Args[1].(*ast.BasicLit)
		if !ok || slices.Contains(libraryErrors, text.Value) {
			return ""
		}
		return f.At(n, "a search for %s in a message: give it a type or a reason", text.Value)
	})
}

func isMessage(e ast.Expr) bool {
	name := types.ExprString(e)
	return strings.HasSuffix(name, ".Error()") || strings.HasSuffix(name, ".Message") || name == "message"
}

func isTextSearch(call *ast.CallExpr) bool {
	searches := []string{"strings.Contains", "strings.HasPrefix", "strings.HasSuffix"}
	return len(call.Args) == 2 && slices.Contains(searches, types.ExprString(call.Fun))
}
