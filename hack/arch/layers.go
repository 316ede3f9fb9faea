package arch

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// packages is a list of patterns, separated by spaces. As with go, "dir/..." is a folder and all below it.
type packages string

// layers lists the layers from the bottom up. A package may import from its own layer and from those below it.
// It is in the layer with the most specific pattern for it.
var layers = []struct {
	name    string
	members packages
}{
	{"resources", `apis/...`},
	{"libraries", `runtime/internal/... apis/rpc runtime/store runtime/policy/nodesettings runtime/api/audit runtime/store/boltfile
		runtime/store/durable runtime/encryption runtime/host/volumes/mirror runtime/pki/signature runtime/manifest/textfile runtime/volumebackup
		runtime/volumebackup/volumetar runtime/host runtime/host/machine/freezer runtime/host/volumes/leases runtime/host/network/netif
		runtime/host/volumes apis/meta runtime/store/records runtime/policy/imagechoice runtime/policy/ties
		runtime/policy/checkpoint runtime/policy/provenance runtime/policy/composename runtime/policy/routing
		runtime/policy/skew runtime/compose/upload`},
	{"core", `runtime/control/... runtime/store/... runtime/store/etcd/... runtime/pki/... runtime/backup/...
		runtime/manifest/... runtime/compose/... runtime/kubernetes/... runtime/manifest/loader/... runtime/manifest/sops/...
		runtime/bundle/... runtime/addons/gitops/git/... runtime/policy/why/... runtime/policy/... runtime/cluster/removal
		runtime/api/boundary runtime/api/admission`},
	{"API", `runtime/api/access/... runtime/api/admission/... runtime/client/... runtime/api/server/... runtime/cluster/uplink/...`},
	{"controllers", `controllers/...`},
	// What the controllers decide, these carry out.
	{"effects", `runtime/host/... runtime/addons/gitops/... runtime/addons/ingress/issuers/... runtime/cluster/membership/... runtime/addons/gitops/sets/...
		runtime/addons/trials/... runtime/addons/alerts/...`},
	{"node", `runtime/node/... runtime/node/check/... runtime/sim/...`},
	{"programs", `cmd/... e2e/... hack/... manifests/...`},
}

// controllerPolicy is the policy that controllers may import. Like them, it works on resources only.
const controllerPolicy packages = `runtime/policy apis/meta runtime/policy/health runtime/policy/imagechoice
	runtime/policy/provenance runtime/policy/ties runtime/policy/fence runtime/policy/projects runtime/policy/imagechoice
	runtime/policy/composename runtime/policy/checkpoint runtime/policy/routing runtime/policy/skew`

// bans lists the imports that are wrong although they do not run upward.
var bans = []struct {
	importers, exempt packages
	banned, allowed   packages
	reason            string
}{
	{
		importers: "runtime/control",
		banned:    "apis/... runtime/...",
		allowed:   "apis/meta runtime/store runtime/internal/...",
		reason:    "the engine knows no kind",
	},
	{
		importers: "controllers/... runtime/policy/...",
		banned:    "runtime/policy/why/...",
		reason:    "why only words what has been decided; decisions are below runtime/policy",
	},
	{
		importers: "controllers/...",
		exempt:    "controllers/agent/... controllers/registry",
		banned:    "runtime/...",
		allowed:   "runtime/control runtime/policy/nodesettings " + controllerPolicy,
		reason:    "a controller works on resources only",
	},
	{
		importers: "controllers/agent/... controllers/registry",
		banned:    "runtime/...",
		allowed:   "runtime/control runtime/policy/nodesettings runtime/host " + controllerPolicy,
		reason:    "an agent reaches the machine only through the interface of the host",
	},
	{
		importers: "runtime/host/...",
		banned: `controllers/... runtime/control/... runtime/store/... runtime/client/... runtime/api/server/...
			runtime/cluster/uplink/... runtime/cluster/membership/... runtime/store runtime/store`,
		reason: "the host is told what is wanted, and has no way to the store",
	},
	{
		importers: "runtime/...",
		exempt:    "runtime/host/... runtime/node/... runtime/node/check/...",
		banned:    "runtime/host/...",
		allowed:   "runtime/host runtime/host/fake runtime/host/network/netif runtime/host/volumes",
		reason:    "only the node runs containers and networks",
	},
	{
		importers: "runtime/...",
		exempt:    "runtime/store/etcd/...",
		banned:    "runtime/store/etcdstore",
		reason:    "only runtime/store/etcd opens the store",
	},
	{
		importers: "runtime/...",
		exempt:    "runtime/store/etcd/... runtime/cluster/membership/... runtime/node runtime/node/internal/...",
		banned:    "runtime/store/etcd/...",
		reason:    "code that has a store works without an etcd member",
	},
	{
		importers: "cmd/warrenctl/...",
		banned: `runtime/store/etcd/... runtime/store/etcdstore runtime/host/containers runtime/cluster/membership/...
			runtime/node/...`,
		reason: "warrenctl does not contain a node",
	},
}

// sharedControllers are the controllers whose packages other controllers may use.
const sharedControllers packages = "controllers/addons/backups/backupseries"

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
	if strings.Contains(imported, "/internal/") || sharedControllers.has(imported) {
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
