package arch

import (
	"go/ast"
	"slices"
	"strings"
)

// layerOf returns the longest listed folder that contains a folder, or "". A part that is not listed is in the node's layer.
func layerOf(dir string) string {
	if _, listed := layers[dir]; !listed && slices.Contains(parts, dir) {
		return nodeFolder
	}
	layer := ""
	for candidate := range layers {
		if below(dir, candidate) && len(candidate) > len(layer) {
			layer = candidate
		}
	}
	return layer
}

func checkLayers(f *File) []string {
	layer := layerOf(f.Dir())
	if top, _, _ := strings.Cut(f.Dir(), "/"); unlayered[top] {
		return nil
	}
	if layer == "" {
		return []string{f.At(f.AST.Name, "%s is in no layer: say in hack/arch/rules.go what it may import", f.Dir())}
	}
	var found []string
	f.Imports(func(imported string, own bool, at ast.Node) {
		if own && !mayImport(f.Dir(), layer, imported) {
			found = append(found, f.At(at, "%s may not import %s: %s", f.Dir(), imported, whyNot(f.Dir(), layer, imported)))
		}
		if !own && layer == "apis/meta" && !isStandard(imported) {
			found = append(found, f.At(at, "apis/meta imports the standard library only, not %s", imported))
		}
	})
	return found
}

func mayImport(dir, layer, imported string) bool {
	isInternal := below(imported, "runtime/internal")
	switch {
	case slices.Contains(parts, imported):
		return dir == nodeFolder || slices.Contains(parts, dir) || slices.Contains(layers[layer], imported)
	case below(imported, dir):
		return true
	case isInternal && below(dir, "runtime"): // but no way to the store for a package that has none
		return !slices.Contains(layers[layerOf(imported)], "runtime/store") || mayImport(dir, layer, "runtime/store")
	case isLibrary(dir) && !matches(belowLibraries, imported):
		return false
	}
	sharesTree := slices.ContainsFunc(sharedTrees, func(tree string) bool { return below(dir, tree) && below(imported, tree) })
	return sharesTree || matches(layers[layer], imported)
}

func isLibrary(dir string) bool {
	return below(dir, "runtime/internal") && !slices.Contains(parts, dir)
}

func matches(patterns []string, imported string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		tree, all := strings.CutSuffix(pattern, "/*")
		return imported == pattern || all && below(imported, tree)
	})
}

// whyNot explains a refusal of mayImport.
func whyNot(dir, layer, imported string) string {
	switch {
	case slices.Contains(parts, imported):
		return "that is a part of the node, and only " + nodeFolder + " and other parts use it"
	case isLibrary(dir) && !below(imported, "runtime/internal") && !matches(belowLibraries, imported):
		return "a library is below that layer; move the code to its subject's part, which hack/arch/rules.go lists"
	case len(layers[layer]) == 0:
		return "it may import nothing of ours"
	}
	return "it may import " + strings.Join(layers[layer], ", ")
}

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

// checkController checks that a controller deals with resources only.
func checkController(f *File) []string {
	if !below(f.Dir(), "controllers") {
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
