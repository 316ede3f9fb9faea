package compose_test

import (
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

// numbered repeats a text with <n> from 1 to count, and <p> as the number before.
func numbered(count int, text string) string {
	var out strings.Builder
	for n := 1; n <= count; n++ {
		out.WriteString(strings.ReplaceAll(strings.ReplaceAll(text, "<n>", fmt.Sprint(n)), "<p>", fmt.Sprint(n-1)))
	}
	return out.String()
}

// capped runs a test in a process of its own, which the kernel ends if it takes too much memory or processor time.
func capped(t *testing.T, test func()) {
	t.Helper()
	if os.Getenv("WARREN_TEST_CAPPED") == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "WARREN_TEST_CAPPED=1", "GOMAXPROCS=2", "GORACE=atexit_sleep_ms=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %.600s", err, out)
		}
		return
	}
	limits := map[int]uint64{syscall.RLIMIT_DATA: 256 << 20, syscall.RLIMIT_CPU: 5}
	info, ok := debug.ReadBuildInfo()
	if ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		limits = map[int]uint64{syscall.RLIMIT_CPU: 60} // the detector maps far more than it uses
	}
	for resource, most := range limits {
		if err := syscall.Setrlimit(resource, &syscall.Rlimit{Cur: most, Max: most}); err != nil {
			t.Fatal(err)
		}
	}
	test()
}

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("error = %v, want one with %q", err, want)
	}
}

func TestExpansionOfProjects(t *testing.T) {
	if testing.Short() {
		t.Skip("uses up the budget of a project many times")
	}
	const web = "services:\n  s0:\n    image: a\n"
	times := strings.Repeat
	large := times("x", 200_000)
	nested := times("${A:-", 20_000) + times("}", 20_000)
	doubling := "A0=xxxxxxxx\n" + numbered(40, "A<n>=${A<p>}${A<p>}\n")
	heirs := numbered(2000, "  s<n>: {extends: s0}\n")
	aliases := "x-0: &a0 {a: b}\n" + numbered(25, "x-<n>: &a<n> {<<: [*a<p>, *a<p>, *a<p>]}\n") + "<<: *a25\n"
	for name, c := range map[string]struct{ text, other, want string }{
		"doubling":          {web + "    env_file: other", doubling, "$A18 expands to more than 1 MiB"},
		"doubling labels":   {web + "    label_file: other", doubling, "$A18"},
		"env file often":    {web + numbered(200, "  s<n>: {image: a, env_file: other}\n"), "A=$LARGE", "16 MiB"},
		"env file defaults": {web + "    env_file: other", "A=" + nested, "more than 256"},
		"nested defaults":   {web + "    user: " + nested, "", "compose.yaml:4: a line has more than 256"},
		"invalid variables": {web + "    user: " + times("${", 100_000), "", "compose.yaml:4: has too many ${"},
		"open defaults":     {web + "    user: |\n" + times("      ${A:-\n", 15_000), "", "too many ${"},
		"invalid aliases":   {web + "x-a: &a " + times("${", 1000) + "\nx-b: [" + times("*a,", 4000) + "]", "", "16 MiB"},
		"invalid in a name": {web + "name: " + times("${", 100_000), "", "too many ${"},
		"invalid in env":    {web + "    env_file: other", "A=" + times("${", 100_000), "too many ${"},
		"escaped in env":    {web + "    env_file: other", `A="` + times(`\$${`, 50_000) + `"`, "too many ${"},
		"many are reported": {web + "x-a: &a " + times("${", 1000) + "\nx-b: [" + times("*a,", 7) + "]", "", "invalid interpolation"},
		"chained defaults":  {web + "    user: " + times("${A:-}", 20_000), "", "more than 256"},
		"defaults in name":  {web + "name: " + nested, "", "more than 256"},
		"long defaults":     {web + "    user: " + times("${A:-", 250) + large + times("}", 250), "", "16 MiB"},
		"large variable":    {web + "    user: " + times("$LARGE", 10_000), "", "16 MiB"},
		"bare variable":     {web + "    environment: [LARGE]\n" + heirs, "", "16 MiB"},
		"deep nesting":      {web + "x-a: " + times("{a: ", 9000) + times("}", 9000), "", "64 levels"},
		"long key":          {web + "? x-" + large + "\n: [" + times("a,", 50_000) + "]", "", "16 MiB"},
		"many keys":         {web + numbered(80_000, "x-<n>:\n"), "", "5000 keys"},
		"repeated key":      {web + times("x-a: b\n", 4000), "", "already defined"},
		"range":             {web + "    ports: [10001-60000:10001-60000]", "", "yaml:4: a range has 50000 ports"},
		"variable range":    {web + "    ports: ['${A-1}-${B:-50000}/udp']", "", "50000 ports"},
		"inherited range":   {web + "    ports: [1-30000]\n" + heirs, "", "100000 ports"},
		"merged aliases":    {web + aliases, "", "250000 values"},
		"large aliases":     {web + "x-a: &a " + large + "\nx-b: [" + times("*a,", 4000) + "]", "", "16 MiB"},
		"many aliases":      {web + "x-a: &a a\nx-b: [" + times("*a,", 90_000) + "]", "", "5000 aliases"},
		"extends":           {web + numbered(4000, "  s<n>: {extends: s<p>, labels: [a<n>]}\n"), "", "250000 values"},
		"extends a file": {
			web + "    extends: {file: other, service: s0}",
			web + "    user: &a " + large + "\n    command: [" + times("*a,", 4000) + "]", "16 MiB",
		},
		"included aliases": {"include: [other]", web + aliases, "250000 values"},
		"included often":   {"include: [" + times("other,", 900) + "]", web + "    user: $LARGE", "16 MiB"},
		"documents":        {web + numbered(5000, "---\nservices: {s<n>: {image: a}}\n"), "", "2000000 values"},
		"dependencies": {
			web + "  t0: {image: a}\n" + numbered(40, "  s<n>: &a {image: a, depends_on: [s<p>, t<p>]}\n  t<n>: *a\n"),
			"", "1000000 chains",
		},
	} {
		t.Run(name, func(t *testing.T) {
			capped(t, func() {
				t.Chdir(t.TempDir())
				if err := os.WriteFile("other", []byte(c.other), 0o644); err != nil {
					t.Fatal(err)
				}
				files := []manifest.Text{{Name: "compose.yaml", Data: []byte(c.text)}}
				_, err := compose.Load(t.Context(), files, compose.Options{Env: []string{"LARGE=" + large}})
				wantRefusal(t, err, c.want)
			})
		})
	}
}

func TestExpansionOfManifests(t *testing.T) {
	const config = "---\napiVersion: warren.io/v1\nkind: Config\nmetadata: {name: c<n>}\n"
	times := strings.Repeat
	large := times("x", 400_000)
	aliases := numbered(900, config+"a0: &a0 x\n"+numbered(14, "a<n>: &a<n> [*a<p>, *a<p>]\n"))
	for name, c := range map[string]struct{ text, want string }{
		"one document":   {config + "a: " + times("${LARGE}", 10_000), "1 MiB"},
		"many documents": {numbered(900, config+"spec: {data: {a: '${LARGE}'}}\n"), "16 MiB"},
		"aliases":        {aliases, "1000000 values"},
		"deep nesting":   {config + "a: " + times("{"+times("a", 100)+": ", 9000) + times("}", 9000), "64 levels"},
		"long key":       {config + "? " + large + "\n: [" + times("a,", 50_000) + "]", "unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			capped(t, func() {
				r := manifest.Reader{Values: map[string]string{"LARGE": large}}
				_, err := r.Parse(manifest.Text{Name: "a.yaml", Data: []byte(c.text)})
				wantRefusal(t, err, c.want)
			})
		})
	}
	t.Run("sections", func(t *testing.T) {
		_, err := manifest.Sections([]byte(aliases))[0].Documents()
		wantRefusal(t, err, "1000000 values")
	})
}

// Measuring must not report a variable in a value that is never used: git would refuse the project.
func TestOverriddenVariable(t *testing.T) {
	files := []manifest.Text{{Name: "stdin", Data: []byte("services: {web: {<<: {image: '${A:-$B}'}, image: a}}")}}
	if _, err := compose.Load(t.Context(), files, compose.Options{Name: "p", Strict: true}); err != nil {
		t.Fatal(err)
	}
}
