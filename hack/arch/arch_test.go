package arch

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// TestSource checks Warren's source against every rule.
func TestSource(t *testing.T) {
	tree, err := Load(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	if len(tree.Files) < 20 {
		t.Fatalf("read only %d files: is this the top of the module?", len(tree.Files))
	}
	for _, rule := range Rules {
		t.Run(rule.Name, func(t *testing.T) {
			for _, finding := range rule.Findings(tree) {
				t.Error(finding)
			}
		})
	}
}

// A violation is a small source that breaks one rule in one place, and a similar one that does not.
type violation struct {
	rule, path, bad string
	want            string // part of the finding
	okPath, ok      string // allowed; okPath defaults to path
}

var violations = []violation{
	{rule: "layers", path: "apis/meta/a.go", bad: `import "warren.io/warren/apis/v1"`, want: "may not import apis/v1", ok: `import "time"`},
	{rule: "layers", path: "apis/meta/a.go", bad: `import "sigs.k8s.io/yaml"`, want: "standard library only", okPath: "apis/v1/a.go"},
	{rule: "layers", path: "runtime/internal/a/a.go", bad: `import "warren.io/warren/runtime/api/server"`,
		want: "runs upward", okPath: "runtime/node/a/a.go"},
	{rule: "layers", path: "runtime/host/network/dns/a.go", bad: `import "warren.io/warren/runtime/store"`,
		want: "may not import runtime/store", okPath: "runtime/host/network/dns/a_test.go"},
	{rule: "the node only lists parts", path: "runtime/node/a.go", bad: strings.Repeat("func (n *Node) f() {}\n", maxNodeMethods+1),
		want: "subject's part", ok: strings.Repeat("func (n *Node) f() {}\n", maxNodeMethods)},
	{rule: "the node only lists parts", path: "runtime/node/a.go", bad: ownImports(maxNodeImports + 1), want: "subject's part",
		ok: ownImports(maxNodeImports)},
	{rule: "layers", path: "new/a.go", want: "in no layer", okPath: "hack/new/a.go"},
	{rule: "outside modules", path: "runtime/api/server/a.go", bad: `import "go.etcd.io/etcd/client/v3"`, want: "go.etcd.io", okPath: "runtime/store/etcdstore/a.go"},
	{rule: "outside modules", path: "cmd/warren/a.go", bad: `import "github.com/containerd/containerd/v2/client"`, want: "containerd", okPath: "runtime/host/containers/shim/a.go"},
	{rule: "outside modules", path: "runtime/host/volumes/a.go", bad: `import "github.com/google/nftables/expr"`, want: "nftables", okPath: "runtime/host/network/nftables/a.go"},
	{rule: "outside modules", path: "runtime/host/volumes/a.go", bad: `import "github.com/vishvananda/netlink"`, want: "vishvananda", okPath: "runtime/host/network/a.go"},
	{rule: "outside modules", path: "runtime/host/network/dns/a.go", bad: `import "golang.zx2c4.com/wireguard/wgctrl"`, want: "zx2c4", okPath: "runtime/host/network/wireguard/a.go"},
	{rule: "controllers touch only resources", path: "controllers/vip/a.go", bad: `import "net/http"`, want: "net/http", ok: `import "net/netip"`},
	{rule: "controllers touch only resources", path: "controllers/vip/a.go", bad: `import "math/rand/v2"`, want: "math/rand/v2", okPath: "runtime/control/a.go"},
	{rule: "controllers touch only resources", path: "controllers/vip/a.go", bad: `import "crypto/rand"`, want: "crypto/rand", ok: `import "crypto/sha256"`},
	{rule: "controllers touch only resources", path: "controllers/vip/a.go", bad: `import "os/exec"`, want: "os/exec", okPath: "controllers/vip/a_test.go"},
	{rule: "controllers touch only resources", path: "controllers/vip/a.go", bad: `var x = time.Now()`, want: "tx.Now()", ok: `var x = time.Second`},
	{rule: "controllers touch only resources", path: "controllers/vip/a.go", bad: `func f() { go f() }`, want: "goroutine", ok: `func f() { f() }`},
	{rule: "writers are declared", path: "runtime/node/a.go", bad: `func f() { s.Commit(ctx, op) }`, want: "Commit writes",
		okPath: "runtime/node/cluster/events.go"},
	{rule: "writers are declared", path: "runtime/control/a.go", bad: `func f() { e.Store.Commit(ctx, ops...) }`, want: "Commit writes",
		okPath: "runtime/store/a/a.go"},
	{rule: "writers are declared", path: "controllers/vip/a.go", bad: `func f() { plan.Commit(ctx, to) }`, want: "Commit writes",
		ok: `func f() { txn.Commit(); use(status.Commit) }`},
	{rule: "writers are declared", path: "cmd/warren/a.go", bad: "import \"warren.io/warren/runtime/manifest\"\nvar f = manifest.Apply",
		want: "manifest.Apply writes", okPath: "cmd/warrenctl/a.go"},
	{rule: "writers are declared", path: "runtime/node/a.go", bad: "import m \"warren.io/warren/runtime/manifest\"\nvar _, _ = m.Apply(ctx)",
		want: "manifest.Apply writes", okPath: "runtime/node/a_test.go"},
	{rule: "no history", path: "runtime/a/a.go", bad: `const old = "0.2.1"`, want: "migration", okPath: "runtime/a/format.go"},
	{rule: "no history", path: "runtime/a/a.go", bad: `// It is as in 0.2.2.`, want: "migration",
		okPath: "runtime/store/migrations/a.go"},
	{rule: "no history", path: "runtime/a/a.go", bad: `const doc = "Since 0.2.2."`, want: "migration",
		ok: `const address = "192.0.2.1"`},
	{rule: "features, not versions", path: "runtime/a/a.go", bad: `var b = n.Status.Version < "0.3"`,
		want: "v1.Supports", ok: `var b = n.Status.Version == ""`},
	{rule: "features, not versions", path: "runtime/a/a.go", bad: `var b = strings.HasPrefix(n.Status.Version, "0.2")`,
		want: "v1.Supports", ok: `var s = n.Status.Version + " is old"`},
	{rule: "features, not versions", path: "runtime/a/a.go", bad: `var r = meta.ReleaseOf(n.Status.Version)`,
		want: "unconfirmed", ok: `var r = v1.EffectiveRelease(n)`},
	{rule: "features, not versions", path: "runtime/a/a.go", bad: `var b = slices.Contains(n.Status.Features, f)`,
		want: "unconfirmed", ok: `var b = v1.Supports(n, f)`},
	{rule: "reasons, not sentences", path: "runtime/a/a.go", bad: `var b = strings.Contains(err.Error(), "is full")`,
		want: "a type or a reason", okPath: "runtime/a/messages.go"},
	{rule: "reasons, not sentences", path: "runtime/a/a.go", bad: `var b = strings.HasPrefix(t.Status.Message, "waits")`,
		want: "a type or a reason", okPath: "runtime/a/messages.go"},
	{rule: "reasons, not sentences", path: "runtime/a/a.go", bad: `var _, b, _ = strings.Cut(c.Message, until)`,
		want: "a type or a reason", ok: `var b = strings.Contains(answer, c.Message)`},
	{rule: "reasons, not sentences", path: "runtime/a/a.go", bad: `var b = until.MatchString(c.Message)`,
		want: "a type or a reason", okPath: "runtime/a/messages.go"},
	{rule: "reasons, not sentences", path: "runtime/a/a.go", bad: `var b = c.Message == "waits"`,
		want: "a type or a reason", ok: `var b = c.Message == "" || c.Message != was.Message`},
	{rule: "one file per kind", path: "apis/v1/secret.go", bad: `type Config = meta.Resource[ConfigSpec, ConfigStatus]`, want: "belongs in config.go",
		okPath: "apis/v1/config.go"},
	{rule: "words", path: "runtime/a/a.go", bad: `type TaskManager struct{}`, want: `"manager"`, ok: `type Task struct{}`},
	{rule: "words", path: "runtime/a/a.go", bad: `type schemeOptions struct{}`, want: `"scheme"`, ok: `type schemes struct{}`},
	{rule: "exported things are documented", path: "runtime/a/a.go", bad: `func F() {}`, want: "F has no comment", ok: "// F is.\nfunc F() {}"},
	{rule: "exported things are documented", path: "runtime/a/a.go", bad: `func (T[A]) F() {}`, want: "F has no comment", ok: "func (t[A]) F() {}"},
	{rule: "exported things are documented", path: "runtime/a/a.go", bad: `type T int`, want: "type T", ok: `func (t T) String() string { return "" }`},
	{rule: "exported things are documented", path: "runtime/a/a.go", bad: `const A = 1`, want: "A has no comment", ok: "// These are.\nconst (\n\tA = 1\n)"},
	{rule: "nothing unfinished", path: "runtime/a/a.go", bad: "// TO" + "DO: more", want: "finish it", ok: "// todos are a kind of fruit"},
	{rule: "nothing unfinished", path: "runtime/a/a.go", bad: `var e = errors.New("Not` + ` implemented")`, want: "finish it", okPath: "runtime/a/a_test.go"},
	{rule: "long conditions", path: "runtime/a/a.go", bad: strings.Repeat("var _ = a && b || c && d\n", maxLongConditions+1),
		want: "a name", ok: strings.Repeat("var _ = a && b || c\n", maxLongConditions+1)},
	{rule: "gofmt", path: "runtime/a/a.go", bad: "var  x int", want: "gofmt", ok: "var x int"},
	{rule: "package comment", path: "runtime/a/a.go", bad: "-package a", want: "no package comment", ok: "var x int"},
	{rule: "package comment", path: "e2e/a_test.go", bad: "-package a", want: "no package comment", ok: "var x int"},
	{rule: "layers", path: "controllers/a/a.go", bad: `import "warren.io/warren/runtime/explain/why"`, want: "only words",
		ok: `import "warren.io/warren/runtime/policy/health"`},
	{rule: "controllers touch only resources", path: "runtime/policy/health/a.go", bad: `var x = time.Now()`, want: "tx.Now()",
		okPath: "runtime/explain/rollouts/a.go"},
	{rule: "one rule for unset clocks", path: "runtime/a/a.go", bad: `var t = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)`,
		want: "meta.IsClockSet", okPath: "apis/meta/a.go"},
	{rule: "one rule for unset clocks", path: "runtime/a/a.go", bad: `var t = time.Unix(1700000000, 0)`, want: "meta.IsClockSet",
		ok: `var t = time.Unix(0, 0)`},
	{rule: "one rule for unset clocks", path: "controllers/a/a.go", bad: `var b = now.Year() < first`, want: "meta.IsClockSet",
		ok: `var b = now.Year() == then.Year()`},
	{rule: "top folder", path: "pkg/a.go", bad: "", want: "pkg", okPath: "hack/a/a.go"},
	{rule: "plain folders", path: "runtime/a.go", bad: "", want: "not a package", okPath: "runtime/a/a.go"},
}

func ownImports(count int) (source string) {
	for i := range count {
		source += fmt.Sprintf("import \"%sruntime/p%d\"\n", module, i)
	}
	return source
}

func TestEveryRuleBites(t *testing.T) {
	for i, b := range violations {
		t.Run(fmt.Sprint(i, " ", b.rule), func(t *testing.T) {
			rule := ruleNamed(t, b.rule)
			found := rule.Findings(treeOf(t, b.path, b.bad))
			if len(found) != 1 || !strings.Contains(found[0], b.want) {
				t.Errorf("found %q, want one finding with %q", found, b.want)
			}
			if b.okPath == "" {
				b.okPath = b.path
			} else if b.ok == "" {
				b.ok = b.bad
			}
			if found := rule.Findings(treeOf(t, b.okPath, b.ok)); len(found) != 0 {
				t.Errorf("found %q in what is allowed", found)
			}
		})
	}
	for _, rule := range Rules {
		if !hasViolation(rule.Name) {
			t.Errorf("no case shows that rule %q bites", rule.Name)
		}
	}
}

// TestLeftOut checks that the rules ignore what go ignores.
func TestLeftOut(t *testing.T) {
	for _, path := range []string{"runtime/a/testdata/b.go", ".build/b.go", "bin/b.go", "runtime/_old/b.go", "runtime/a/b.txt"} {
		if tree := treeOf(t, path, "var  x int"); len(tree.Files) != 0 {
			t.Errorf("%s was read", path)
		}
	}
}

func ruleNamed(t *testing.T, name string) Rule {
	t.Helper()
	for _, rule := range Rules {
		if rule.Name == name {
			return rule
		}
	}
	t.Fatalf("no rule %q", name)
	return Rule{}
}

func hasViolation(rule string) bool {
	for _, b := range violations {
		if b.rule == rule {
			return true
		}
	}
	return false
}

// treeOf returns a tree of one file with a documented package clause unless the source brings its own after a "-".
func treeOf(t *testing.T, path, source string) *Tree {
	t.Helper()
	whole, own := strings.CutPrefix(source, "-")
	if !own {
		whole = "// Package a is an example.\npackage a\n\n" + source
	}
	all := fstest.MapFS{path: {Data: []byte(strings.TrimRight(whole, "\n") + "\n")}}
	tree, err := Load(all)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}
