package arch

import (
	"fmt"
	"go/ast"
)

// nodeFolder has the package that lists and supervises the parts of a node.
const nodeFolder = "runtime/node"

// checkNodeSize keeps the logic of subjects out of nodeFolder.
func checkNodeSize(tree *Tree) []string {
	methods, imports := 0, map[string]bool{}
	for _, f := range tree.Files {
		if f.Dir() != nodeFolder || f.Test {
			continue
		}
		f.Imports(func(imported string, own bool, _ ast.Node) {
			if own {
				imports[imported] = true
			}
		})
		for _, decl := range f.AST.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv != nil && receiver(fn) == "Node" {
				methods++
			}
		}
	}
	if methods <= maxNodeMethods && len(imports) <= maxNodeImports {
		return nil
	}
	return []string{fmt.Sprintf("%s: node has %d methods and %d imports of ours, want at most %d and %d: give the code to its subject's part",
		nodeFolder, methods, len(imports), maxNodeMethods, maxNodeImports)}
}
