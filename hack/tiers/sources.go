package main

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"strings"
)

// source is what one Go file or script uses.
type source struct {
	path    string
	imports []string // directories of this module
	paths   []string // files and directories that it names
	embeds  []string
	isMain  bool
	tagged  bool          // it has the build tag e2e
	decls   []declaration // of a test file
}

// declaration is a function, method, type, variable or constant at the top level of a test file.
type declaration struct {
	file        *source
	names, uses []string
	paths       []string
}

func (s *source) dir() string  { return path.Dir(s.path) }
func (s *source) isGo() bool   { return path.Ext(s.path) == ".go" }
func (s *source) isTest() bool { return strings.HasSuffix(s.path, "_test.go") }

var (
	// fromRoot matches a path in the repository.
	fromRoot      = regexp.MustCompile(`\b(?:apis|cmd|controllers|e2e|hack|manifests|runtime)/[\w./*-]*`)
	scriptComment = regexp.MustCompile(`(?m)(^|\s)#.*`)
)

// readSources reads the module's Go files, whatever their build tags, and the scripts in hack.
func readSources(root fs.FS) (all []*source, err error) {
	err = fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if d.IsDir() {
			_, noModule := fs.Stat(root, path.Join(name, "go.mod"))
			if d.Name()[0] == '.' || d.Name() == "testdata" || noModule == nil {
				return fs.SkipDir
			}
			return nil
		}
		isScript := strings.HasPrefix(name, "hack/") && path.Ext(name) == ""
		if !d.Type().IsRegular() || !isScript && path.Ext(name) != ".go" {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if isScript {
			all = append(all, parseScript(name, text))
		} else {
			all = append(all, parseGo(name, text))
		}
		return err
	})
	return all, err
}

func parseScript(name string, text []byte) *source {
	s := &source{path: name}
	for _, named := range fromRoot.FindAll(scriptComment.ReplaceAll(text, nil), -1) {
		s.paths = append(s.paths, beforeWildcard(string(named)))
	}
	return s
}

// parseGo returns as much as it can read of a file. The compiler reports the errors of syntax.
func parseGo(name string, text []byte) *source {
	head, _, _ := bytes.Cut(text, []byte("\npackage "))
	s := &source{path: name, tagged: e2eTag.Match(head)}
	// A string in the product that looks like a path is not one of the repository.
	isForTests := s.isTest() || strings.HasSuffix(s.dir(), "test")
	readsRepository := isForTests || strings.HasPrefix(name, "e2e/") || strings.HasPrefix(name, "hack/")
	mode := parser.SkipObjectResolution
	if !readsRepository {
		mode |= parser.ImportsOnly
	}
	file, _ := parser.ParseFile(token.NewFileSet(), name, text, mode)
	s.isMain = file.Name.Name == "main"
	for _, spec := range file.Imports {
		if dir, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module); ok {
			s.imports = append(s.imports, dir)
		}
	}
	for line := range bytes.Lines(text) {
		patterns, ok := bytes.CutPrefix(bytes.TrimSpace(line), []byte("//go:embed "))
		if !ok {
			continue
		}
		for pattern := range strings.FieldsSeq(string(patterns)) {
			s.embeds = append(s.embeds, beforeWildcard(path.Join(s.dir(), strings.TrimPrefix(pattern, "all:"))))
		}
	}
	for _, decl := range file.Decls {
		d := s.parseDeclaration(decl)
		s.paths = append(s.paths, d.paths...)
		if s.isTest() {
			s.decls = append(s.decls, d)
		}
	}
	return s
}

func (s *source) parseDeclaration(decl ast.Decl) declaration {
	d := declaration{file: s}
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		d.names = []string{decl.Name.Name}
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.ImportSpec:
				return d
			case *ast.TypeSpec:
				d.names = append(d.names, spec.Name.Name)
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					d.names = append(d.names, name.Name)
				}
			}
		}
	}
	for n := range ast.Preorder(decl) {
		switch n := n.(type) {
		case *ast.Ident:
			d.uses = append(d.uses, n.Name)
		case *ast.BasicLit:
			text, _ := strconv.Unquote(n.Value)
			if named, ok := s.pathIn(text); ok {
				d.paths = append(d.paths, named)
			}
		}
	}
	return d
}

// pathIn returns the file or directory of the repository that a string names.
func (s *source) pathIn(text string) (named string, ok bool) {
	text = strings.TrimPrefix(text, "./")
	switch {
	case text == "../": // more likely a link or an input than the directory of all packages beside this one
		return "", false
	case strings.HasPrefix(text, "../") || strings.HasPrefix(text, "testdata"):
		named = beforeWildcard(path.Join(s.dir(), text))
	case text != "" && fromRoot.FindString(text) == text:
		named = beforeWildcard(text)
	default:
		return "", false
	}
	// Unit tests name the root to read the source. End-to-end tests and their helpers name it to build there.
	readsSource := s.isTest() && !s.tagged
	return named, named != "." || readsSource
}

// beforeWildcard returns a path, or for a pattern the directory in which it begins to match.
func beforeWildcard(pattern string) string {
	if at := strings.IndexAny(pattern, "*%"); at >= 0 {
		return path.Dir(pattern[:at])
	}
	return path.Clean(strings.TrimSuffix(pattern, "..."))
}

// scope has the declarations in the test files of one package, by name. Methods of different types may share a name.
type scope map[string][]declaration

// reachedFrom returns the declarations that a test may use, directly or not. It goes by names alone, so it errs towards
// too many.
func (s scope) reachedFrom(test string) (reached []declaration) {
	waiting, seen := []string{test, "TestMain", "init"}, map[string]bool{}
	for len(waiting) > 0 {
		name := waiting[len(waiting)-1]
		waiting = waiting[:len(waiting)-1]
		if seen[name] {
			continue
		}
		seen[name] = true
		for _, d := range s[name] {
			reached = append(reached, d)
			waiting = append(waiting, d.uses...)
		}
	}
	return reached
}
