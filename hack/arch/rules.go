package arch

import (
	"go/ast"
	"strings"
)

// Rule is a rule for the whole source.
type Rule struct {
	Name string
	// Check returns the violations in one file.
	Check func(*File) []string
	// CheckTree is for rules about more than one file.
	CheckTree func(*Tree) []string
}

// Rules is the architecture.
var Rules = []Rule{
	{Name: "layers", Check: shipped(checkLayers)},
	{Name: "the node only lists parts", CheckTree: checkNodeSize},
	{Name: "outside modules", Check: checkOutside},
	{Name: "controllers touch only resources", Check: shipped(checkController)},
	{Name: "writers are declared", Check: shipped(checkCommits)},
	{Name: "features, not versions", Check: shipped(checkVersions)},
	{Name: "no history", Check: shipped(checkReleaseNumbers)},
	{Name: "reasons, not sentences", Check: shipped(checkErrorTexts)},
	{Name: "one rule for unset clocks", Check: shipped(checkDates)},
	{Name: "one file per kind", Check: shipped(checkKindFile)},
	{Name: "words", Check: checkWords},
	{Name: "exported things are documented", Check: shipped(checkDocs)},
	{Name: "nothing unfinished", Check: shipped(checkUnfinished)},
	{Name: "long conditions", CheckTree: checkConditions},
	{Name: "gofmt", Check: checkFormat},
	{Name: "package comment", CheckTree: checkPackageComment},
	{Name: "top folder", CheckTree: checkTop},
	{Name: "plain folders", Check: checkPlainFolders},
}

// The limits of runtime/node leave room for a few more parts.
const maxNodeMethods, maxNodeImports = 21, 48

// maxLongConditions may only fall.
const maxLongConditions = 721

// externalImports says which folders may import other modules, by prefix, so that each module has one place. Tests that look at the machine
// from outside (e2e, hack) are free.
var externalImports = []struct {
	prefix string
	only   []string
}{
	{"go.etcd.io/", []string{"runtime/store", "runtime/host/containers/repair", "runtime/host/images"}},
	{"github.com/containerd/", []string{"runtime/host"}},
	{"github.com/opencontainers/runc", nil},
	{"golang.zx2c4.com/", []string{"runtime/node/check", "runtime/host/network/wireguard"}},
	{"github.com/google/nftables", []string{"runtime/node/check", "runtime/host/network"}},
	{"github.com/vishvananda/", []string{"runtime/node/check", "runtime/host/network"}},
	{"github.com/google/go-containerregistry", nil},
	{"github.com/go-git/", []string{"runtime/addons/gitops/git"}},
	{"github.com/moby/moby/", []string{"runtime/addons/dockerapi"}},
	{"github.com/compose-spec/", []string{"runtime/compose"}},
	{"sigs.k8s.io/kustomize/", []string{"runtime/manifest/loader"}},
	{"github.com/minio/", []string{"runtime/addons/backups/target"}},
	{"go.opentelemetry.io/proto/", []string{"runtime/addons/logship"}},
	{"github.com/pkg/sftp", []string{"runtime/addons/backups/target"}},
	{"github.com/coreos/go-oidc/", []string{"runtime/addons/signon"}},
	{"golang.org/x/oauth2", []string{"runtime/addons/signon"}},
	{"filippo.io/age", []string{"runtime/manifest/sops"}},
	{"github.com/hiddeco/sshsig", []string{"runtime/pki"}},
	{"charm.land/", []string{"cmd/warrenctl/internal/ui"}},
	{"github.com/charmbracelet/", []string{"cmd/warrenctl/internal/ui"}},
	{"github.com/cilium/ebpf", []string{"runtime/host/network"}},
	{"github.com/miekg/dns", []string{"runtime/host/network"}},
	{"github.com/coreos/go-systemd/v22/dbus", []string{"runtime/host/machine/systemd"}},
}

// controllerImports may not be imported below controllers/: networks, the machine, clocks and randomness.
var controllerImports = []string{"net", "math/rand", "crypto/rand", "os", "syscall", "golang.org/x/sys", "google.golang.org/grpc"}

// controllerImportsAllowed are exceptions: values without effects.
var controllerImportsAllowed = []string{"net/netip", "net/url"}

// timeCalls read or wait for this machine's clock; a controller has tx.Now() and Result.After.
var timeCalls = words("Now Since Until After AfterFunc Sleep Tick NewTimer NewTicker")

// forbiddenWords are not part of the names of packages or types: they say nothing, or have another meaning here (a manager is a role of a
// node).
var forbiddenWords = words("manager informer scheme factory helper util utils common")

// interfaceMethods implement well-known interfaces and need no comment.
var interfaceMethods = words(`String GoString Format Error Unwrap Is As Len Less Swap Read Write Close MarshalJSON UnmarshalJSON
	MarshalText UnmarshalText MarshalYAML UnmarshalYAML ServeHTTP Write Enabled Handle WithAttrs WithGroup`)

// topEntries are the files and folders at the top. Names with a leading dot are free, bin is built.
var topEntries = words("cmd controllers apis runtime manifests hack e2e go.mod go.sum Makefile LICENSE README.md bin")

// plainFolders contain packages but are none themselves.
var plainFolders = words("cmd apis runtime controllers hack manifests")

// shipped limits a check to code that is written and shipped: no tests, nothing generated.
func shipped(check func(*File) []string) func(*File) []string {
	return func(f *File) []string {
		if f.Test || f.Generated {
			return nil
		}
		return check(f)
	}
}

// Findings returns the violations of the rule in a tree.
func (r Rule) Findings(tree *Tree) []string {
	if r.CheckTree != nil {
		return r.CheckTree(tree)
	}
	var found []string
	for _, f := range tree.Files {
		found = append(found, r.Check(f)...)
	}
	return found
}

func words(list string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(list) {
		set[word] = true
	}
	return set
}

// below reports whether dir is top or a folder below it.
func below(dir, top string) bool { return dir == top || strings.HasPrefix(dir, top+"/") }

// inspect visits every node of a file and collects the findings.
func inspect(f *File, visit func(ast.Node) string) []string {
	var found []string
	ast.Inspect(f.AST, func(n ast.Node) bool {
		if n == nil {
			return false
		}
		if finding := visit(n); finding != "" {
			found = append(found, finding)
		}
		return true
	})
	return found
}
