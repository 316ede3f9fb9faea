package guide

import (
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"

	"warren.io/warren/cmd/warrenctl"
)

const (
	topicDir  = "cmd/warrenctl/help"
	designDir = "hack/design"
	guideDir  = "hack/guide"
)

// repository is what a forge shows: the files that git does not ignore.
type repository struct {
	fs.FS
	files []string
}

func openRepository(t *testing.T) repository {
	t.Helper()
	out, err := exec.Command("git", "-C", "../..", "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		t.Fatal("list the files: ", err)
	}
	r := repository{FS: os.DirFS("../..")}
	for name := range strings.SplitSeq(string(out), "\x00") {
		if info, err := fs.Stat(r, name); err == nil && !info.IsDir() {
			r.files = append(r.files, name)
		}
	}
	return r
}

func (r repository) has(name string) bool {
	return name == "." || slices.ContainsFunc(r.files, func(f string) bool { return f == name || strings.HasPrefix(f, name+"/") })
}

// page is a Markdown file.
type page struct{ links, anchors []string }

var (
	htmlLink    = regexp.MustCompile(`\b(?:href|src|srcset)="([^"]*)"`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN_ -]`)
)

func (r repository) page(t *testing.T, name string) page {
	t.Helper()
	source, err := fs.ReadFile(r, name)
	if err != nil {
		t.Fatal(err)
	}
	var p page
	addHTML := func(html []byte) {
		for _, m := range htmlLink.FindAllSubmatch(html, -1) {
			p.links = append(p.links, string(m[1]))
		}
	}
	tree := parser.New(parser.WithExtensions(extension.NewTableParser())).Parse(source)
	visit(tree, func(n ast.Node) {
		switch n := n.(type) {
		case *ast.Link:
			p.links = append(p.links, n.Destination.Value(source))
		case *ast.Image:
			p.links = append(p.links, n.Destination.Value(source))
		case *ast.AutoLink:
			p.links = append(p.links, n.Destination.Value(source))
		case *ast.RawHTML:
			addHTML(n.Value.Bytes(source))
		case *ast.HTMLBlock:
			addHTML(n.Value.Bytes(source))
		case *ast.Heading:
			p.addAnchor(n, source)
		}
	})
	return p
}

func visit(tree ast.Node, f func(ast.Node)) {
	f(tree)
	for n := tree.FirstChild(); n != nil; n = n.NextSibling() {
		visit(n, f)
	}
}

// addAnchor names a heading as GitHub does: in lower case, without punctuation, with hyphens for spaces, and numbered if it repeats.
func (p *page) addAnchor(heading *ast.Heading, source []byte) {
	var title string
	visit(heading, func(n ast.Node) {
		switch n := n.(type) {
		case *ast.Text:
			title += n.Value.Value(source)
		case *ast.CodeSpan:
			title += n.Value.Value(source)
		}
	})
	base := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
	anchor := base
	for i := 1; slices.Contains(p.anchors, anchor); i++ {
		anchor = fmt.Sprintf("%s-%d", base, i)
	}
	p.anchors = append(p.anchors, anchor)
}

// problem says why a link in a page is broken, or returns "". Links to other sites are never fetched.
func (r repository) problem(t *testing.T, from, link string) string {
	t.Helper()
	u, err := url.Parse(link)
	switch {
	case err != nil || link == "":
		return "is not a URL"
	case (u.Scheme == "http" || u.Scheme == "https") && u.Host != "":
		return ""
	case u.Scheme != "" || u.Host != "" || path.IsAbs(u.Path):
		return "is neither relative nor a web address"
	}
	target := from
	if u.Path != "" {
		target = path.Join(path.Dir(from), u.Path)
	}
	switch {
	case !r.has(target):
		return "names no file"
	case u.Fragment != "" && (path.Ext(target) != ".md" || !slices.Contains(r.page(t, target).anchors, u.Fragment)):
		return "names no heading"
	}
	return ""
}

// isFixture reports whether a file is the input of a test.
func isFixture(name string) bool { return strings.Contains(name, "/testdata/") }

func TestLinks(t *testing.T) {
	r := openRepository(t)
	for _, name := range r.files {
		if path.Ext(name) != ".md" || isFixture(name) {
			continue
		}
		for _, link := range r.page(t, name).links {
			if problem := r.problem(t, name, link); problem != "" {
				t.Errorf("%s: %s %s", name, link, problem)
			}
		}
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	const good = "[a](b.md) [a](#the-warren_info-metric) [a](b.md#set-up) [a](b.md#set-up-1) [a](../d) [a](https://example.com/x) `[a](code.md)`\n\n"
	const bad = "[a](c.md) [a](#set-up) [a](b.md#set-up-2) ![a](c.png) <img src=\"d.png\"> [a](ignored) [a](../../d) [a](/d) [a](https:/x) [a]()"
	r := repository{files: []string{"d/a.md", "d/b.md"}, FS: fstest.MapFS{
		"d/a.md":    {Data: []byte("# The `warren_info` metric?\n\n" + good + bad)},
		"d/b.md":    {Data: []byte("## Set up\n## Set up\n```sh\n# Set up\n```\n")},
		"d/ignored": {},
	}}
	broken := slices.DeleteFunc(r.page(t, "d/a.md").links, func(link string) bool { return r.problem(t, "d/a.md", link) == "" })
	if want := []string{"c.md", "#set-up", "b.md#set-up-2", "c.png", "d.png", "ignored", "../../d", "/d", "https:/x", ""}; !slices.Equal(broken, want) {
		t.Errorf("broken are %q, want %q", broken, want)
	}
}

func TestIndexesLinkEveryPage(t *testing.T) {
	r := openRepository(t)
	for dir, index := range map[string]string{topicDir: topicDir + "/topics.md", designDir: designDir + "/README.md", guideDir: ".github/CONTRIBUTING.md"} {
		linked := map[string]bool{index: true, dir + "/README.md": true}
		for _, link := range r.page(t, index).links {
			file, _, _ := strings.Cut(link, "#")
			linked[path.Join(path.Dir(index), file)] = true
		}
		for _, name := range r.files {
			if path.Dir(name) == dir && path.Ext(name) == ".md" && !linked[name] {
				t.Errorf("%s does not link %s", index, name)
			}
		}
	}
}

var (
	helpReference = regexp.MustCompile(`warrenctl help ([a-z][a-z-]*)`)
	pageReference = regexp.MustCompile(`(?:` + designDir + `|` + guideDir + `|` + topicDir + `)/[\w-]+\.md(?:#[\w-]+)?`)
)

// Messages, comments, scripts and pages refer only to help topics, verbs and design pages that exist.
func TestReferences(t *testing.T) {
	r := openRepository(t)
	for _, name := range r.files {
		if isFixture(name) {
			continue
		}
		content := read(t, "../../"+name)
		for _, reference := range pageReference.FindAllString(content, -1) {
			if problem := r.problem(t, "README.md", reference); problem != "" {
				t.Errorf("%s: %s %s", name, reference, problem)
			}
		}
		if strings.HasSuffix(name, "_test.go") { // tests also ask for help that does not exist
			continue
		}
		for _, m := range helpReference.FindAllStringSubmatch(content, -1) {
			if m[1] != "verbs" && !r.has(topicDir+"/"+m[1]+".md") && warrenctl.Verb(m[1:]) == "" {
				t.Errorf("%s: %s names no topic or verb", name, m[0])
			}
		}
	}
}
