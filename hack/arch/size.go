package arch

import (
	"bytes"
	"go/ast"
)

func checkFileSize(f *File) []string {
	if n := bytes.Count(f.Source, []byte("\n")); n > maxFileLines {
		return []string{f.At(f.AST, "%d lines, at most %d: split it by subject", n, maxFileLines)}
	}
	return nil
}

func checkFunctionSize(f *File) []string {
	return inspect(f, func(n ast.Node) string {
		if fn, ok := n.(*ast.FuncDecl); ok && f.Lines(fn) > maxFunctionLines {
			return f.At(fn, "%s has %d lines, at most %d", fn.Name.Name, f.Lines(fn), maxFunctionLines)
		}
		return ""
	})
}
