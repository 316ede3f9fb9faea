package arch

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestWarningsAreListed(t *testing.T) {
	tree, err := Load(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	table, err := os.ReadFile("warnings.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, finding := range CheckWarnings(tree, string(table)) {
		t.Error(finding)
	}
}

func TestWarningsAreFound(t *testing.T) {
	const text = "it is late"
	for _, c := range []struct{ source, want string }{
		{`func f() { p.Note("it is " + "late") }`, text},
		{`func f() { p.Note("warning: %s is late", name) }`, "warning: %s is late"},
		{`func f() { p.Printf("warning: it is late\n") }`, `warning: it is late\n`},
		{`func f() { fmt.Fprintln(os.Stderr, "it is late") }`, text},
		{`func f() { fmt.Fprint(p.Err, "it is late") }`, text},
		{`func f() { c.warn(path, late) }; const late = "it is late"`, text},
		{`func f() { for _, s := range g() { p.Note("%s", s) } }; func g() []string { return []string{"it is late"} }`, text},
		{`func f() { p.Note("warning: %v", err) }`, "func f: err"},
		{`func f() { r.Warnings = append(r.Warnings, fmt.Sprintf("it is late")) }`, text},
		{`func LateWarning() string { return "it is late" }`, text},
		{`func f() { c.add(Late, key, "it is late") }; const Late FindingReason = "Late"`, text},
		{`var f = manifest.Finding{Message: "it is late"}`, text},
		{`var f = Answer{Note: "it is late"}`, text},
	} {
		tree, err := Load(fstest.MapFS{"cmd/a/a.go": {Data: []byte("package a; " + c.source)}})
		if err != nil {
			t.Fatal(err)
		}
		if found := CheckWarnings(tree, "# empty"); len(found) != 1 || !strings.HasSuffix(found[0], "\t"+c.want) {
			t.Errorf("%s: findings = %q, want one for %q", c.source, found, c.want)
		}
		if found := CheckWarnings(tree, "A reason.\n\t"+c.want+"\n"); len(found) > 0 {
			t.Errorf("%s is listed, but has the findings %q", c.source, found)
		}
	}
}

func TestWarningsInAStatusAreFound(t *testing.T) {
	const source = `package a
		func f() { tx.Warn(o, "Late", "this is an event"); choice.Fallback = "it is from the cache" }
		func remarks() string { return "it is skipped" }`
	for _, dir := range []string{"controllers/a", "runtime/host/a"} {
		tree, err := Load(fstest.MapFS{dir + "/a.go": {Data: []byte(source)}})
		if err != nil {
			t.Fatal(err)
		}
		if found := CheckWarnings(tree, "A reason.\n\tit is from the cache\n\tit is skipped\n"); len(found) > 0 {
			t.Errorf("%s: findings = %q", dir, found)
		}
	}
}

func TestTableOfWarningsHasNoMistakes(t *testing.T) {
	tree, err := Load(fstest.MapFS{"cmd/a/a.go": {Data: []byte(`package a; func f() { p.Note("it is late") }`)}})
	if err != nil {
		t.Fatal(err)
	}
	for table, want := range map[string]string{
		"A reason.\n\tit is late\n\tit is gone":                  "delete its line",
		"A reason.\n\tit is late\n\nAnother.\n\tit is late":      "listed twice",
		"# The head.\n\n\tit is late":                            "needs a reason",
		"A reason.\n\tit is late\n\nA reason without a message.": "needs a reason",
	} {
		if found := CheckWarnings(tree, table); len(found) != 1 || !strings.Contains(found[0], want) {
			t.Errorf("%q: findings = %q, want one with %q", table, found, want)
		}
	}
}
