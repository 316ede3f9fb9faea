package compose

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/tree"
)

// unsupported maps keys without an equivalent to a reason. With a leading '!' the file is rejected: without the key the service would
// lack data or protection.
var unsupported = map[string]string{
	"jobs":   "!write a Job or a CronJob beside the file: warrenctl help jobs",
	"models": "!no models are run here; make a service that does",

	"services.*.provider":       "!only Docker Compose runs providers; name the address of what it provides in environment",
	"services.*.models":         "!no models are run here; make a service that does",
	"services.*.use_api_socket": "!mount /var/run/docker.sock instead, which is read-only here",
	"services.*.volumes_from":   "!name the volumes themselves, in both services",
	"services.*.pre_start":      "!make a service of it, and depends_on it with condition: service_completed_successfully",
	"services.*.post_start":     "!make a service of it that depends_on this one",

	"services.*.annotations":      "nothing reads them here",
	"services.*.blkio_config":     "disks are shared without weights and limits",
	"services.*.cgroup":           "tasks have cgroups of their own",
	"services.*.cgroup_parent":    "tasks have cgroups of their own",
	"services.*.cpu_count":        "it is for Windows",
	"services.*.cpu_percent":      "it is for Windows",
	"services.*.cpu_rt_period":    "tasks get no real-time budget",
	"services.*.cpu_rt_runtime":   "tasks get no real-time budget",
	"services.*.credential_spec":  "it is for Windows",
	"services.*.domainname":       "the name of a service has no domain",
	"services.*.external_links":   "services of other projects are found as SERVICE.PROJECT",
	"services.*.isolation":        "it is for Windows",
	"services.*.mem_swappiness":   "it is that of the node",
	"services.*.memswap_limit":    "it is that of the node",
	"services.*.oom_kill_disable": "a task that needs more memory than is available is killed",
	"services.*.oom_score_adj":    "to say who gives way in a shortage, write x-warren: {priority: 10}",
	"services.*.umask":            "it is that of the image",
	"services.*.userns_mode":      "users of tasks are those of the node",

	"services.*.deploy.rollback_config":                          "a rollback uses the settings of the update",
	"services.*.deploy.resources.reservations.generic_resources": "write devices",
	"services.*.networks.*.ipv6_address":                         "tasks reach each other over IPv4",
	"secrets.*.driver":                                           "!write file or environment, or create the secret first, with external: true",
	"secrets.*.template_driver":                                  "!nothing fills it in",
	"configs.*.template_driver":                                  "!nothing fills it in",
}

// patterns makes the library look for these keys.
func patterns() (all []loader.UnsupportedAttributePattern) {
	for path := range unsupported {
		all = append(all, loader.UnsupportedAttributePattern{Path: tree.Path(path), Detect: isSet})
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
		for pattern, text := range unsupported {
			if !found.Path.Matches(tree.Path(pattern)) {
				continue
			}
			if reason, refused := strings.CutPrefix(text, "!"); refused {
				c.refuse(path, "has no equivalent here, and cannot be left out: %s", reason)
			} else {
				c.warn(path, "is left out: %s", text)
			}
		}
	}
}
