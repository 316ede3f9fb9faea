package compose_test

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"

	"warren.io/warren/runtime/manifest"
)

// documented are the values that Docker's manual names for a key, with a wrong one where the set is closed. Each must have
// an effect of its own, or be reported. Those that "=" joins mean the same, and default is the lack of the key. A key is
// the end of a path.
var documented = map[string]string{
	"cgroup":      "default = private | host",
	"ipc":         "default = private = shareable | host | none | service:y | container:y",
	"pid":         "host | service:y | container:y",
	"uts":         "host | wrong",
	"userns_mode": "host | keep-id",
	"isolation":   "'default' | process | hyperv",
	"runtime":     "default = runc = io.containerd.runc.v2 | nvidia | runsc",
	"platform":    "default = linux | linux/amd64 = amd64 | linux/arm64 | linux/arm/v7 | linux/386 | windows | windows/amd64 | wasi/wasm",
	"pull_policy": "always | never | missing = if_not_present | refresh | daily | weekly | every_12h",
	"security_opt": "default = [no-new-privileges] = ['no-new-privileges:true'] | ['no-new-privileges:false'] = [no-new-privileges=0] | " +
		"[no-new-privileges=wrong] | ['seccomp:unconfined'] | [seccomp=a.json] | [apparmor=unconfined] | [apparmor=a] | " +
		"['label:disable'] | ['label:user:a'] | [systempaths=unconfined] | [writable-cgroups=true]",
	"services.x.tmpfs": "[/t] = ['/t:rw,exec,nosuid,nodev'] | ['/t:ro'] | ['/t:size=1m'] | ['/t:mode=700'] | ['/t:uid=7'] | ['/t:gid=7'] | " +
		"['/t:uid=wrong'] | ['/t:noexec'] | ['/t:suid'] | ['/t:nr_inodes=7']",
	"services.x.restart": "default | on-failure | 'no' | always = unless-stopped | on-failure:3 | wrong",
	"permissions":        "default = rw = rwm | r | w",
	"gpus":               "all",
	"gpus.[].driver":     "default = nvidia | amd",
	"devices.[].driver":  "default = nvidia | amd",
	"capabilities":       "default = [gpu] | [compute] | [tpu]",
	"count":              "default | 2 | all",
	"test":               "default | [NONE] | [CMD, b] | [CMD-SHELL, b] = b | [wrong]",
	"logging.driver":     "default = json-file | local | none | journald | syslog | fluentd | gelf | awslogs | splunk",
	"logging.options":    "{max-size: 1m} | {max-size: 1m, max-file: '3'} | {max-file: '3'} | {mode: blocking} | {mode: non-blocking} | {tag: a}",

	"depends_on.x.condition": "default = service_started",
	"network_mode":           "host | none | bridge | 'default' | service:y | container:y",
	"aliases":                "[a] = [A] | ['*.a'] | [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p] | [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q]",
	"links":                  "[y] | ['y:z'] | ['y:*']",
	"networks.x.driver":      "default = bridge = overlay | macvlan | ipvlan | host | weave",
	"networks.x.name":        "a | host | none",
	"ports.[].mode":          "default = ingress | host | wrong",
	"protocol":               "default = tcp | udp | sctp",
	"host_ip":                "default = 0.0.0.0 | 127.0.0.1 | '::' | '::1' | '2001:db8::1'",
	"published":              "81 | 81-90 | wrong",

	"volumes.[].type":  "default = volume | tmpfs",
	"propagation":      "private | rprivate | shared | rshared | slave | rslave",
	"recursive":        "default = enabled",
	"volumes.x.driver": "default = local | rclone",
	"volumes.x.driver_opts": "{type: tmpfs, device: tmpfs} | {type: none, o: bind, device: /a} = {type: none, o: rbind, device: /a} | " +
		"{type: none, o: 'bind,ro', device: /a} | {type: none, o: 'bind,noexec', device: /a} | {type: nfs, o: addr=a, device: ':/b'} | " +
		"{type: cifs, device: //a/b} | {type: cifs, o: addr=192.0.2.1, device: //a/b} | {type: cifs, o: ro, device: //a/b} | " +
		"{type: ext4, device: /dev/a} | {size: 1G}",

	"deploy.mode":                  "replicated | global | replicated-job | global-job | wrong",
	"endpoint_mode":                "default = vip | dnsrr | wrong",
	"update_config.failure_action": "continue | pause | rollback | wrong",
	"restart_policy.condition":     "default = any = always = unless-stopped | none = 'no' | on-failure | wrong",

	"build.network": "host | none",
	"provenance":    "default = false | true | mode=max",
	"sbom":          "default = false | true",
}

// withoutEffect has the keys that change nothing under Docker on Linux either, with the reason.
var withoutEffect = map[string]string{
	"version":                "it is obsolete",
	"services.x.cpu_count":   "it is for Windows",
	"services.x.cpu_percent": "it is for Windows",
	"ports.[].name":          "it is for the reader",
	"app_protocol":           "it is for the reader",
	"consistency":            "it is for Docker Desktop",
	"attachable":             "any container may join a network that is not a swarm's, as any service may here",
}

// observers has the tests that see the effects of keys on real nodes, or else in the simulation. A key stands for all below
// it that has no entry of its own. Those of services are written without "services.x.".
var observers = map[string]string{
	"e2e/compose TestProbe": `name include extends profiles image command entrypoint working_dir user group_add environment env_file
		hostname init tty stdin_open read_only security_opt cap_add cap_drop sysctls ulimits shm_size stop_signal stop_grace_period
		pre_stop restart scale cpus cpuset cpu_shares cpu_quota cpu_period mem_limit mem_reservation pids_limit ipc pid uts
		devices device_cgroup_rules dns dns_opt dns_search extra_hosts links container_name network_mode ports tmpfs
		networks volumes secrets configs deploy.replicas deploy.endpoint_mode deploy.resources deploy.update_config.order`,
	"e2e/compose TestLikeDocker":                 "depends_on",
	"e2e/compose TestSocketLikeDocker":           "labels label_file expose",
	"e2e/compose TestPullPolicyLikeDocker":       "pull_policy",
	"e2e/compose TestImageHealthcheckLikeDocker": "healthcheck",
	// This sees the command line of the builder, on which Docker Compose relies, too.
	"cmd/warrenctl TestScripts": `build.cache_from build.cache_to build.no_cache build.no_cache_filter build.pull build.network build.ssh
		build.entitlements build.privileged build.extra_hosts build.ulimits build.shm_size build.tags build.platforms`,
	"e2e/cluster TestBuildWithPodman":        "build",
	"e2e/node TestFields":                    "privileged storage_opt deploy.mode",
	"e2e/node TestLogLimits":                 "logging",
	"e2e/node TestVariantsOfImages":          "platform",
	"e2e/node TestDevices":                   "gpus deploy.resources.reservations.devices", // with devices that are no GPUs
	"e2e/node TestRestartPolicies":           "deploy.restart_policy",
	"e2e/node TestDelaysGrow":                "deploy.restart_policy.delay",
	"e2e/node TestLogsOfAttempts":            "deploy.restart_policy.max_attempts",
	"e2e/node TestFailingVersions":           "deploy.update_config",
	"e2e/cluster TestNodesGo":                "deploy.placement.constraints",
	"runtime/sim TestPlacementFollowsLabels": "deploy.placement.preferences",
	"runtime/sim TestMaxPerNode":             "deploy.placement.max_replicas_per_node",
	"runtime/host/containers TestShares":     "volumes.x.driver_opts",
}

// schemaNode is a part of a JSON schema.
type schemaNode struct {
	Ref                           string                `json:"$ref"`
	Defs                          map[string]schemaNode `json:"$defs"`
	Properties, PatternProperties map[string]schemaNode
	OneOf, AllOf, AnyOf           []schemaNode
	Items                         *schemaNode
	Type                          json.RawMessage // a name, or a list of them
	Enum                          []string
}

// schemaKey is a key of the specification that takes values, or lists or maps of them.
type schemaKey struct {
	path    []string
	sample  string // of its type
	choices []string
}

type specification struct {
	schemaNode
	keys []schemaKey
}

// forms returns the alternatives of a node.
func (s *specification) forms(n schemaNode) (all []schemaNode) {
	if n.Ref != "" {
		all = s.forms(s.Defs[path.Base(n.Ref)])
	}
	for _, form := range slices.Concat(n.OneOf, n.AllOf, n.AnyOf) {
		all = append(all, s.forms(form)...)
	}
	return append(all, n)
}

// walk adds the keys below a node, and reports whether there are any. Without those, the node itself takes values.
func (s *specification) walk(n schemaNode, at []string) (hasKeys bool) {
	below := func(name string) []string { return append(slices.Clip(at), name) }
	for _, form := range s.forms(n) {
		if form.Items != nil {
			hasKeys = s.walk(*form.Items, below("[]")) || hasKeys
		}
		for pattern, child := range form.PatternProperties {
			hasKeys = pattern != "^x-" && s.walk(child, below("x")) || hasKeys
		}
		for _, name := range slices.Sorted(maps.Keys(form.Properties)) {
			hasKeys = true
			child, here := form.Properties[name], below(name)
			isWhole := name == "external" || name == "jobs" || name == "pre_start" // the parser turns external.name into name
			if isWhole || !s.walk(child, here) || name == "gpus" {
				s.keys = append(s.keys, s.keyOf(child, here))
			}
		}
	}
	return hasKeys
}

func (s *specification) keyOf(n schemaNode, at []string) schemaKey {
	key, types := schemaKey{path: at}, ""
	for _, form := range s.forms(n) {
		types += string(form.Type)
		key.choices = append(key.choices, form.Enum...)
	}
	switch {
	case strings.Contains(types, "boolean"):
		key.choices = append(key.choices, "true", "false")
	case len(key.choices) > 0:
	case strings.Contains(types, "object"):
		key.sample = "{sample: sample}"
	case strings.Contains(types, "array"):
		key.sample = "[sample]"
	case strings.Contains(types, "integer"), strings.Contains(types, "number"):
		key.sample = "7"
	default:
		key.sample = "sample"
	}
	return key
}

// meanings returns the values to try, each with a number that it shares with those that mean the same. "" is no value.
func (k schemaKey) meanings() map[string]int {
	groups := slices.Clone(k.choices)
	if listed, ok := longestMatch(documented, k.path); ok {
		groups = append(groups, strings.Split(listed, " | ")...)
	} else if sample, ok := longestMatch(samples, k.path); ok && len(groups) == 0 {
		groups = []string{sample}
	} else if len(groups) == 0 {
		groups = []string{k.sample}
	}
	all := map[string]int{"": -1}
	for i, group := range groups {
		for value := range strings.SplitSeq(group, " = ") {
			all[strings.TrimPrefix(value, "default")] = i
		}
	}
	return all
}

// TestEveryValueCounts gives each key of the schema each of its values. That must change the objects or the builds in a
// way that a test observes, or cause a warning or a refusal.
func TestEveryValueCounts(t *testing.T) {
	unused := map[string]bool{}
	for test, keys := range observers {
		dir, name, _ := strings.Cut(test, " ")
		if !hasTest(t, filepath.Join("../..", dir), name) {
			t.Errorf("there is no %s", test)
		}
		for key := range strings.FieldsSeq(keys) {
			unused[key] = true
		}
	}
	observed := maps.Clone(unused)
	var s specification
	if err := json.Unmarshal([]byte(schema.Schema), &s.schemaNode); err != nil {
		t.Fatal(err)
	}
	s.walk(s.schemaNode, nil)
	w := newFieldWalker(t)
	for _, key := range s.keys {
		if !w.judge(key) {
			continue
		}
		name := strings.TrimPrefix(strings.Join(key.path, "."), "services.x.")
		entry := name
		for entry != "" && !observed[entry] {
			entry = entry[:max(strings.LastIndexByte(entry, '.'), 0)]
		}
		if delete(unused, entry); entry == "" {
			t.Errorf("%s has an effect that no test observes", name)
		}
	}
	for key := range unused {
		t.Errorf("%s has no effect; remove it from observers", key)
	}
	t.Log(len(s.keys), "keys; values:", w.counts)
	if w.counts["accepted"] < 200 || w.counts["warned of"] < 100 || w.counts["refused"] < 30 {
		t.Errorf("the walk has missed keys: %v", w.counts)
	}
}

// judge tries the values of a key, and reports whether one has an effect.
func (w *fieldWalker) judge(key schemaKey) (hasEffect bool) {
	name, meanings, without := strings.Join(key.path, "."), key.meanings(), w.convert(key.path, "")
	silent := map[string]string{} // the effects of the values that are not reported
	for value := range meanings {
		with := w.convert(key.path, value)
		isReported := slices.ContainsFunc(with.problems, func(p manifest.Problem) bool {
			return p.Asks == manifest.Grant{} && !slices.Contains(without.problems, p) // a cluster that allows it is silent
		})
		hasEffect = hasEffect || with.refusal == "" && with.effect() != without.effect()
		switch {
		case value == "":
			silent[value] = with.effect()
		case with.refusal != "":
			w.counts["refused"]++
			failsLikeDefault := isBoolean(value) && without.refusal != ""
			if !failsLikeDefault && !w.isRefusedOnPurpose(key.path, value, with) {
				w.t.Errorf("%s: %s is no valid sample: %s", name, value, with.refusal)
			}
		case isReported || leftOutAbove(with.problems, key.path):
			w.counts["warned of"]++
		default:
			w.counts["accepted"]++
			silent[value] = with.effect()
		}
	}
	_, isIdle := longestMatch(withoutEffect, key.path)
	values := slices.Sorted(maps.Keys(silent))
	for i, a := range values {
		for _, b := range values[i+1:] {
			mayBeDefault := a == "" && isBoolean(b) // true and false still have to differ
			shouldBeSame := isIdle || meanings[a] == meanings[b]
			if isSame := silent[a] == silent[b]; isSame && !shouldBeSame && !mayBeDefault {
				w.t.Errorf("%s: %s is silently taken for %q", name, b, a)
			} else if !isSame && shouldBeSame {
				w.t.Errorf("%s: %s does not mean the same as %q", name, b, a)
			}
		}
	}
	return hasEffect
}

// isRefusedOnPurpose tells a refusal of Warren's from one of the parser, which means that the sample is wrong.
func (w *fieldWalker) isRefusedOnPurpose(path []string, value string, with outcome) bool {
	if strings.Contains(value, "wrong") || inRefused(path) || reportsAbove(with.problems, path) {
		return true
	}
	_, isDocumented := longestMatch(documented, path)
	return isDocumented && libraryAccepts(w.t, w.project(path, value))
}

func isBoolean(value string) bool { return value == "true" || value == "false" }

func hasTest(t *testing.T, dir, name string) bool {
	files, _ := filepath.Glob(filepath.Join(dir, "*_test.go")) // the pattern is valid
	return slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(text), "\nfunc "+name+"(")
	})
}
