package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
)

// cause is one way in which a changed file affects tests.
type cause struct {
	reason   string
	packages []string // whose unit tests it affects, the closest first
	tests    []*test
}

// readsSource is the reason of the tests that any change affects, because they check rules for the whole source.
const readsSource = "they read the whole source"

// causes returns the ways in which a change to a file, or its removal, affects tests.
func (g *graph) causes(file string) []cause {
	var start []node
	changed, pkg := file, g.packageOf(file)
	if pkg != "" {
		start = append(start, node{packageNode, pkg})
	}
	if pkg != "" && path.Ext(file) == ".go" {
		changed = pkg
	}
	if strings.HasSuffix(file, "_test.go") && !g.isKnown(file) { // other files may have used a removed one
		start = append(start, node{unitNode, path.Dir(file)})
	}
	for name := file; name != "."; name = path.Dir(name) {
		start = append(start, node{pathNode, name})
	}
	all := []cause{
		g.cause("they use "+changed, start...),
		g.cause(readsSource, node{pathNode, "."}),
	}
	// The manual is in the program, but does not change what a node does.
	if !g.product[pkg] || path.Ext(file) == ".md" {
		return all
	}
	for _, subject := range g.subjectsOf(pkg) {
		all = append(all, g.cause(fmt.Sprintf("they test %s, which depends on %s", subject, pkg), node{subjectNode, subject}))
	}
	if isCentral(pkg) {
		return append(all, g.cause("every subject depends on "+pkg, node{subjectNode, everyTest}))
	}
	smoke := g.cause("they are smoke tests, and the program has changed", node{subjectNode, everyTest})
	smoke.tests = slices.DeleteFunc(smoke.tests, func(t *test) bool { return !t.smoke })
	return append(all, smoke, g.cause("hack/tiers/subjects.txt gives them no subject", node{subjectNode, noSubject}))
}

func (g *graph) isKnown(file string) bool { return len(g.users[node{pathNode, file}]) > 0 }

func (g *graph) cause(reason string, start ...node) cause {
	c := cause{reason: reason}
	for _, n := range g.reach(start, func(node) bool { return true }) {
		switch n.kind {
		case unitNode:
			if g.hasUnitTests(n.name) {
				c.packages = append(c.packages, n.name)
			}
		case endToEndNode:
			c.tests = append(c.tests, g.tests[n])
		}
	}
	return c
}

func (g *graph) hasUnitTests(dir string) bool {
	return slices.Contains(g.users[node{packageNode, dir}], node{unitNode, dir})
}

// subjectsOf returns the subject of a package, and those of the packages that import it. It does not follow imports
// through central packages, which tie all subjects together.
func (g *graph) subjectsOf(pkg string) []string {
	subjects := map[string]bool{subjectOf(pkg): true}
	isOfOneSubject := func(n node) bool {
		return n.kind == packageNode && g.product[n.name] && !isCentral(n.name)
	}
	for _, n := range g.reach([]node{{packageNode, pkg}}, isOfOneSubject) {
		subjects[subjectOf(n.name)] = true
	}
	delete(subjects, "")
	return slices.Sorted(maps.Keys(subjects))
}

// selection is what some changes can affect.
type selection struct {
	// causes name each package and test once, under the cause that affects the fewest.
	causes []cause
	tests  []*test // the most affected first
}

// breadth is the higher, the less a cause says about each of its tests.
func (c cause) breadth() int {
	if c.reason == readsSource {
		return math.MaxInt
	}
	return len(c.tests) + len(c.packages)
}

// choose returns what the causes affect.
func choose(causes []cause) selection {
	slices.SortStableFunc(causes, func(a, b cause) int { return cmp.Compare(a.breadth(), b.breadth()) })
	var s selection
	weight, hasPackage := map[*test]float64{}, map[string]bool{}
	for _, c := range causes {
		own := cause{reason: c.reason}
		for _, pkg := range c.packages {
			if !hasPackage[pkg] {
				hasPackage[pkg] = true
				own.packages = append(own.packages, pkg)
			}
		}
		for _, t := range c.tests {
			if weight[t] == 0 {
				s.tests, own.tests = append(s.tests, t), append(own.tests, t)
			}
			weight[t] += 1 / float64(len(c.tests)) // a change that affects few tests says more about each
		}
		if len(own.packages)+len(own.tests) > 0 {
			s.causes = append(s.causes, own)
		}
	}
	slices.SortStableFunc(s.tests, func(a, b *test) int { return cmp.Compare(weight[b], weight[a]) })
	return s
}

// packages returns the chosen packages, and apart from them those that are only chosen because they read the source.
func (s selection) packages() (affected, readers []string) {
	for _, c := range s.causes {
		if c.reason == readsSource {
			readers = append(readers, c.packages...)
		} else {
			affected = append(affected, c.packages...)
		}
	}
	return affected, readers
}

func (g *graph) causesOfAll(files []string) (all []cause) {
	for _, file := range files {
		all = append(all, g.causes(file)...)
	}
	return all
}

// explain prints the chosen tests, and why each was chosen.
func (s selection) explain(out io.Writer) {
	for _, c := range s.causes {
		fmt.Fprintf(out, "Because %s:\n", c.reason)
		printWrapped(out, "unit tests of", c.packages)
		names := map[string][]string{}
		for _, t := range c.tests {
			names[t.pkg] = append(names[t.pkg], t.name)
		}
		for _, pkg := range slices.Sorted(maps.Keys(names)) {
			printWrapped(out, pkg, names[pkg])
		}
	}
}

func printWrapped(out io.Writer, head string, words []string) {
	const width = 120
	if len(words) == 0 {
		return
	}
	line := "  " + head
	for _, word := range words {
		if len(line)+1+len(word) > width {
			fmt.Fprintln(out, line)
			line = "     "
		}
		line += " " + word
	}
	fmt.Fprintln(out, line)
}
