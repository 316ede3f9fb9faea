package compose_test

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

// baseProject uses one of everything, each under the name x.
const baseProject = `
name: p
services:
  x: {image: a, networks: {x: {}}, volumes: [{type: volume, source: x, target: /v}], secrets: [{source: x}], configs: [{source: x}]}
  y: {image: a}
networks: {x: {}, y: {}}
volumes: {x: {}, y: {}}
secrets: {x: {file: one}, y: {file: two}}
configs: {x: {file: one}, y: {file: two}}
`

// samples are values that differ from the default, where any value of the field's type will not do. A key is the end of a path.
var samples = map[string]string{
	"cgroup": "host", "ipc": "host", "pid": "host", "uts": "host", "userns_mode": "host", "cpu_percent": "50", "umask": `"0027"`,
	"cap_add": "[NET_ADMIN]", "cap_drop": "[CHOWN]", "dns": "[192.0.2.1]", "dns_opt": "[ndots:2]", "extra_hosts": "['a:192.0.2.1']",
	"group_add": "['7']", "platform": "linux/arm64", "pull_policy": "daily", "pull_refresh_after": "1h", "restart": "always",
	"security_opt": "[no-new-privileges:false]", "stop_signal": "SIGINT", "sysctls": "{net.core.somaxconn: 7}", "tmpfs": "[/t]",
	"working_dir": "/w", "links": "['y:z']", "volumes_from": "[y]", "label_file": "[one]", "expose": "['80']", "network_mode": "host",
	"env_file.[].path": "two", "env_file.[].format": "raw", "env_file.[].required": "false", "extends.file": "other.yaml",
	"extends.service": "z", "test": "[CMD, b]", "depends_on.x.condition": "service_completed_successfully", "required": "false",
	"deploy.mode": "global", "endpoint_mode": "dnsrr",
	"failure_action": "pause", "order": "stop-first", "max_failure_ratio": "0.5", "restart_policy.condition": "none",
	"constraints": "[node.role == worker]", "spread": "node.labels.zone", "ipv4_address": "192.0.2.1", "use_service_name_alias": "false",
	"enable_ipv4": "false", "ports.[].mode": "host", "host_ip": "127.0.0.1", "published": "'81'", "protocol": "udp",
	"volumes.[].type": "tmpfs", "[].source": "y", "[].target": "/y", "ports.[].target": "81", "devices.[].source": "/dev/y",
	"permissions": "r", "selinux": "z", "create_host_path": "false", "recursive": "disabled", "uid": "'7'", "gid": "'7'",
	"[].mode": "0400", "x.file": "two", "secrets.x.environment": "SET", "configs.x.environment": "SET", "soft": "1", "hard": "9",
	"depends_on.x.restart": "true", "build.ssh": "[default]", "storage_opt": "{size: 1G}", "mem_swappiness": "50",
	"watch.[].action": "restart", "concurrency": "queue", "missed_fires": "skip", "cron": "'0 0 * * *'",
	"include.[].path": "second.yaml", "include.[].env_file": "two", "project_directory": "sub", "cpuset": "'0'", "cpu_quota": "50000",
	"cpu_period": "200000", "cpu_shares": "512", "device_cgroup_rules": "['c 1:3 r']", "mac_address": "'02:00:00:00:00:01'",
	"delay": "7s", "monitor": "7s", "window": "7s", "interval": "7s", "timeout": "7s", "start_period": "7s", "start_interval": "7s",
	"stop_grace_period": "7s", "memory": "74m", "mem_limit": "74m", "mem_reservation": "74m", "memswap_limit": "74m", "shm_size": "74m",
	"size": "74m", "pids_limit": "77", "pids": "77", "jobs": "{a: {image: a}}", "pre_start": "[{command: [a]}]",
}

// contexts are what a field needs beside it to mean anything. They are merged into the map at the end of a path, outer ones first. A
// key without a value is removed.
var contexts = map[string]string{
	"services.x.devices.[]": "{source: /dev/x, target: /dev/x}", "env_file.[]": "{path: one}", "env_file.[].required": "{path: missing}",
	"extends": "{service: y}", "extends.file": "{service: z}", "extends.service": "{file: other.yaml}", "healthcheck": "{test: [CMD, a]}",
	"depends_on.x": "{condition: service_started}", "ports.[]": "{target: 80, published: '80'}", "ulimits.x": "{soft: 2, hard: 8}",
	"pre_stop.[]": "{command: [a]}", "post_start.[]": "{command: [a]}", "pre_start.[]": "{command: [a]}", "provider": "{type: a}",
	"gpus.[]": "{count: 1}", "gpus.[].device_ids": "{count: }", "reservations.devices.[]": "{capabilities: [gpu], count: 1}",
	"devices.[].device_ids": "{count: }", "services.x.network_mode": "{networks: }", "build": "{context: .}",
	"volumes.[].bind": "{type: bind, source: /srv}", "volumes.[].tmpfs": "{type: tmpfs, source: }", "volumes.[].image": "{type: image}",
	"secrets.x.environment": "{file: }", "configs.x.environment": "{file: }", "x.content": "{file: }", "x.external": "{file: }",
	"watch.[]": "{path: ., action: rebuild, target: /a}", "exec": "{command: [a]}", "build.secrets.[]": "{source: x}",
	"include.[]": "{path: first.yaml}", "cpu_period": "{cpu_quota: 50000}", "networks.x.name": "{external: true}",
}

// keyNames are the keys of maps that cannot be called x.
var keyNames = map[string]string{"depends_on": "y", "ulimits": "nofile"}

type fieldWalker struct {
	t      *testing.T
	counts map[string]int
	seen   map[string]outcome // by the text of the file
	visit  func(t reflect.Type, path []string)
}

func newFieldWalker(t *testing.T) *fieldWalker {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"one": "A='1'\n", "two": "B=2\n", "sub/one": "C=3\n", "other.yaml": "services: {y: {user: y}, z: {user: z}}\n",
		"first.yaml": "services: {i: {image: 'a${B:-}', env_file: one}}\n", "second.yaml": "services: {j: {image: a}}\n",
	} {
		if err := errors.Join(os.MkdirAll("sub", 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return &fieldWalker{t: t, counts: map[string]int{}, seen: map[string]outcome{}}
}

func (w *fieldWalker) walk(t reflect.Type, path []string) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	holdsStructs := func() bool {
		return t.Elem().Kind() == reflect.Struct || t.Elem().Kind() == reflect.Pointer && t.Elem().Elem().Kind() == reflect.Struct
	}
	switch {
	case t == reflect.TypeFor[types.SSHConfig](): // written as texts
		w.visit(t, path)
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			f := t.Field(i)
			switch name, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); {
			case f.Anonymous:
				w.walk(f.Type, path)
			case !f.IsExported() || name == "-" || f.Type == reflect.TypeFor[types.Extensions](): // x-... is for other programs
			case name == "":
				w.walk(f.Type, append(slices.Clip(path), strings.ToLower(f.Name)))
			default:
				w.walk(f.Type, append(slices.Clip(path), name))
			}
		}
	case t.Kind() == reflect.Slice && holdsStructs():
		w.walk(t.Elem(), append(slices.Clip(path), "[]"))
	case t.Kind() == reflect.Map && holdsStructs():
		w.walk(t.Elem(), append(slices.Clip(path), "x"))
	default:
		w.visit(t, path)
	}
}

// inRefused reports whether a field is part of a key that is refused as a whole, so that its sample need not be valid.
func inRefused(path []string) bool {
	return slices.ContainsFunc(path, func(key string) bool { return slices.Contains([]string{"jobs", "models", "pre_start"}, key) })
}

// above reports whether a problem is about a field or about what contains it.
func above(p manifest.Problem, path []string) bool {
	before, _, inList := strings.Cut(strings.Join(path, ".")+".", "[].")
	return strings.HasPrefix(before, p.Path+".") || inList && strings.HasPrefix(p.Path, before)
}

func notLetter(r rune) bool { return !unicode.IsLetter(r) }

func reportsAbove(all []manifest.Problem, path []string) bool {
	return slices.ContainsFunc(all, func(p manifest.Problem) bool {
		return above(p, path) &&
			(slices.Contains(strings.FieldsFunc(p.Reason, notLetter), "here") || strings.Contains(p.Reason, "is one command") || strings.Contains(p.Reason, "as a whole"))
	})
}

func leftOutAbove(all []manifest.Problem, path []string) bool {
	return slices.ContainsFunc(all, func(p manifest.Problem) bool {
		return strings.HasPrefix(strings.Join(path, "."), p.Path+".") &&
			strings.HasPrefix(p.Reason, "is left out")
	})
}

func longestMatch(table map[string]string, path []string) (string, bool) {
	for i := range path {
		if value, ok := table[strings.Join(path[i:], ".")]; ok {
			return value, true
		}
	}
	return "", false
}

func sampleOf(t reflect.Type) string {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[types.Duration]():
		return "7s"
	case t == reflect.TypeFor[types.UnitBytes]():
		return "'77594624'"
	case kind == reflect.Bool:
		return "true"
	case kind == reflect.String:
		return "sample"
	case kind == reflect.Slice:
		return "[sample]"
	case kind == reflect.Map:
		return "{sample: sample}"
	}
	return "7"
}

type outcome struct {
	objects, refusal string
	builds           string
	problems         []manifest.Problem
}

func (o outcome) effect() string { return o.objects + o.builds }

// convert converts the base project with the contexts of a field, and with its value unless that is empty.
func (w *fieldWalker) convert(path []string, value string) outcome {
	text := w.project(path, value)
	if _, ok := w.seen[string(text)]; !ok {
		w.seen[string(text)] = w.load(text)
	}
	return w.seen[string(text)]
}

func (w *fieldWalker) project(path []string, value string) []byte {
	doc := w.parse(baseProject)
	at := doc
	for i, key := range path {
		if key == "[]" {
			continue
		}
		own, _ := longestMatch(contexts, path[:i+1])
		beside := i == len(path)-1 || i > 0 && path[i-1] == "[]" && path[i-2] == "volumes"
		if beside {
			w.merge(at, own)
		}
		if i > 0 && keyNames[path[i-1]] != "" && key == "x" {
			key = keyNames[path[i-1]]
		}
		if i == len(path)-1 {
			if value != "" {
				w.merge(at, fmt.Sprintf("{%s: %s}", key, value))
			}
			break
		}
		if at = child(at, key, path[i+1] == "[]"); path[i+1] == "[]" {
			own, _ = longestMatch(contexts, path[:i+2])
		}
		if !beside {
			w.merge(at, own)
		}
	}
	text, err := yaml.Marshal(doc)
	if err != nil {
		w.t.Fatal(err)
	}
	return text
}

func (w *fieldWalker) load(text []byte) (o outcome) {
	p, err := compose.Load(w.t.Context(), []manifest.Text{{Name: "compose.yaml", Data: text}}, compose.Options{Env: []string{"SET=1"}})
	if problems := (*manifest.Problems)(nil); errors.As(err, &problems) {
		o.problems = problems.List
	}
	if err != nil {
		o.refusal = err.Error()
		return o
	}
	objects, err := manifest.YAML(p.Objects...)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, warning := range p.Warnings {
		warning.Line = 0
		o.problems = append(o.problems, warning)
	}
	for i, b := range p.Builds {
		for _, warning := range slices.Concat(b.Warnings, b.Problems) {
			warning.Line = 0
			o.problems = append(o.problems, warning)
		}
		p.Builds[i].Warnings, p.Builds[i].Problems = nil, nil
	}
	o.objects, o.builds = string(objects), fmt.Sprint(p.Builds)
	return o
}

// child returns the map under a key, or the first one of the list there. It adds what is missing.
func child(of map[string]any, key string, list bool) map[string]any {
	if of[key] == nil {
		if of[key] = map[string]any{}; list {
			of[key] = []any{of[key]}
		}
	}
	if list {
		return of[key].([]any)[0].(map[string]any)
	}
	return of[key].(map[string]any)
}

func (w *fieldWalker) parse(text string) (doc map[string]any) {
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		w.t.Fatalf("%s: %v", text, err)
	}
	return doc
}

func (w *fieldWalker) merge(into map[string]any, text string) {
	for key, value := range w.parse(text) {
		if into[key] = value; value == nil {
			delete(into, key)
		}
	}
}
