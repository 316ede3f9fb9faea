package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// What a warning or a note is, is told by the names around it. A new way to print one belongs here.
var (
	// printers are functions that take the text of one.
	printers = regexp.MustCompile(`^([nN]otef?|[wW]arn(f|ing|At|Minor)?|Notify|ask|ignored)$`)
	// holders are variables, fields, types and functions whose texts are printed as such.
	holders = regexp.MustCompile(`^(ignored|difference|Finding|Fallback)$|([wW]arning|[nN]ote|[rR]emark)s?$|[fF]indings$`)
	// errorStreams are where a command writes what is not its result.
	errorStreams = regexp.MustCompile(`(\.Err|[sS]tderr(\(\))?)$`)
	// label marks a text as one, wherever it stands.
	label = regexp.MustCompile(`(^|\n)\s*(warning|note):`)
)

// reportsState reports whether a file prints nothing itself. Its printers write events and the node's log, but what it
// puts into holders can reach a command through a status.
func reportsState(f *File) bool {
	return below(f.Dir(), "controllers") || below(f.Dir(), "runtime/host") || below(f.Dir(), "runtime/addons/ingress/proxy")
}

// scope is a function, or without one a package.
type scope struct {
	dir      string
	function *ast.FuncDecl
}

// value is an expression with the scope of its names.
type value struct {
	ast.Expr
	in scope
}

type declared struct {
	in   scope
	name string
}

type warningSearch struct {
	// found has one place of each text.
	found map[string]string
	// values are all that is assigned to a name, and for NAME() the texts that a function returns.
	values map[declared][]value
	// reasons are the constants of manifest.FindingReason.
	reasons map[string]bool
}

// warningsIn returns the warnings and notes of the product, each with one of its places.
func warningsIn(tree *Tree) map[string]string {
	s := warningSearch{found: map[string]string{}, values: map[declared][]value{}, reasons: map[string]bool{}}
	for _, visit := range []func(*File, scope, ast.Node){s.declare, s.search} {
		for _, f := range tree.Files {
			if isShipped := isProduct(f) && !f.Test && !f.Generated; !isShipped {
				continue
			}
			for _, d := range f.AST.Decls {
				function, _ := d.(*ast.FuncDecl)
				ast.Inspect(d, func(n ast.Node) bool {
					visit(f, scope{f.Dir(), function}, n)
					return true
				})
			}
		}
	}
	return s.found
}

func (s warningSearch) declare(_ *File, in scope, n ast.Node) {
	assign := func(to declared, e ast.Expr) { s.values[to] = append(s.values[to], value{e, in}) }
	eachAssignment(n, func(to, e ast.Expr) {
		if field, ok := to.(*ast.SelectorExpr); ok && (field.Sel.Name == "Reason" || field.Sel.Name == "Message") {
			to = field.X
		}
		if name, ok := to.(*ast.Ident); ok && name.Name != "_" {
			assign(declared{in, name.Name}, e)
		}
	})
	switch n := n.(type) {
	case *ast.ValueSpec:
		if lastName(n.Type) == "FindingReason" {
			s.reasons[n.Names[0].Name] = true
		}
	case *ast.ReturnStmt:
		if returnsText(in.function) && in.function.Name.Name != "String" { // too many types have that method
			assign(declared{scope{dir: in.dir}, in.function.Name.Name + "()"}, firstResult(in.function, n))
		}
	}
}

func (s warningSearch) search(f *File, in scope, n ast.Node) {
	place := func() string { return strings.TrimSuffix(f.At(n, ""), ": ") }
	add := func(e ast.Expr) (found bool) {
		for _, text := range s.texts(value{e, in}, map[declared]bool{}) {
			s.found[text], found = place(), true
		}
		return found
	}
	eachAssignment(n, func(to, e ast.Expr) {
		if holders.MatchString(lastName(to)) {
			add(e)
		}
	})
	switch n := n.(type) {
	case *ast.CallExpr:
		var args []ast.Expr
		if !reportsState(f) {
			args = s.printed(n)
		}
		if _, isLocal := n.Fun.(*ast.Ident); isLocal && returnsWarnings(in.function) {
			add(n)
		}
		if hasWords := slices.ContainsFunc(args, add); !hasWords && printsItself(n, args) {
			s.found[passedOn(in, args)] = place()
		}
	case *ast.CompositeLit:
		if holders.MatchString(lastName(n.Type)) {
			add(n)
		}
	case *ast.KeyValueExpr:
		if holders.MatchString(lastName(n.Key)) {
			add(n.Value)
		}
	case *ast.ReturnStmt:
		if returnsWarnings(in.function) {
			add(firstResult(in.function, n))
		}
	case *ast.BasicLit:
		if text := formatOf(n); label.MatchString(text) && !s.hasTextWith(text) {
			add(n)
		}
	}
}

func (s warningSearch) hasTextWith(part string) bool {
	for text := range s.found {
		if strings.Contains(text, escaped(part)) {
			return true
		}
	}
	return false
}

// printed returns the arguments of a call that prints a warning or a note, or nil.
func (s warningSearch) printed(call *ast.CallExpr) []ast.Expr {
	name := lastName(call.Fun)
	switch {
	case len(call.Args) == 0:
		return nil
	case strings.HasPrefix(name, "Fprint") && errorStreams.MatchString(types.ExprString(call.Args[0])):
		return call.Args[1:]
	case strings.HasPrefix(name, "add") && lastName(call.Args[0]) == "reason", s.reasons[lastName(call.Args[0])]:
		return call.Args
	case printers.MatchString(name), label.MatchString(formatOf(call.Args[0])):
		return call.Args
	}
	return nil
}

// printsItself reports whether a call prints its arguments itself. Any other hands them to one that does.
func printsItself(call *ast.CallExpr, printed []ast.Expr) bool {
	isFormat := func(e ast.Expr) bool {
		_, isLiteral := e.(*ast.BasicLit)
		_, isSum := e.(*ast.BinaryExpr)
		return (isLiteral || isSum) && strings.Contains(formatOf(e), "%")
	}
	return len(printed) > 0 && strings.HasPrefix(lastName(call.Fun), "Fprint") || slices.ContainsFunc(printed, isFormat)
}

// passedOn stands for a call that prints the words of another part: it names its function and its last argument.
func passedOn(in scope, args []ast.Expr) string {
	name := "var"
	if in.function != nil {
		name = in.function.Name.Name
	}
	return "func " + name + ": " + types.ExprString(args[len(args)-1])
}

// texts returns the sentences that a value may be. It follows names and calls within their package.
func (s warningSearch) texts(v value, seen map[declared]bool) (all []string) {
	if text := formatOf(v.Expr); isSentence(text) {
		return []string{escaped(text)}
	}
	follow := func(name declared) {
		if !seen[name] {
			seen[name] = true
			for _, next := range s.values[name] {
				all = append(all, s.texts(next, seen)...)
			}
		}
	}
	var parts []ast.Expr
	switch e := v.Expr.(type) {
	case *ast.Ident:
		follow(declared{v.in, e.Name})
		follow(declared{scope{dir: v.in.dir}, e.Name})
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			parts = []ast.Expr{e.X, e.Y}
		}
	case *ast.CompositeLit:
		parts = e.Elts
	case *ast.KeyValueExpr:
		parts = []ast.Expr{e.Value}
	case *ast.CallExpr:
		follow(declared{scope{dir: v.in.dir}, lastName(e.Fun) + "()"})
		parts = e.Args
		if i := slices.IndexFunc(parts, func(e ast.Expr) bool { return isSentence(formatOf(e)) }); i >= 0 && lastName(e.Fun) != "append" {
			parts = parts[i : i+1] // the others fill in its format
		}
	}
	for _, e := range parts {
		all = append(all, s.texts(value{e, v.in}, seen)...)
	}
	return all
}

// formatOf returns the text of a literal or a sum, with %v for what is computed.
func formatOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return formatOf(e.X) + formatOf(e.Y)
		}
	}
	return "%v"
}

var (
	verb        = regexp.MustCompile(`%[-+#.\[\]0-9]*[a-zA-Z]`)
	wordInAText = regexp.MustCompile(`[a-zA-Z]{2}.*\s|\s.*[a-zA-Z]{2}`)
)

// isSentence reports whether a format has words of its own.
func isSentence(format string) bool {
	return wordInAText.MatchString(verb.ReplaceAllString(label.ReplaceAllString(format, ""), "%"))
}

// escaped returns a text as one line of the table.
func escaped(text string) string {
	return strings.TrimSpace(strings.NewReplacer("\n", `\n`, "\r", `\r`, "\t", `\t`, "\x1b", `\e`).Replace(text))
}

func eachAssignment(n ast.Node, visit func(to, e ast.Expr)) {
	switch n := n.(type) {
	case *ast.AssignStmt:
		for i, e := range n.Rhs {
			visit(n.Lhs[i], e)
		}
	case *ast.ValueSpec:
		for i, e := range n.Values {
			visit(n.Names[i], e)
		}
	case *ast.RangeStmt:
		if n.Value != nil {
			visit(n.Value, n.X)
		}
	}
}

// returnsText reports whether the first result of a function, which may be nil, is a string or a list of them.
func returnsText(f *ast.FuncDecl) bool {
	return f != nil && f.Type.Results != nil && lastName(f.Type.Results.List[0].Type) == "string"
}

func returnsWarnings(f *ast.FuncDecl) bool { return returnsText(f) && holders.MatchString(f.Name.Name) }

func firstResult(f *ast.FuncDecl, r *ast.ReturnStmt) ast.Expr {
	if len(r.Results) > 0 {
		return r.Results[0]
	}
	if names := f.Type.Results.List[0].Names; len(names) > 0 {
		return names[0]
	}
	return nil
}

// lastName returns the name of a variable, a field, a function or a type without what qualifies it, or "".
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.ArrayType:
		return lastName(e.Elt)
	case *ast.IndexExpr:
		return lastName(e.X)
	}
	return ""
}
