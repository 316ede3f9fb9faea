package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// mayNameDates are the packages that may have a fixed date: the one that judges clocks, and those that set up tests.
const mayNameDates packages = `apis/meta runtime/sim/... runtime/control/controltest runtime/store/storetest
	cmd/warrenctl/internal/ctltest runtime/host/volumes/custody/custodytest`

// scheduleFile has a date from which it looks for the first run of a schedule. It compares no clock with it.
const scheduleFile = "apis/v1/schedule.go"

// checkDates keeps the decision whether a clock is set in one place. Any other needs a fixed date or year.
func checkDates(f *File) []string {
	if !isProduct(f) || mayNameDates.has(f.Dir()) || f.Path == scheduleFile {
		return nil
	}
	return inspect(f, func(n ast.Node) string {
		if isFixedDate(n) || comparesYear(n) {
			return f.At(n, "only apis/meta knows from when a date is plausible: use meta.IsClockSet")
		}
		return ""
	})
}

func isFixedDate(n ast.Node) bool {
	call, isCall := n.(*ast.CallExpr)
	if !isCall || len(call.Args) == 0 {
		return false
	}
	first, isLiteral := call.Args[0].(*ast.BasicLit)
	if !isLiteral || len(first.Value) == 1 { // the first seconds of 1970 stand for "long ago"
		return false
	}
	name := types.ExprString(call.Fun)
	if name == "time.Date" {
		return first.Value < "2100" // later years stand for "never"
	}
	return name == "time.Unix" || name == "time.UnixMilli"
}

func comparesYear(n ast.Node) bool {
	e, isBinary := n.(*ast.BinaryExpr)
	if !isBinary || !slices.Contains([]token.Token{token.LSS, token.LEQ, token.GTR, token.GEQ}, e.Op) {
		return false
	}
	return isYear(e.X) || isYear(e.Y)
}

func isYear(e ast.Expr) bool {
	call, isCall := e.(*ast.CallExpr)
	if !isCall {
		return false
	}
	method, isMethod := call.Fun.(*ast.SelectorExpr)
	return isMethod && method.Sel.Name == "Year"
}
