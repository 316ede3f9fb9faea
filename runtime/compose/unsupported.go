package compose

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/tree"
)

// refusedKeys maps keys without an equivalent to the way on. Without such a key the service would lack data or protection.
var refusedKeys = map[string]string{
	"jobs":   "write a Job or a CronJob beside the file: warrenctl help jobs",
	"models": "no models are run here; make a service that does",

	"services.*.provider":       "only Docker Compose runs providers; name the address of what it provides in environment",
	"services.*.models":         "no models are run here; make a service that does",
	"services.*.use_api_socket": "mount /var/run/docker.sock instead, which is read-only here",
	"services.*.volumes_from":   "name the volumes themselves, in both services",
	"services.*.pre_start":      "make a service of it, and depends_on it with condition: service_completed_successfully",
	"services.*.post_start":     "make a service of it that depends_on this one",

	"secrets.*.driver":          "write file or environment, or create the secret first, with external: true",
	"secrets.*.template_driver": "nothing fills it in",
	"configs.*.template_driver": "nothing fills it in",
}

// keyWarnings maps the keys that are left out, and that a program may miss, to a reason.
var keyWarnings = map[string]string{
	"services.*.cgroup":         "tasks have cgroups of their own",
	"services.*.cpu_rt_period":  "tasks get no real-time budget",
	"services.*.cpu_rt_runtime": "tasks get no real-time budget",
	"services.*.external_links": "services of other projects are found as SERVICE.PROJECT",
	"services.*.umask":          "it is that of the image",

	"services.*.deploy.resources.reservations.generic_resources": "write devices",
}

// minorWarnings is like keyWarnings, for the keys without which the programs work.
var minorWarnings = map[string]string{
	"services.*.annotations":      "nothing reads them here",
	"services.*.blkio_config":     "disks are shared without weights and limits",
	"services.*.cgroup_parent":    "tasks have cgroups of their own",
	"services.*.credential_spec":  "it is for Windows",
	"services.*.domainname":       "the name of a service has no domain",
	"services.*.isolation":        "it is for Windows",
	"services.*.mem_swappiness":   "it is that of the node",
	"services.*.memswap_limit":    "it is that of the node",
	"services.*.oom_kill_disable": "a task that needs more memory than is available is killed",
	"services.*.oom_score_adj":    "to say who gives way in a shortage, write x-warren: {priority: 10}",
	"services.*.userns_mode":      "users of tasks are those of the node",

	"services.*.deploy.rollback_config":  "a rollback uses the settings of the update",
	"services.*.networks.*.ipv6_address": "tasks reach each other over IPv4",
}

// patterns makes the library look for these keys.
func patterns() (all []loader.UnsupportedAttributePattern) {
	for _, table := range []map[string]string{refusedKeys, keyWarnings, minorWarnings} {
		for path := range table {
			all = append(all, loader.UnsupportedAttributePattern{Path: tree.Path(path), Detect: isSet})
		}
	}
	return all
}

// isSet reports whether a value differs from the default.
func isSet(value any) bool {
	switch v := value.(type) {
	case nil:
		return false
	case bool:
		return v
	case string:
		return v != "" && v != "private" && v != "shareable"
	case []any:
		return len(v) > 0
	case map[string]any:
		return len(v) > 0
	}
	return true
}

// dot is how the library writes a dot of a name within a path.
const dot = "👻"

// unsupported reports the keys that the library has found.
func (c *converter) unsupported(all []loader.UnsupportedAttribute) {
	for _, found := range all {
		path := strings.Split(string(found.Path), ".")
		for i := range path {
			path[i] = strings.ReplaceAll(path[i], dot, ".")
		}
		if reason := reasonIn(refusedKeys, found.Path); reason != "" {
			c.refuse(path, "has no equivalent here, and cannot be left out: %s", reason)
		} else if reason := reasonIn(keyWarnings, found.Path); reason != "" {
			c.warn(path, "is left out: %s", reason)
		} else {
			c.warnMinor(path, "is left out: %s", reasonIn(minorWarnings, found.Path))
		}
	}
}

func reasonIn(table map[string]string, key tree.Path) string {
	for pattern, reason := range table {
		if key.Matches(tree.Path(pattern)) {
			return reason
		}
	}
	return ""
}
