package compose_test

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/runtime/compose"
)

// spellings are values that Docker understands where the schema only asks for a text. A key is the end of a path.
var spellings = map[string]string{
	"cap_add":                "[all] | [cap_net_admin] | [BPF, PERFMON, CHECKPOINT_RESTORE]",
	"cap_drop":               "[all] | [Chown, CAP_CHOWN]",
	"command":                `a | "a 'b c'" | '' | [a, '']`,
	"constraints":            "[node.role==Manager] | [Node.Role != worker] | [node.platform.os == linux] | [node.id == a]",
	"dns":                    "192.0.2.1 | ['2001:db8::1', 192.0.2.1] | ['2001:db8::1'] | 127.0.0.1",
	"dns_opt":                "[use-vc, no-tld-query, 'timeout:1']",
	"dns_search":             ". | example.org.",
	"services.x.environment": "{a.b-c: 1, B: true, C: 1.5} | [A=, B==] | {2FA: a} | {'A:B': a} | ['a[0]=b']",
	"extra_hosts":            "['a=::1'] | ['a:[::1]'] | {a: [192.0.2.1, '::1']} | ['a:host-gateway'] | ['a b:192.0.2.1']",
	"group_add":              "[7, mail] | [7, '7']",
	"hostname":               "A.example.org | a_b | '{{.Node.Hostname}}'",
	"host_ip":                "0.0.0.0 | '::' | '::1'",
	"image":                  "a:B_1 | localhost:5000/a__b/c",
	"platform":               "linux | linux/x86_64 | linux/x86-64 | Linux/AMD64 | linux/arm/v7 | linux/armhf | linux/i386",
	"protocol":               "UDP | sctp",
	"published":              "0 | 81 | 81-90",
	"services.x.restart":     "'no' | on-failure:0 | unless-stopped",
	"stop_signal":            "term | '15' | '37' | RTMIN+3 | SIGIOT | SIGSTOP",
	"sysctls":                "[net.core.somaxconn=7] | {net/ipv4/ip_forward: 1}",
	"test":                   "a | [NONE] | [CMD-SHELL, a]",
	"tmpfs":                  "/t | '/t:size=1g,mode=1777' | '/t:mode=0' | '/t:size=50%' | '/t:size=1k'",
	"user":                   "'0' | a:0 | '7:' | ':7' | ':'",
	"[].target":              "/y/ | y | ./y",
	"working_dir":            "/w/",
}

// refusals are the values of supported fields that stay refused, as expressions for "PATH: VALUE".
var refusals = []string{
	// The parser passes these on, but they mean nothing, or no container can have them.
	`(name|file|source|target|spread): ''$`, `pre_stop.*command: (''|\[\])$`, `(mode|size): '?-1`, `cpus: 0.001`,
	`(memory|mem_limit): 1k`, `ulimits.x.(soft: (-1|1000)|hard: (0|-1))$`, `volumes.*target: (./)?y`, `target: 0$`,
	// A Service cannot express these. The help topics compose and limits say so.
	`monitor: 48h`, `count: 1000`, `node\.id`, `entrypoint: \[\]`,
	`type: "(cluster|npipe|image)"`, `sctp`}

// TestValuesOfTheParser gives each supported field the values of its type, of the schema and of spellings. What the
// library accepts, the converter has to accept.
func TestValuesOfTheParser(t *testing.T) {
	if testing.Short() {
		t.Skip("loads hundreds of projects")
	}
	w, enums := newFieldWalker(t), map[string][]string{}
	var specification any
	if err := json.Unmarshal([]byte(schema.Schema), &specification); err != nil {
		t.Fatal(err)
	}
	collectEnums(specification, "", enums)
	accepted, used := 0, map[int]bool{}
	w.visit = func(field reflect.Type, path []string) {
		sample, found := longestMatch(samples, path)
		if !found {
			sample = sampleOf(field)
		}
		if with := w.convert(path, sample); with.refusal != "" || with.objects == w.convert(path, "").objects {
			return // not supported
		}
		values := slices.Concat(strings.Fields(valuesOf(field)), enums[path[len(path)-1]])
		if more, ok := longestMatch(spellings, path); ok {
			values = append(values, strings.Split(more, " | ")...)
		}
		for _, value := range values {
			name, refusal := strings.Join(path, ".")+": "+value, w.convert(path, value).refusal
			if refusal == "" {
				accepted++
			} else if libraryAccepts(t, w.project(path, value)) {
				i := slices.IndexFunc(refusals, func(r string) bool { return regexp.MustCompile(r).MatchString(name) })
				used[i] = true
				if i < 0 {
					t.Errorf("%s is refused: %s", name, refusal)
				}
			}
		}
	}
	w.walk(reflect.TypeFor[types.Project](), nil)
	t.Logf("%d values are accepted", accepted)
	if accepted < 300 {
		t.Error("the walk has missed fields")
	}
	for i, r := range refusals {
		if !used[i] {
			t.Errorf("nothing like %s is refused; remove it from the list", r)
		}
	}
}

func TestSpellingsMeanTheSame(t *testing.T) {
	w := newFieldWalker(t)
	load := func(keys string) outcome { return w.load([]byte("services: {a: {image: a, " + keys + "}}")) }
	for _, pair := range [][2]string{
		{"privileged: true, cap_add: [NET_ADMIN], cap_drop: [ALL]", "privileged: true"},
		{"deploy: {mode: global, placement: {max_replicas_per_node: 1}}", "deploy: {mode: global}"},
		{"deploy: {mode: global, placement: {preferences: [spread: node.labels.a]}}", "deploy: {mode: global}"},
		{
			"deploy: {placement: {constraints: [Node.Role==Manager, Node.Labels.A==B]}}",
			"deploy: {placement: {constraints: [node.role==manager, node.labels.A==B]}}",
		},
		{"healthcheck: {test: a, interval: 0s, timeout: 0s}", "healthcheck: {test: a}"},
		{"mem_limit: 0, user: '7:', platform: Linux/x86-64", "user: '7', platform: linux/amd64"},
		{`command: "sh -c \"a \\\nb\""`, `command: [sh, -c, "a b"]`},
		{"platform: linux/armhf", "platform: linux/arm/v7"},
		{"platform: linux/arm", "platform: Linux/ARM/7"},
		{"platform: linux/armel", "platform: linux/arm/v6"},
		{"platform: linux/i386", "platform: linux/386"},
		{"platform: linux/amd64/v3", "platform: linux/amd64"},
		{"user: ':7', stop_signal: '37'", "user: '0:7', stop_signal: SIGRTMIN+3"},
		{"stop_signal: '31'", "stop_signal: sys"},
		{"stop_signal: '34'", "stop_signal: RTMIN"},
		{"stop_signal: '49'", "stop_signal: RTMIN+15"},
		{"stop_signal: '50'", "stop_signal: RTMAX-14"},
		{"stop_signal: '64'", "stop_signal: RTMAX"},
		{"tmpfs: '/t:size=1m,size=10%'", "tmpfs: '/t:size=10%'"},
		{"extra_hosts: ['a b:::1']", "extra_hosts: ['a:::1', 'b:::1']"},
		{"sysctls: [net/ipv4/ip_forward=1]", "sysctls: [net.ipv4.ip_forward=1]"},
		{"tmpfs: '/t:mode=70,size=1k'", "tmpfs: '/t:mode=070,size=4k'"},
		{"ports: [100-2000:100-2000]", "ports: [100-999:100-999, 1000-2000:1000-2000]"},
	} {
		if got, want := load(pair[0]), load(pair[1]); got.refusal != "" || got.objects != want.objects {
			t.Errorf("%s: got %s%s, want %s", pair[0], got.refusal, got.objects, want.objects)
		}
	}
}

func libraryAccepts(t *testing.T, text []byte) bool {
	t.Helper()
	d := types.ConfigDetails{WorkingDir: ".", ConfigFiles: []types.ConfigFile{{Filename: "a.yaml", Content: text}}}
	_, err := loader.LoadWithContext(t.Context(), d)
	return err == nil
}

// collectEnums finds the values that the schema lists, by the name of their key.
func collectEnums(v any, key string, into map[string][]string) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			collectEnums(item, key, into)
		}
	case map[string]any:
		values, _ := v["enum"].([]any)
		for _, value := range values {
			if text, ok := value.(string); ok {
				into[key] = append(into[key], strconv.Quote(text))
			}
		}
		for name, below := range v {
			collectEnums(below, name, into)
		}
	}
}

// valuesOf returns the forms and the corners of a type.
func valuesOf(t reflect.Type) string {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[types.Duration]():
		return "0s 10ms 1.5s 1m30s 2h 48h"
	case t == reflect.TypeFor[types.UnitBytes]():
		return "0 -1 '-1' 1k 67108864 64M 1.5gb 1GiB"
	case kind == reflect.Bool:
		return "false 'true' 'yes' 'Off'"
	case kind == reflect.String:
		return "''"
	case kind == reflect.Slice, kind == reflect.Map:
		return "[] {}"
	case kind == reflect.Float32:
		return "0 0.001 '.5' 1"
	}
	return "0 -1 '3' 0x8 1000"
}

func utf16Of(order binary.AppendByteOrder, text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

func TestEncodings(t *testing.T) {
	const main = "name: p\ninclude: [in]\nservices:\n  a: {extends: {file: base, service: b}, env_file: env}\n"
	files := map[string]string{
		"in": "services:\n  c: {image: $IMAGE}\n", "base": "services:\n  b: {image: b}\n",
		".env": "IMAGE=c\n", "env": "A=größer\nB=2\n",
	}
	w := newFieldWalker(t)
	load := func(encode func(string) string) outcome {
		for name, text := range files {
			if err := os.WriteFile(name, []byte(encode(text)), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return w.load([]byte(encode(main)))
	}
	want := load(strings.Clone)
	for name, encode := range map[string]func(string) string{
		"mark":     func(s string) string { return "\ufeff" + s },
		"CRLF":     strings.NewReplacer("\n", "\r\n").Replace,
		"DOS":      func(s string) string { return s + "\x1a" },
		"joined":   strings.NewReplacer("\n", "\n\ufeff").Replace,
		"UTF-16LE": func(s string) string { return utf16Of(binary.LittleEndian, "\ufeff"+s) },
		"UTF-16BE": func(s string) string { return utf16Of(binary.BigEndian, "\ufeff"+s) },
	} {
		if got := load(encode); got.refusal != "" || got.objects != want.objects {
			t.Errorf("%s: got %s%s, want %s", name, got.refusal, got.objects, want.objects)
		}
		if !compose.Detect([]byte(encode(main))) {
			t.Errorf("%s: not detected as a Compose file", name)
		}
	}
	for _, file := range []string{main, files["in"], files["base"], files[".env"], files["env"]} {
		got := load(func(s string) string {
			if s == file {
				return utf16Of(binary.LittleEndian, s)
			}
			return s
		})
		if !strings.Contains(got.refusal, "UTF-16 without a byte-order mark") {
			t.Errorf("%q without a mark: got %s%s", file, got.refusal, got.objects)
		}
	}
}
