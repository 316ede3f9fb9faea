package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// releaseNumber matches the number of a release, but no part of an address.
var releaseNumber = regexp.MustCompile(`(^|[^\d.])0\.2\.\d+($|[^\d.]|\.($|\D))`)

// namesRelease are the files that name a release, besides those that know old data.
var namesRelease = []string{
	"apis/meta/releases.go",
	"cmd/warren/flags.go", // a value of --bypass-firewall is about the ports from before a release
}

// libraryErrors are the texts of errors for which their libraries have no type.
var libraryErrors = []string{
	`"flag provided but not defined"`, `"wrong diff id"`, `"member unknown"`, `"storage cap exceeded"`, `"cap exceeded"`,
	`"unsupported protocol version"`, `"did not find expected <document start>"`,
}

// knowsOldData reports whether a file is a migration, or the reader of a format.
func knowsOldData(f *File) bool {
	return f.Dir() == "runtime/store/migrations" || strings.HasPrefix(path.Base(f.Path), "format")
}

// readsMessages reports whether a file is the one of its package that takes facts from the words of messages.
func readsMessages(f *File) bool { return strings.HasSuffix(f.Path, "messages.go") }

func isProduct(f *File) bool { return !below(f.Dir(), "hack") && !below(f.Dir(), "e2e") }

// checkReleaseNumbers keeps the history of releases out of code and comments.
func checkReleaseNumbers(f *File) (findings []string) {
	if !isProduct(f) || knowsOldData(f) || slices.Contains(namesRelease, f.Path) {
		return nil
	}
	for i, line := range strings.Split(string(f.Source), "\n") {
		if releaseNumber.MatchString(strings.ReplaceAll(line, "Since "+meta.Release+".", "")) {
			findings = append(findings, fmt.Sprintf("%s:%d: the number of a release: use meta.LastRelease, or add a migration", f.Path, i+1))
		}
	}
	return findings
}

// checkVersions finds decisions that depend on the version of a node.
func checkVersions(f *File) []string {
	if !isProduct(f) {
		return nil
	}
	findings := inspect(f, func(n ast.Node) string {
		if ignoresFallback(n) && f.Dir() != "apis/v1" {
			return f.At(n, "an unconfirmed node counts as an earlier release: ask v1.Supports or v1.EffectiveRelease")
		}
		if !testsVersion(n) {
			return ""
		}
		return f.At(n, "a check of a version: add a feature to apis/v1/features.go, and ask v1.Supports")
	})
	return slices.Compact(findings) // a comparison and its operand are on one line
}

// ignoresFallback reports whether code takes the release or the features of a node straight from its status.
func ignoresFallback(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return false
	}
	switch types.ExprString(call.Fun) {
	case "meta.ReleaseOf":
		return isVersion(call.Args[0])
	case "slices.Contains", "slices.Index":
		return strings.HasSuffix(types.ExprString(call.Args[0]), ".Status.Features")
	}
	return false
}

func isVersion(e ast.Expr) bool {
	name := types.ExprString(e)
	return strings.HasSuffix(name, ".Status.Version") || strings.HasSuffix(name, ".Status.FallbackVersion")
}

func testsVersion(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		isComparison := n.Op.Precedence() == token.EQL.Precedence()
		return isComparison && isVersion(n.X) && isRelease(n.Y)
	case *ast.CallExpr:
		return isTextSearch(n) && isVersion(n.Args[0])
	}
	return false
}

func isRelease(e ast.Expr) bool {
	if literal, ok := e.(*ast.BasicLit); ok {
		return literal.Value != `""` // a node that has not reported yet
	}
	return strings.HasSuffix(types.ExprString(e), "Release")
}

// checkErrorTexts finds decisions that depend on the wording of an error or of a status.
func checkErrorTexts(f *File) []string {
	isTestSupport := strings.HasSuffix(f.Dir(), "test")
	if !isProduct(f) || knowsOldData(f) || readsMessages(f) || isTestSupport {
		return nil
	}
	return inspect(f, func(n ast.Node) string {
		if parsesStatus(n) && !slices.Contains(foreignMessages, f.Path) {
			return f.At(n, "a message is for people: give what it says a type or a reason")
		}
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

// foreignMessages read the log of etcd, the commits of git, and the errors of the YAML parser.
var foreignMessages = []string{"runtime/store/etcd/logging.go", "runtime/addons/gitops/git/git.go", "runtime/manifest/syntax.go"}

// textParser matches the functions that look into their first argument.
var textParser = regexp.MustCompile(`^strings\.(Contains|Has|Cut|Index|LastIndex|Split|EqualFold)|\.(MatchString|Find\w*String)|^fmt\.Sscan`)

// parsesStatus reports whether code looks into a field Message, or compares it with fixed words. It may ask whether a
// message is empty, has changed, or is quoted in another text.
func parsesStatus(n ast.Node) bool {
	isField := func(e ast.Expr) bool {
		field, ok := e.(*ast.SelectorExpr)
		return ok && field.Sel.Name == "Message"
	}
	switch n := n.(type) {
	case *ast.CallExpr:
		return len(n.Args) > 0 && isField(n.Args[0]) && textParser.MatchString(types.ExprString(n.Fun))
	case *ast.BinaryExpr:
		words, isLiteral := n.Y.(*ast.BasicLit)
		isComparison := n.Op == token.EQL || n.Op == token.NEQ
		return isComparison && isField(n.X) && isLiteral && words.Value != `""`
	case *ast.SwitchStmt:
		return isField(n.Tag)
	}
	return false
}

func isMessage(e ast.Expr) bool {
	name := types.ExprString(e)
	return strings.HasSuffix(name, ".Error()") || strings.HasSuffix(name, ".Message") || name == "message"
}

func isTextSearch(call *ast.CallExpr) bool {
	searches := []string{"strings.Contains", "strings.HasPrefix", "strings.HasSuffix"}
	return len(call.Args) == 2 && slices.Contains(searches, types.ExprString(call.Fun))
}
