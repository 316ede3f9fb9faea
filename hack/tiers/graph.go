package main

import (
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// node is something that a change can affect.
type node struct {
	kind kind
	name string
}

type kind int

const (
	pathNode     kind = iota // a file, or any file below a directory
	packageNode              // the code of a package, without its tests
	subjectNode              // what real nodes do in one subject of the map
	unitNode                 // the unit tests of a package
	endToEndNode             // one end-to-end test
)

var (
	// settings decide how every package is compiled.
	settings = []string{"go.mod", "go.sum", "hack/env"}
	// builders make the programs and the image that end-to-end tests run.
	builders = []string{"hack/build/warren", "hack/build/assets", "hack/hello"}
)

// everyTest and noSubject stand for subjects. The first has all tests on real nodes, and the second those that subjects.txt leaves out.
const everyTest, noSubject = "every test", "no subject"

// graph says what uses what in the repository.
type graph struct {
	users    map[node][]node
	packages map[string]bool // the directories with Go files
	product  map[string]bool // the packages in the programs that users get
	tests    map[node]*test
}

func newGraph(root fs.FS, all suite, subjects string) (*graph, error) {
	sources, err := readSources(root)
	if err != nil {
		return nil, err
	}
	g := &graph{users: map[node][]node{},
		packages: map[string]bool{}, product: map[string]bool{}, tests: map[node]*test{}}
	g.findProduct(sources)
	scopes := map[string]scope{}
	for _, s := range sources {
		g.addSource(s)
		if scopes[s.dir()] == nil {
			scopes[s.dir()] = scope{}
		}
		for _, d := range s.decls {
			for _, name := range d.names {
				scopes[s.dir()][name] = append(scopes[s.dir()][name], d)
			}
		}
	}
	for _, t := range all.endToEnd(func(*test) bool { return true }) {
		g.addTest(t, scopes[t.pkg].reachedFrom(t.name))
	}
	return g, g.addSubjects(root, all, subjects)
}

// add records that user uses the nodes of a kind that have these names.
func (g *graph) add(user node, k kind, names ...string) {
	for _, name := range names {
		used := node{k, name}
		if list := g.users[used]; len(list) == 0 || list[len(list)-1] != user {
			g.users[used] = append(list, user)
		}
	}
}

func (g *graph) findProduct(sources []*source) {
	imports := map[string][]string{}
	var waiting []string
	for _, s := range sources {
		if s.isGo() && !s.isTest() {
			imports[s.dir()] = append(imports[s.dir()], s.imports...)
			if s.isMain && !isTooling(s.dir()) {
				waiting = append(waiting, s.dir())
			}
		}
	}
	for ; len(waiting) > 0; waiting = waiting[1:] {
		if dir := waiting[0]; !g.product[dir] {
			g.product[dir] = true
			waiting = append(waiting, imports[dir]...)
		}
	}
}

func (g *graph) addSource(s *source) {
	if s.isGo() {
		g.packages[s.dir()] = true
	}
	var user node
	switch {
	case !s.isGo():
		user = node{pathNode, s.path}
		g.add(user, packageNode, s.dir()) // the scripts in hack/package use the files beside them
	case !s.isTest():
		user = node{packageNode, s.dir()}
	case s.tagged:
		return // addTest knows which tests use the file
	default:
		user = node{unitNode, s.dir()}
		g.add(user, packageNode, s.dir())
		g.add(user, pathNode, s.path, path.Join(s.dir(), "testdata"))
		g.add(user, pathNode, settings...)
	}
	g.add(user, packageNode, s.imports...)
	g.add(user, pathNode, s.paths...)
	g.add(user, pathNode, s.embeds...)
}

func nodeOf(t *test) node { return node{endToEndNode, t.String()} }

func (g *graph) addTest(t *test, reached []declaration) {
	user := nodeOf(t)
	g.tests[user] = t
	g.add(user, packageNode, t.pkg)
	g.add(user, pathNode, settings...)
	if t.tagged {
		g.add(user, pathNode, builders...)
	}
	for _, d := range reached {
		g.add(user, packageNode, d.file.imports...)
		g.add(user, pathNode, d.file.path)
		g.add(user, pathNode, d.file.embeds...)
		g.add(user, pathNode, d.paths...)
	}
}

// runsWarren reports whether a test runs the whole program, so that its imports do not say what it depends on.
func (t *test) runsWarren() bool { return t.tagged && strings.HasPrefix(t.pkg, "e2e/") }

func (g *graph) addSubjects(root fs.FS, all suite, text string) error {
	var files []string
	byFile := map[string][]*test{}
	for _, t := range all.endToEnd((*test).runsWarren) {
		if byFile[t.file] = append(byFile[t.file], t); len(byFile[t.file]) == 1 {
			files = append(files, t.file)
		}
	}
	assignments, err := parseSubjects(text, files)
	if err != nil {
		return err
	}
	hasSubject := map[string]bool{}
	for _, a := range assignments {
		k := subjectNode
		if !isSubject(a.subject) {
			if _, err := fs.Stat(root, a.subject); err != nil {
				return fmt.Errorf("hack/tiers/subjects.txt: %s is neither a subject in subjects.go nor a path", a.subject)
			}
			k = pathNode
		}
		for _, file := range a.files {
			hasSubject[file] = true
			for _, t := range byFile[file] {
				g.add(nodeOf(t), k, a.subject)
			}
		}
	}
	for _, t := range all.endToEnd((*test).runsWarren) {
		g.add(nodeOf(t), subjectNode, everyTest)
		if !hasSubject[t.file] {
			g.add(nodeOf(t), subjectNode, noSubject)
		}
	}
	return nil
}

// packageOf returns the package whose code a file is part of, such as a Go file or an embedded page. It returns "" for
// tests, their data, and files outside packages.
func (g *graph) packageOf(file string) string {
	if strings.HasSuffix(file, "_test.go") || strings.Contains(file, "/testdata/") {
		return ""
	}
	for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
		if g.packages[dir] {
			return dir
		}
	}
	return ""
}

// reach returns the start and all that uses it, directly or not, the closest first. It enters only nodes that pass.
func (g *graph) reach(start []node, passes func(node) bool) (reached []node) {
	seen := map[node]bool{}
	for ; len(start) > 0; start = start[1:] {
		if n := start[0]; !seen[n] && passes(n) {
			seen[n] = true
			reached = append(reached, n)
			start = append(start, g.users[n]...)
		}
	}
	return reached
}
