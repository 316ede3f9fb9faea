package arch

import (
	"go/ast"
	"slices"
)

// committers lists the files and folders that may commit to a store. All other code changes the cluster in a controller's transaction,
// so that `warrenctl graph` shows every writer but the handlers of requests.
var committers = struct {
	// wrappers pass on the commits of their callers.
	wrappers []string
	// handlers commit while a client waits for the answer.
	handlers []string
	// declared commit in the background. Each belongs to the contract of that name in controllers/registry, which has Commits.
	declared map[string][]string
	// others have no store of a cluster, or play its users.
	others []string
}{
	wrappers: []string{"runtime/api/access/reports.go", "runtime/manifest/customkinds/guard.go",
		"runtime/control/engine.go", "runtime/store", "runtime/client/store.go", "runtime/api/admission/guard.go", "runtime/api/access/kinds.go",
		"runtime/api/access/policy.go", "runtime/explain/why/recorder.go", "runtime/manifest/plan.go", "runtime/cluster/uplink/uplink.go",
		"runtime/client/deltas.go", "runtime/api/access/technician.go", "runtime/api/access/serviceview.go", "runtime/manifest/cleanup.go",
		"runtime/cluster/removal/store.go", "runtime/manifest/unfilled/guard.go", "runtime/api/boundary",
		"runtime/api/admission",
	},
	handlers: []string{
		"runtime/api/server/writer.go", "runtime/addons/gitops/webhook.go", "runtime/pki/issuer.go", "runtime/pki/login.go",
		"runtime/node/images/imagecopies/records.go", "runtime/pki/keylogin.go", "runtime/addons/sites/fleet/revocation.go",
		"runtime/cluster/removal/recorder.go", "runtime/manifest/override.go", "runtime/api/server/http_write.go",
		"runtime/pki/invite.go", "runtime/pki/signon.go", "runtime/pki/browser.go",
		"runtime/api/server/http_apply.go", "runtime/api/server/http_restart.go",
		"runtime/addons/sites/enrollment/finish.go", // the one apply of site approve, which follows it from afar
	},
	declared: map[string][]string{
		"bootstrap":    {"runtime/node/controlplane/open.go", "runtime/pki/authority.go"},
		"datakey":      {"runtime/cluster/membership/datakey.go", "runtime/pki/autolock.go"},
		"identity":     {"runtime/cluster/membership/member.go"},
		"machine":      {"runtime/node/cluster/events.go", "runtime/node/cluster/absence.go"},
		"relay-link":   {"runtime/addons/sites"},
		"sets":         {"runtime/addons/gitops/sets/apply.go", "runtime/addons/gitops/sets/project.go"},
		"trials":       {"runtime/addons/trials/trial.go"},
		"gitops":       {"runtime/addons/gitops/sets/submit.go", "runtime/addons/gitops/sets/content.go"},
		"kiosk":        {"runtime/addons/gitops/sets/submit.go", "runtime/addons/gitops/sets/content.go", "runtime/addons/gitops/sets/sets.go"},
		"bundle-files": {"runtime/addons/gitops/bundles/bundles.go", "runtime/addons/gitops/bundles/submit.go"},

		"unapplied-files":    {"runtime/addons/sites/enrollment/unapplied.go"},
		"manager-conditions": {"runtime/node/controlplane/conditions.go"},
	},
	others: []string{"runtime/host/images", "runtime/host/containers", "runtime/api/server/distribution", "runtime/api/server/blobs.go", "runtime/api/access/project_registry.go",
		"runtime/cluster/uplink/recovered.go", // its commit is empty
		"runtime/sim", "cmd/warrenctl", "e2e", "hack"},
}

// allCommitters returns all paths in committers.
func allCommitters() []string {
	c := committers
	all := slices.Concat(c.wrappers, c.handlers, c.others)
	for _, paths := range c.declared {
		all = append(all, paths...)
	}
	return all
}

func checkCommits(f *File) []string {
	if slices.ContainsFunc(allCommitters(), func(path string) bool { return below(f.Path, path) }) {
		return nil
	}
	return commitsIn(f)
}

// commitsIn finds calls of a method Commit, and uses of manifest.Apply. It has no types to go by, but a store's Commit takes a context,
// unlike those of etcd and git.
func commitsIn(f *File) []string {
	const advice = "write in a controller, or declare a contract and list the file in hack/arch/commits.go"
	manifest := ""
	f.Imports(func(imported string, own bool, at ast.Node) {
		if !own || imported != "runtime/manifest" {
			return
		}
		manifest = "manifest"
		if alias := at.(*ast.ImportSpec).Name; alias != nil {
			manifest = alias.Name
		}
	})
	return inspect(f, func(n ast.Node) string {
		switch n := n.(type) {
		case *ast.CallExpr:
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Commit" && len(n.Args) > 0 {
				return f.At(n, "Commit writes to the cluster: %s", advice)
			}
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok && pkg.Name == manifest && n.Sel.Name == "Apply" {
				return f.At(n, "manifest.Apply writes to the cluster: %s", advice)
			}
		}
		return ""
	})
}
