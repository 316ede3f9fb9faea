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
	{Name: "reasons, not sentences", Check: shipped(checkErrorTexts)},
	{Name: "one file per kind", Check: shipped(checkKindFile)},
	{Name: "words", Check: checkWords},
	{Name: "exported things are documented", Check: shipped(checkDocs)},
	{Name: "nothing unfinished", Check: shipped(checkUnfinished)},
	{Name: "gofmt", Check: checkFormat},
	{Name: "package comment", CheckTree: checkPackageComment},
	{Name: "top folder", CheckTree: checkTop},
	{Name: "plain folders", Check: checkPlainFolders},
}

// layers says what the non-test files of a folder may import from this module, besides packages below the folder itself. The longest
// matching folder counts. A trailing /* includes everything below. Only the folders of unlayered may be missing here.
var layers = map[string][]string{
	"apis/meta":                           {},
	"apis/v1":                             {"apis/meta"},
	"apis/rpc":                            {"apis/meta", "apis/v1", "runtime/store", "runtime/host"}, // the wire: how requests of the store and of hosts travel
	"runtime/durable":                     {},
	"runtime/internal/compat":             {"apis/*"},
	"runtime/internal/backup/target":      {"runtime/textfile"},
	"runtime/internal/machine/datadisk":   {"runtime/durable"},
	"runtime/internal/delay":              {},
	"runtime/internal/nilmap":             {},
	"runtime/internal/osfile":             {},
	"runtime/internal/chans":              {},
	"runtime/internal/kdf":                {},
	"runtime/internal/delta":              {},
	"runtime/internal/kinds":              {"apis/*"},
	"runtime/internal/sites/fleet":        {"apis/*", "runtime/store"},
	"runtime/internal/machine/listeners":  {},
	"runtime/internal/machine/shortage":   {"apis/*", "runtime/host"},
	"runtime/internal/machine/noinotify":  {},
	"runtime/internal/machine/idle":       {},
	"runtime/internal/machine/reserve":    {"runtime/durable"},
	"runtime/internal/network/ipam":       {"runtime/host"},
	"runtime/internal/logs/export":        {"apis/*", "runtime/textfile"},
	"runtime/internal/network/neighbours": {"runtime/host", "runtime/host/netif"},
	"runtime/internal/trust":              {},
	"runtime/internal/volume/pool":        {"apis/*", "runtime/durable", "runtime/host/volumes"},
	"runtime/internal/volume/xfsimage":    {"apis/*", "runtime/durable"},
	"runtime/internal/winfs":              {},
	"runtime/internal/network/proxy":      {},
	"runtime/internal/sites/relay":        {"apis/*", "runtime/durable", "runtime/textfile"},
	"runtime/internal/backup/repository":  {"runtime/durable", "runtime/encryption", "runtime/mirror", "runtime/volumebackup"},
	"runtime/internal/upgrade/release":    {"apis/*", "runtime/durable", "runtime/host", "runtime/signature", "runtime/textfile"},
	"runtime/internal/retry":              {"runtime/store"},
	"runtime/internal/listwatch":          {"apis/*", "runtime/store"},
	"runtime/internal/machine/diskhealth": {"apis/*"},
	"runtime/internal/volume/standby":     {"apis/*", "runtime/host"},
	"runtime/internal/network/routing":    {"apis/*"},
	"runtime/internal/volume/fsxattr":     {},
	"runtime/internal/volume/reflink":     {},
	"runtime/internal/volume/blocks":      {"runtime/durable", "runtime/mirror"},
	"runtime/internal/upgrade":            {"apis/*"},
	"runtime/internal/upgrade/guard":      {"apis/*", "runtime/durable"},
	"runtime/internal/machine/stall":      {},
	"runtime/mirror":                      {"runtime/durable"},
	"runtime/audit":                       {"runtime/durable"},
	"runtime/boltfile":                    {"runtime/durable"},
	"runtime/store":                       {"apis/*", "runtime/durable", "runtime/store"},
	"runtime/client":                      {"apis/*", "runtime/store", "apis/rpc", "runtime/host"}, // the words on the wire; how logs are asked for
	"runtime/control":                     {"apis/meta", "runtime/store"},
	"runtime/control/controltest":         {"apis/*", "runtime/store", "runtime/store/memstore", "runtime/control/*"},
	"runtime/etcd":                        {"apis/*", "runtime/boltfile", "runtime/durable", "runtime/store", "runtime/store/etcdstore"},
	"runtime/access":                      {"apis/*", "runtime/control", "runtime/pki", "runtime/store"},
	"runtime/server":                      {"apis/*", "runtime/access", "runtime/manifest", "runtime/store", "runtime/host"},
	"runtime/server/distribution":         {"runtime/host"},
	"runtime/apistore":                    {"apis/*", "runtime/store"},
	"runtime/uplink":                      {"apis/*", "runtime/client", "runtime/pki", "runtime/store"},
	"runtime/textfile":                    {},
	"runtime/signature":                   {},
	"runtime/bundle":                      {"apis/meta", "runtime/durable", "runtime/signature"},
	"runtime/git":                         {"apis/meta", "apis/v1", "runtime/signature"},
	"runtime/compose":                     {"apis/*", "runtime/manifest", "runtime/textfile"},
	"runtime/loader":                      {"apis/*", "runtime/bundle", "runtime/compose", "runtime/kubernetes", "runtime/manifest", "runtime/store", "runtime/textfile"},
	"runtime/kubernetes":                  {"apis/*", "runtime/manifest", "runtime/store"},
	"runtime/gitops":                      {"apis/*", "controllers/gitops", "runtime/git", "runtime/loader", "runtime/manifest", "runtime/sets", "runtime/sops", "runtime/store"},
	"runtime/sets":                        {"apis/*", "controllers/sets", "runtime/apistore", "runtime/control", "runtime/encryption", "runtime/kubernetes", "runtime/manifest", "runtime/store"},
	"runtime/webhook":                     {"apis/*", "controllers/notifications", "runtime/control"},
	"runtime/issuers":                     {"apis/*", "controllers/certificates"},
	"runtime/issuers/pebbletest":          {"apis/*", "runtime/issuers"},
	"runtime/sops":                        {"apis/*", "runtime/encryption", "runtime/kubernetes", "runtime/loader", "runtime/manifest", "runtime/store", "runtime/textfile"},
	"runtime/trial":                       {"apis/*", "runtime/store"},
	"runtime/manifest":                    {"apis/*", "runtime/store", "runtime/textfile"},
	"runtime/pki":                         {"apis/*", "runtime/durable", "runtime/store", "runtime/encryption", "runtime/textfile"},
	"runtime/encryption":                  {"runtime/textfile"},
	"runtime/backup":                      {"apis/*", "runtime/durable", "runtime/store", "runtime/encryption"},
	"runtime/volumebackup":                {"runtime/mirror", "runtime/encryption"},
	"runtime/volumetar":                   {"runtime/volumebackup"},
	"runtime/internal/backup/restore":     {"apis/*", "runtime/durable", "runtime/encryption", "runtime/host", "runtime/host/volumes", "runtime/volumebackup"},
	"runtime/why":                         {"apis/*", "runtime/store", "runtime/control", "runtime/manifest"},
	"runtime/host":                        {"apis/*", "runtime/boltfile", "runtime/durable", "runtime/host", "runtime/host/freezer", "runtime/host/leases", "runtime/host/shares", "runtime/host/systemd", "runtime/host/volumes", "runtime/mirror", "runtime/textfile"},
	"runtime/host/backups":                {"apis/*", "runtime/durable", "runtime/host", "runtime/host/volumes", "runtime/encryption", "runtime/volumebackup"},
	"runtime/host/floating":               {"runtime/host", "runtime/host/daemon", "runtime/host/internal/arp", "runtime/host/netif"},
	"runtime/host/floating/election":      {},
	"runtime/host/fake":                   {"apis/*", "runtime/host", "runtime/host/floating/election", "runtime/internal/machine/shortage"},
	"runtime/host/leases":                 {},
	"runtime/host/netif":                  {},
	"runtime/host/network":                {"apis/*", "runtime/host", "runtime/host/netif", "runtime/host/nftables", "runtime/host/nftables/isolation", "runtime/host/nftables/nft"},
	"runtime/host/network/internal/lan":   {"apis/*", "runtime/host", "runtime/host/internal/arp", "runtime/host/netif", "runtime/host/network/netns", "runtime/host/nftables/nft"},
	"runtime/host/nftables":               {"apis/*", "runtime/host", "runtime/host/daemon", "runtime/host/netif", "runtime/host/nftables/nft"},
	"runtime/host/daemon":                 {},
	"runtime/host/systemd":                {},
	"runtime/host/firewall":               {"apis/*", "runtime/host", "runtime/host/netif", "runtime/host/nftables", "runtime/host/nftables/nft"},
	"runtime/host/dns":                    {"apis/*", "runtime/host", "runtime/host/daemon"},
	"runtime/host/ingress":                {"apis/*", "runtime/host", "runtime/host/daemon"},
	"runtime/host/wireguard":              {"apis/*", "runtime/durable", "runtime/host", "runtime/host/daemon", "runtime/host/netif", "runtime/host/nftables"},
	"runtime/membership": {
		"apis/*", "controllers/nodes", "runtime/access", "runtime/backup", "runtime/client", "runtime/durable", "runtime/encryption",
		"runtime/etcd", "runtime/host/volumes", "runtime/pki", "runtime/server", "runtime/store", "runtime/why",
	},
	// The node puts the parts together. Its own parts, below, know neither it nor more than their job needs.
	"runtime/check": {
		"apis/*", "runtime/client", "runtime/host", "runtime/host/containerd", "runtime/host/containerd/cgroups", "runtime/host/firewall",
		"runtime/host/netif", "runtime/host/network/*", "runtime/host/nftables/loadbalancer", "runtime/host/wireguard",
		"runtime/host/dns", "runtime/membership", "runtime/node/nodeaddr", "runtime/server",
	},
	"runtime/node": {
		"apis/*", "controllers/agent/node", "controllers/events", "controllers/jobs", "controllers/reconciler", "controllers/registry", "controllers/scheduler",
		"runtime/access", "runtime/apistore", "runtime/backup", "runtime/client", "runtime/control", "runtime/etcd", "runtime/gitops",
		"runtime/host/ingress",
		"runtime/host", "runtime/host/backups", "runtime/host/containerd", "runtime/host/daemon", "runtime/host/firewall", "runtime/host/floating", "runtime/host/leases", "runtime/host/netif",
		"runtime/host/network", "runtime/host/systemd", "runtime/host/volumes", "runtime/host/wireguard", "runtime/manifest",
		"runtime/membership", "runtime/pki", "runtime/server", "runtime/store", "runtime/store/cachestore", "runtime/textfile",
		"runtime/encryption", "runtime/node/*", "runtime/sets", "runtime/uplink", "runtime/why",
	},
	"runtime/node/agent": {
		"apis/*", "controllers/agent/*", "controllers/images", "controllers/registry", "runtime/control", "runtime/encryption", "runtime/host",
		"runtime/host/backups", "runtime/host/floating", "runtime/host/volumes",
		"runtime/host/containerd/*", "runtime/host/dns", "runtime/host/firewall", "runtime/host/ingress", "runtime/host/netif", "runtime/host/network", "runtime/host/nftables/*",
		"runtime/host/ledger", "runtime/host/systemd", "runtime/host/wireguard", "runtime/node/diskspace", "runtime/node/metrics", "runtime/pki", "runtime/server",
		"runtime/store",
	},
	"runtime/node/leader": {
		"apis/*", "controllers/events", "controllers/nodes", "controllers/registry", "controllers/scheduler", "controllers/secrets", "controllers/vip",
		"runtime/control", "runtime/encryption", "runtime/gitops", "runtime/membership", "runtime/node/metrics", "runtime/pki", "runtime/sets", "runtime/store", "runtime/trial",
		"runtime/webhook", "runtime/issuers", "controllers/notifications", "runtime/internal/backup/sitebackups",
	},
	"runtime/node/bundles": {
		"apis/*", "runtime/bundle", "runtime/client", "runtime/control", "runtime/durable", "runtime/host", "runtime/manifest", "runtime/pki",
		"runtime/loader", "runtime/server", "runtime/sets", "runtime/signature", "runtime/sops", "runtime/store",
	},
	"runtime/node/hosts": {
		"apis/*", "runtime/client", "runtime/host", "runtime/host/containerd", "runtime/node/imagecopies", "runtime/node/imagepeers", "runtime/store",
	},
	"runtime/internal/backup/site": {"apis/*"},
	"runtime/internal/backup/sitebackups": {
		"apis/*", "controllers/agent/backupseries", "controllers/backuptargets", "runtime/access", "runtime/backup",
		"runtime/encryption", "runtime/host", "runtime/host/volumes", "runtime/store",
	},
	"runtime/internal/sites/link": {"apis/*", "runtime/encryption", "runtime/store"},
	"runtime/internal/sites/fleet/notifier": {
		"apis/*", "controllers/notifications", "runtime/durable", "runtime/store", "runtime/textfile", "runtime/webhook",
	},
	"runtime/internal/sites/summary": {"apis/*", "runtime/control", "runtime/store", "runtime/why"},
	"runtime/internal/logs/nodelog":  {"apis/rpc"},
	"runtime/internal/machine/nodeops": {
		"apis/*", "runtime/access", "runtime/host", "runtime/host/systemd", "runtime/server", "runtime/store",
	},
	"runtime/internal/logs/finder": {
		"apis/*", "runtime/control", "runtime/host", "runtime/manifest", "runtime/store", "runtime/why",
	},
	"runtime/node/auditlog":       {"runtime/audit", "runtime/client", "runtime/server", "runtime/store", "runtime/why"},
	"runtime/node/clusterbackup":  {"apis/*", "controllers/agent/backupseries", "runtime/backup", "runtime/control", "runtime/encryption", "runtime/server", "runtime/store"},
	"runtime/node/debuginfo":      {"runtime/host", "runtime/host/dns", "runtime/server"},
	"runtime/node/diskspace":      {"apis/*", "runtime/durable", "runtime/host"},
	"runtime/node/imagecopies":    {"apis/*", "runtime/apistore", "runtime/host", "runtime/store"},
	"runtime/node/imagedir":       {"runtime/durable", "runtime/host", "runtime/host/containerd/treetar", "runtime/manifest"},
	"runtime/node/imagepeers":     {"apis/*", "runtime/host", "runtime/host/containerd/registry", "runtime/pki", "runtime/store"},
	"runtime/node/kiosk":          {"apis/*", "runtime/control", "runtime/loader", "runtime/manifest", "runtime/sets", "runtime/sops", "runtime/store"},
	"runtime/node/metrics":        {"apis/*", "runtime/control", "runtime/host", "runtime/host/dns", "runtime/host/ingress", "runtime/host/nftables/loadbalancer", "runtime/store", "runtime/why"},
	"runtime/node/nodeaddr":       {"runtime/host/netif"},
	"runtime/sim":                 {"apis/*", "runtime/store", "runtime/store/memstore", "runtime/control/*", "runtime/host", "runtime/host/fake", "runtime/sets", "runtime/trial", "controllers/*"},
	"controllers":                 {"apis/*", "runtime/control", "runtime/why", "controllers/internal/*"},
	"controllers/agent":           {"apis/*", "runtime/control", "runtime/host", "controllers/agent/internal/*", "controllers/internal/trigger"},
	"controllers/agent/backups":   {"apis/*", "runtime/control", "runtime/host", "controllers/agent/backupseries", "controllers/internal/trigger"},
	"controllers/agent/snapshots": {"apis/*", "runtime/control", "runtime/host", "controllers/agent/backupseries", "controllers/internal/trigger"},
	"controllers/agent/runs":      {"apis/*", "runtime/control", "runtime/host", "controllers/internal/*"},
	"controllers/registry":        {"apis/*", "runtime/control", "runtime/host", "controllers/*"},
}

// parts are the packages in runtime/internal that are above the API, the membership and the controllers. Only the node and other parts
// import them, or a layer that names one. All other packages there are libraries, which any package in runtime may import.
var parts = inFolder("runtime/internal", `part api api/explain cluster cluster/controlplane images network volume upgrade/runner
	backup backup/sitebackups logs logs/finder machine machine/nodeops sites sites/fleet/notifier sites/summary`)

// belowLibraries is all that the layer of a library may name, besides other libraries.
var belowLibraries = []string{
	"apis/*", "runtime/durable", "runtime/encryption", "runtime/host", "runtime/host/netif", "runtime/host/volumes", "runtime/mirror",
	"runtime/signature", "runtime/store", "runtime/textfile", "runtime/volumebackup",
}

// The limits of runtime/node leave room for a few more parts.
const maxNodeMethods, maxNodeImports = 18, 56

// unlayered are the top folders whose packages may import anything.
var unlayered = words("cmd e2e hack manifests")

// sharedTrees lists the layers whose parts may import each other. In all others a folder may import only what is below it or listed.
var sharedTrees = []string{"runtime/server", "runtime/manifest", "runtime/etcd", "runtime/pki", "runtime/sim", "runtime/host/containerd"}

// externalImports says which folders may import other modules, by prefix, so that each module has one place. Tests that look at the machine
// from outside (e2e, hack) are free.
var externalImports = []struct {
	prefix string
	only   []string
}{
	{"go.etcd.io/", []string{"runtime/store/etcdstore", "runtime/etcd", "runtime/boltfile", "runtime/host/containerd"}},
	{"github.com/containerd/", []string{"runtime/host/containerd"}},
	{"github.com/opencontainers/runc", nil},
	{"golang.zx2c4.com/", []string{"runtime/check", "runtime/host/wireguard"}},
	{"github.com/google/nftables", []string{"runtime/check", "runtime/host/firewall", "runtime/host/nftables", "runtime/host/network"}},
	{"github.com/vishvananda/", []string{"runtime/check", "runtime/host/floating", "runtime/host/netif", "runtime/host/network", "runtime/host/nftables", "runtime/host/wireguard"}},
	{"github.com/google/go-containerregistry", nil},
	{"github.com/go-git/", []string{"runtime/git"}},
	{"github.com/compose-spec/", []string{"runtime/compose"}},
	{"sigs.k8s.io/kustomize/", []string{"runtime/loader"}},
	{"github.com/minio/", []string{"runtime/internal/backup/target"}},
	{"go.opentelemetry.io/proto/", []string{"runtime/internal/logs/export"}},
	{"github.com/pkg/sftp", []string{"runtime/internal/backup/target"}},
	{"filippo.io/age", []string{"runtime/sops"}},
	{"github.com/hiddeco/sshsig", []string{"runtime/signature"}},
	{"github.com/cilium/ebpf", []string{"runtime/host/dns"}},
	{"github.com/miekg/dns", []string{"runtime/host/dns"}},
	{"github.com/coreos/go-systemd/v22/dbus", []string{"runtime/host/systemd"}},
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

func inFolder(folder, list string) (dirs []string) {
	for name := range strings.FieldsSeq(list) {
		dirs = append(dirs, folder+"/"+name)
	}
	return dirs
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
