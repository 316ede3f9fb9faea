package arch

import (
	"os"
	"strings"
	"testing"
)

func TestImports(t *testing.T) {
	const allowed, upward = "", "runs upward"
	for _, c := range []struct{ dir, imported, want string }{
		{"apis/v1", "runtime/store", upward},
		{"runtime/internal/new", "apis/meta", allowed},
		{"runtime/internal/new", "runtime/store", upward},
		{"runtime/store", "runtime/api/access", upward},
		{"runtime/client", "runtime/cluster/uplink", upward},
		{"runtime/manifest", "controllers/events", upward},
		{"runtime/node", "cmd/warrenctl/help", upward},
		{"runtime/node/new", "runtime/api/server", allowed},
		{"runtime/node/new", "controllers/events", allowed},
		{"runtime/addons/new", "runtime/node", allowed},
		{"runtime/node", "runtime/addons/new", upward},
		{"controllers/registry", "controllers/addons/new", "imports no add-on"},

		{"controllers/vip", "controllers/scheduler", "only in the store"},
		{"controllers/internal/new", "controllers/scheduler", "only in the store"},
		{"controllers/registry", "controllers/scheduler", allowed},
		{"controllers/vip", "controllers/vip/internal/new", allowed},
		{"controllers/vip/internal/new", "controllers/vip/internal/other", allowed},
		{"controllers/vip/internal/new", "runtime/control", allowed},
		{"controllers/vip/internal/new", "runtime/store", "works on resources"},
		{"controllers/vip", "runtime/host", "resources only"},
		{"controllers/reconciler", "runtime/explain/why", "only words"},
		{"controllers/reconciler", "runtime/explain/rollouts", "only words"},
		{"runtime/policy/health", "runtime/explain/why", "only words"},
		{"controllers/scheduler", "runtime/policy", allowed},
		{"controllers/reconciler", "runtime/policy/health", allowed},
		{"runtime/explain/why", "runtime/policy/health", allowed},
		{"controllers/agent/tasks", "runtime/host", allowed},
		{"controllers/agent/tasks", "runtime/host/volumes", "interface of the host"},

		{"runtime/control", "apis/v1", "knows no kind"},
		{"runtime/control/controltest", "apis/v1", allowed},
		{"runtime/host/network/dns", "runtime/store", "no way to the store"},
		{"runtime/host/network/dns", "runtime/store/durable", allowed},
		{"runtime/cluster/membership", "runtime/host/containers", "only the node"},
		{"runtime/api/server", "runtime/store/etcd", "without an etcd member"},
		{"cmd/warrenctl", "runtime/node", "does not contain a node"},
		{"cmd/warren", "runtime/node", allowed},
	} {
		got := whyNot(c.dir, c.imported)
		if (got == allowed) != (c.want == allowed) || !strings.Contains(got, c.want) {
			t.Errorf("whyNot(%s, %s) = %q, want %q", c.dir, c.imported, got, c.want)
		}
	}
}

// A ban that names a folder which has moved would silently ban nothing.
func TestPatternsNameFolders(t *testing.T) {
	lists := []packages{mayNameDates}
	for _, layer := range layers {
		lists = append(lists, layer.members)
	}
	for _, ban := range bans {
		lists = append(lists, ban.importers, ban.exempt, ban.banned, ban.allowed)
	}
	for _, list := range lists {
		for _, pattern := range list.patterns() {
			if _, err := os.Stat("../../" + strings.TrimSuffix(pattern, "/...")); err != nil {
				t.Error(err)
			}
		}
	}
}
