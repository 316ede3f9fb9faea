package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
)

//go:embed tests.txt
var marksFile string

// test is a top-level test. tests.txt explains the marks.
type test struct {
	pkg, name string // e2e/node, TestReset
	file      string // e2e/node/stop_test.go
	tagged    bool   // its file has the build tag e2e

	smoke, race, long, slow, early, alone, strict, skip bool
}

func (t *test) String() string { return t.pkg + " " + t.name }

func (t *test) isOnVirtualMachine() bool { return t.pkg == "e2e/vm" }

// suite is all tests of the module, in the order of their files.
type suite []*test

var (
	testFunc = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\(\w+ \*testing\.[TF]\)`)
	e2eTag   = regexp.MustCompile(`(?m)^//go:build e2e\b`)
)

// findTests reads the names of the tests below root.
func findTests(root fs.FS) (suite, error) {
	var all suite
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (d.Name()[0] == '.' || d.Name() == "testdata"):
			return fs.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, path)
		head, _, _ := bytes.Cut(text, []byte("\npackage "))
		for _, m := range testFunc.FindAllSubmatch(text, -1) {
			t := &test{pkg: filepath.Dir(path), name: string(m[1]), file: path, tagged: e2eTag.Match(head)}
			t.long = t.isOnVirtualMachine()
			all = append(all, t)
		}
		return err
	})
	return all, err
}

// find returns a test, or for a subtest its parent. It returns nil if there is none.
func (s suite) find(pkg, name string) *test {
	name, _, _ = strings.Cut(name, "/")
	for _, t := range s {
		if t.pkg == pkg && t.name == name {
			return t
		}
	}
	return nil
}

// mark applies the lines of tests.txt.
func (s suite) mark(text string) error {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 0 {
			if err := s.markLine(words); err != nil {
				return fmt.Errorf("hack/tiers/tests.txt:%d: %w", i+1, err)
			}
		}
	}
	return nil
}

func (s suite) markLine(words []string) error {
	if len(words) < 3 {
		return fmt.Errorf("want MARK PACKAGE TEST..., got %q", strings.Join(words, " "))
	}
	for _, name := range words[2:] {
		t := s.find(words[1], name)
		if t == nil {
			return fmt.Errorf("%s has no test %s", words[1], name)
		}
		marks := map[string]*bool{"smoke": &t.smoke, "race": &t.race, "early": &t.early,
			"long": &t.long, "slow": &t.slow, "alone": &t.alone, "strict": &t.strict, "skip": &t.skip}
		mark, ok := marks[words[0]]
		if !ok {
			return fmt.Errorf("unknown mark %q; there are smoke, race, long, slow, early, alone, strict and skip", words[0])
		}
		*mark = true
	}
	return nil
}

// endToEnd returns those tests that the unit tests leave out and for which keep returns true.
func (s suite) endToEnd(keep func(*test) bool) []*test {
	var chosen []*test
	for _, t := range s {
		if (t.tagged || t.slow) && keep(t) {
			chosen = append(chosen, t)
		}
	}
	return chosen
}
