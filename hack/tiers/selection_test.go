package main

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// goFile returns a file with the imports of this module, followed by some code.
func goFile(pkg, imports, code string) string {
	text := "package " + pkg + "\n"
	for dir := range strings.FieldsSeq(imports) {
		text += `import _ "` + module + dir + "\"\n"
	}
	return text + code + "\n"
}

func e2eFile(imports, code string) string { return "//go:build e2e\n\n" + goFile("p", imports, code) }

func smallGraph(t *testing.T, subjects string) (*graph, error) {
	t.Helper()
	root := fstest.MapFS{}
	for name, text := range map[string]string{
		"Makefile":                          "",
		"cmd/warren/main.go":                goFile("main", "runtime/node", ""),
		"cmd/warren/main_test.go":           goFile("main", "", ""),
		"runtime/node/a.go":                 goFile("p", "controllers/jobs controllers/gitops controllers/logs runtime/unmapped", ""),
		"runtime/unmapped/a.go":             goFile("p", "", ""),
		"runtime/durable/a.go":              goFile("p", "", ""),
		"controllers/jobplan/a.go":          goFile("p", "", ""),
		"controllers/jobs/a.go":             goFile("p", "controllers/jobplan", ""),
		"controllers/jobs/a_test.go":        goFile("p", "controllers/jobs/jobstest", ""),
		"controllers/jobs/jobstest/a.go":    goFile("p", "", ""),
		"controllers/gitops/a.go":           goFile("p", "controllers/jobplan", `const dir = "manifests/"`),
		"controllers/gitops/a_test.go":      goFile("p", "", `var files = "../../manifests/examples/*.yaml"`),
		"controllers/logs/a.go":             goFile("p", "runtime/durable", ""),
		"controllers/logs/a_e2e_test.go":    e2eFile("", "func TestShipper(t *testing.T) {}"),
		"hack/bench/main.go":                goFile("main", "hack/bench/plot", ""),
		"hack/bench/plot/a.go":              goFile("p", "", ""),
		"hack/build/warren":                 "hack/build/ldflags",
		"hack/image":                        "# unlike hack/other\nhack/fixtures/unpack .build/image",
		"e2e/node/helpers_test.go":          e2eFile("", `func (n node) pull() { run("../../hack/image") }`),
		"e2e/node/jobs_test.go":             e2eFile("", "func TestJobs(t *testing.T) { start() }\nfunc start() { n.pull() }"),
		"e2e/node/logs_e2e_test.go":         e2eFile("", `func TestLogs(t *testing.T) { read("testdata/lines"); build("../..") }`),
		"e2e/node/gitops_test.go":           e2eFile("", `func TestGitOps(t *testing.T) { read("../../cmd/warren/help/gitops.md") }`),
		"e2e/node/smoke_test.go":            e2eFile("", "func TestSmoke(t *testing.T) {}"),
		"e2e/node/forgotten_test.go":        e2eFile("", "func TestForgotten(t *testing.T) {}"),
		"hack/arch/a_test.go":               goFile("p", "", `var root = "../.."`),
		"hack/examples/module/go.mod":       "",
		"hack/examples/module/main_test.go": goFile("main", "controllers/jobs", ""),
	} {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	all, err := findTests(root)
	if err != nil {
		t.Fatal(err)
	}
	if err := all.mark("smoke e2e/node TestSmoke"); err != nil {
		t.Fatal(err)
	}
	return newGraph(root, all, subjects)
}

const smallSubjects = "jobs e2e/node j*\nlogs e2e/node logs\ngitops e2e/node gitops\nnode e2e/node smoke\nMakefile e2e/node smoke\n"

func names(tests []*test) (all []string) {
	for _, t := range tests {
		all = append(all, strings.TrimPrefix(t.name, "Test"))
	}
	return all
}

func TestChangesChooseTests(t *testing.T) {
	g, err := smallGraph(t, smallSubjects)
	if err != nil {
		t.Fatal(err)
	}
	const onNodes = "Forgotten GitOps Jobs Logs Smoke"
	for _, c := range []struct{ what, file, packages, tests string }{
		{"a controller", "controllers/jobs/a.go", "cmd/warren controllers/jobs", "Forgotten Jobs Smoke"},
		{"a package of two subjects", "controllers/jobplan/a.go", "cmd/warren controllers/gitops controllers/jobs", "Forgotten GitOps Jobs Smoke"},
		{"a package with a test as root", "controllers/logs/a.go", "cmd/warren", "Forgotten Logs Shipper Smoke"},
		{"the core", "runtime/node/a.go", "cmd/warren", onNodes},
		{"shared code", "runtime/durable/a.go", "cmd/warren", "Forgotten GitOps Jobs Logs Shipper Smoke"},
		{"a package without a subject", "runtime/unmapped/a.go", "cmd/warren", onNodes},
		{"an embedded file", "controllers/jobs/templates/a.html", "cmd/warren controllers/jobs", "Forgotten Jobs Smoke"},
		{"a helper of unit tests", "controllers/jobs/jobstest/a.go", "controllers/jobs", ""},
		{"a tool", "hack/bench/plot/a.go", "", ""},
		{"a unit test", "controllers/jobs/a_test.go", "controllers/jobs", ""},
		{"a removed unit test", "controllers/jobs/gone_test.go", "controllers/jobs", ""},
		{"data of unit tests", "controllers/jobs/testdata/a.txtar", "controllers/jobs", ""},
		{"an end-to-end test", "e2e/node/logs_e2e_test.go", "", "Logs"},
		{"a helper of one", "e2e/node/helpers_test.go", "", "Jobs"},
		{"data of one", "e2e/node/testdata/lines/1", "", "Logs"},
		{"a page of the help", "cmd/warren/help/gitops.md", "cmd/warren", "GitOps"},
		{"a manifest", "manifests/examples/web.yaml", "controllers/gitops", ""},
		{"a script that a script calls", "hack/fixtures/unpack", "", "Jobs"},
		{"a script in a comment", "hack/other", "", ""},
		{"a file in subjects.txt", "Makefile", "", "Smoke"},
		{"the build", "hack/build/ldflags", "", "Forgotten GitOps Jobs Logs Shipper Smoke"},
		{"the dependencies", "go.mod", "cmd/warren controllers/gitops controllers/jobs hack/arch", "Forgotten GitOps Jobs Logs Shipper Smoke"},
	} {
		chosen := choose(g.causes(c.file))
		affected, readers := chosen.packages()
		if got := strings.Join(slices.Sorted(slices.Values(affected)), " "); got != c.packages {
			t.Errorf("%s chooses the unit tests of %q, want %q", c.what, got, c.packages)
		}
		if !slices.Contains(slices.Concat(affected, readers), "hack/arch") {
			t.Errorf("%s does not choose the tests that read the whole source", c.what)
		}
		if got := strings.Join(slices.Sorted(slices.Values(names(chosen.tests))), " "); got != c.tests {
			t.Errorf("%s chooses %q, want %q", c.what, got, c.tests)
		}
	}
}

func TestSelectionSaysWhy(t *testing.T) {
	g, err := smallGraph(t, smallSubjects)
	if err != nil {
		t.Fatal(err)
	}
	chosen := choose(g.causesOfAll([]string{"runtime/node/a.go", "controllers/jobs/a.go", "controllers/jobs/b.go"}))
	var out strings.Builder
	chosen.explain(&out)
	for _, want := range []string{
		"Because they use controllers/jobs:\n  unit tests of controllers/jobs\n",
		"Because they test jobs, which depends on controllers/jobs:\n  e2e/node TestJobs\n",
		"Because hack/tiers/subjects.txt gives them no subject:\n  e2e/node TestForgotten\n",
		"Because every subject depends on runtime/node:\n  e2e/node TestGitOps TestLogs\n",
	} {
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("want %q once in:\n%s", want, &out)
		}
	}
	if order := names(chosen.tests); slices.Index(order, "Jobs") > slices.Index(order, "GitOps") {
		t.Errorf("order = %v, want the subject before what only the core affects", order)
	}
}

func TestFastStagesComeFirst(t *testing.T) {
	var out strings.Builder
	r := &runner{report: newReport(&out)}
	chosen := choose([]cause{{reason: readsSource, packages: []string{"hack/arch"}}, {packages: []string{"runtime/sim", "p"}}})
	stages, ran := r.unitStages(t.Context(), chosen), []string{}
	for i := range stages {
		stages[i].run = func(name string) {
			if ran = append(ran, name); name == "simulation" {
				r.report.add(&r.report.failure, name)
			}
		}
	}
	r.runStages(stages)
	if want := []string{"unit tests", "simulation"}; !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
	if r.report.summary("tier") || !strings.Contains(out.String(), "after the failure:\n    tests that read the whole source\n    scenarios") {
		t.Errorf("the summary passes, or does not name what was left out:\n%s", &out)
	}
}

func TestStaleSubjectsAreRefused(t *testing.T) {
	for line, want := range map[string]string{
		"\njobs e2e/node gone": "subjects.txt:2: e2e/node has no test file gone",
		"job e2e/node jobs":    "job is neither a subject",
		"jobs e2e/node":        "want SUBJECT PACKAGE FILE",
	} {
		if _, err := smallGraph(t, line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", line, err, want)
		}
	}
}

// unusedByTests are the scripts that only make or people run.
var unusedByTests = []string{
	"hack/build/warrenctl", "hack/fixtures/prepare", "hack/lint/golangci-lint", "hack/lint/govulncheck", "hack/released/files",
	"hack/build/size", "hack/vm/prepare", "hack/bench/delta-layers",
}

// checkInputsHaveTests fails for a script or for test data whose users the selection does not find.
func checkInputsHaveTests(t *testing.T, g *graph) {
	for _, pattern := range []string{"hack/*", "hack/*/*", "e2e/*/testdata/*", "manifests/*/*"} {
		files, _ := fs.Glob(os.DirFS("../.."), pattern)
		for _, file := range files {
			info, err := os.Stat("../../" + file)
			isScript := err == nil && !info.IsDir() && info.Mode()&0o100 != 0
			isSource := strings.HasPrefix(file, "hack/") && !isScript
			if isSource || strings.HasPrefix(file, "e2e/vm/") || slices.Contains(unusedByTests, file) {
				continue
			}
			users := g.causes(file)[0]
			isUser := func(pkg string) bool { return pkg != "hack/tiers" }
			if len(users.tests) == 0 && !slices.ContainsFunc(users.packages, isUser) {
				t.Errorf("a change to %s chooses no test: write its path as one string in the test that uses it", file)
			}
		}
	}
}

// TestSelectionInThisSource fails if the tree or the tests change in a way that the selection does not understand.
func TestSelectionInThisSource(t *testing.T) {
	all := allTests(t)
	g, err := newGraph(os.DirFS("../.."), all, subjectsFile)
	if err != nil {
		t.Fatal(err)
	}
	checkInputsHaveTests(t, g)
	for pkg := range g.product {
		if !isCentral(pkg) && len(g.users[node{subjectNode, subjectOf(pkg)}]) == 0 {
			t.Errorf("no test in subjects.txt has the subject %q of %s", subjectOf(pkg), pkg)
		}
	}
	for _, c := range []struct{ file, chosen, notChosen string }{
		{"controllers/floating/a.go", "e2e/network TestFloatingAddress", "e2e/cluster TestDatabaseMoves"},
		{"controllers/reconciler/a.go", "e2e/secondday TestLongSecondDay", "e2e/ui TestSitesOfARelay"},
		{"runtime/store/a.go", "e2e/ui TestSitesOfARelay", ""},
		{"cmd/warrenctl/help/upgrade.md", "e2e/cluster TestDocumentedDowngrade", "e2e/node TestVerbs"},
		{"hack/package/postinstall", "e2e/packages TestPackage", "e2e/node TestVerbs"},
		{"hack/released/source", "e2e/network TestUpgrade", "runtime/host/network TestNetworksAreApart"},
		{"manifests/examples/gateway/compose.yaml", "e2e/compose TestGatewayExample", "e2e/network TestUpgrade"},
	} {
		var got []string
		for _, x := range choose(g.causes(c.file)).tests {
			got = append(got, x.String())
		}
		if !slices.Contains(got, c.chosen) || slices.Contains(got, c.notChosen) {
			t.Errorf("%s must choose %q and not %q, but chooses %q", c.file, c.chosen, c.notChosen, got)
		}
	}
	if got, _ := choose(g.causes("controllers/floating/a.go")).packages(); !slices.Contains(got, "runtime/sim") {
		t.Errorf("a controller does not choose the simulation, but only %v", got)
	}
}
