package arch

import (
	"fmt"
	"go/ast"
	"go/token"
)

// checkConditions keeps the number of the product's lines with four or more conditions from rising.
func checkConditions(tree *Tree) []string {
	lines := 0
	for _, f := range tree.Files {
		if isProduct(f) && !f.Test && !f.Generated {
			lines += longConditionsIn(f)
		}
	}
	if lines <= maxLongConditions {
		return nil
	}
	return []string{fmt.Sprintf("%d lines have four or more conditions, want at most %d: give a part of each new one a name",
		lines, maxLongConditions)}
}

func longConditionsIn(f *File) (lines int) {
	const operatorsOfFour = 3
	operators := map[int]int{} // by line
	ast.Inspect(f.AST, func(n ast.Node) bool {
		if e, ok := n.(*ast.BinaryExpr); ok && (e.Op == token.LAND || e.Op == token.LOR) {
			operators[f.fset.Position(e.OpPos).Line]++
		}
		return true
	})
	for _, count := range operators {
		if count >= operatorsOfFour {
			lines++
		}
	}
	return lines
}
