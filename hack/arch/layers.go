package arch

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// packages is a list of patterns, separated by spaces. As with go, "dir/..." is a folder and all below it.
type packages string

// layers lists the layers from the bottom up, as the README shows them. A package may import from its own layer and from
// those below it. It is in the layer with the most specific pattern for it.
var layers = []struct {
	name    string
	members packages
}{
	{"resources", `apis/...`},
	{"helpers", `runtime/internal/...`},
	{"libraries", `runtime/... apis/rpc`},
	{"controllers", `controllers/...`},
	{"node", `runtime/api/... runtime/cluster/... runtime/node/...`},
	{"add-ons", `runtime/addons/... runtime/sim/...`},
	{"programs", `cmd/... e2e/... hack/... manifests/...`},
}

// addonFolders are the packages that the core does not import.
const addonFolders packages = "runtime/addons/... controllers/addons/..."

// bans lists the imports that are wrong although they do not run upward.
var bans = []struct {
	importers, exempt packages
	banned, allowed   packages
	reason            string
}{
	{
		importers: "runtime/... controllers/...",
		exempt:    addonFolders + " runtime/sim/...",
		banned:    addonFolders,
		reason:    "the core imports no add-on; let it declare what it needs",
	},
	{
		importers: "runtime/control",
		banned:    "apis/... runtime/...",
		allowed:   "apis/meta runtime/store runtime/internal/...",
		reason:    "the engine knows no kind",
	},
	{
		importers: "controllers/... runtime/policy/...",
		banned:    "runtime/explain/...",
		reason:    "that folder only words and judges what has been decided",
	},
	{
		importers: "controllers/...",
		banned:    "runtime/...",
		allowed:   "runtime/control runtime/policy/... runtime/host",
		reason:    "a controller works on resources, and reaches the machine only through the interface of the host",
	},
	{
		importers: "controllers/...",
		exempt:    "controllers/agent/... controllers/addons/... controllers/registry",
		banned:    "runtime/host",
		reason:    "a controller of the leader works on resources only",
	},
	{
		importers: "runtime/host/...",
		banned:    "runtime/control/... runtime/store/... runtime/client",
		allowed:   "runtime/store/durable runtime/store/boltfile",
		reason:    "the host is told what is wanted, and has no way to the store",
	},
	{
		importers: "runtime/...",
		exempt:    "runtime/host/... runtime/node/... runtime/addons/...",
		banned:    "runtime/host/containers/... runtime/host/images/... runtime/host/network/...",
		allowed:   "runtime/host/images/deltas runtime/host/images/imagetar", // formats
		reason:    "only the node runs containers and networks",
	},
	{
		importers: "runtime/...",
		exempt:    "runtime/store/etcd runtime/cluster/membership runtime/node/... runtime/addons/sites runtime/addons/backups",
		banned:    "runtime/store/etcd runtime/store/etcdstore",
		reason:    "code that has a store works without an etcd member",
	},
	{
		importers: "cmd/warrenctl/...",
		banned:    "runtime/store/etcd runtime/store/etcdstore runtime/host/containers runtime/cluster/membership runtime/node/...",
		reason:    "warrenctl does not contain a node",
	},
}

func checkLayers(f *File) []string {
	dir := f.Dir()
	if layerOf(dir) < 0 {
		return []string{f.At(f.AST.Name, "%s is in no layer: add it to one in hack/arch/layers.go", dir)}
	}
	var found []string
	f.Imports(func(imported string, own bool, at ast.Node) {
		switch {
		case dir == "apis/meta" && (own || !isStandard(imported)):
			found = append(found, f.At(at, "%s may not import %s: it uses the standard library only", dir, imported))
		case own:
			if reason := whyNot(dir, imported); reason != "" {
				found = append(found, f.At(at, "%s may not import %s: %s", dir, imported, reason))
			}
		}
	})
	return found
}

// whyNot returns why one of our packages may not import another, or "" if it may.
func whyNot(dir, imported string) string {
	if from, to := layerOf(dir), layerOf(imported); to > from {
		return fmt.Sprintf("that runs upward, from layer %q to %q", layers[from].name, layers[to].name)
	}
	for _, ban := range bans {
		applies := ban.importers.has(dir) && !ban.exempt.has(dir)
		if applies && ban.banned.has(imported) && !ban.allowed.has(imported) {
			return ban.reason
		}
	}
	if couplesControllers(dir, imported) {
		return "controllers meet only in the store; put what they share in controllers/internal"
	}
	return ""
}

// couplesControllers reports whether an import makes one controller depend on another.
func couplesControllers(dir, imported string) bool {
	if !below(dir, "controllers") || !below(imported, "controllers") || dir == "controllers/registry" {
		return false
	}
	// The compiler keeps a controller out of the internal packages of another.
	if strings.Contains(imported, "/internal/") {
		return false
	}
	return !below(imported, dir) && !below(dir, imported)
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(dir string) int {
	index, best := -1, 0
	for i, layer := range layers {
		if score := layer.members.specificity(dir); score > best {
			index, best = i, score
		}
	}
	return index
}

func (p packages) patterns() []string { return strings.Fields(string(p)) }

func (p packages) has(dir string) bool { return p.specificity(dir) > 0 }

// specificity is 0 if no pattern matches dir, higher for a closer folder, and highest for the package's own name.
func (p packages) specificity(dir string) int {
	patterns := p.patterns()
	if slices.Contains(patterns, dir) {
		return len(dir) + 1
	}
	longest := 0
	for _, pattern := range patterns {
		if top, isTree := strings.CutSuffix(pattern, "/..."); isTree && below(dir, top) {
			longest = max(longest, len(top))
		}
	}
	return longest
}
