package manifest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestDiffOfAField(t *testing.T) {
	text := func(content string) meta.Object {
		c := meta.New[v1.Config]("broker")
		if content != "" {
			c.Spec.Data = map[string]string{"conf": content}
		}
		return c
	}
	binary := func(content string) meta.Object {
		c := meta.New[v1.Config]("broker")
		c.Spec.BinaryData = map[string]v1.Blob{"conf": v1.Blob(content)}
		return c
	}
	args := func(words ...string) meta.Object {
		s := meta.New[v1.Service]("broker")
		s.Spec.Args = words
		return s
	}
	for name, c := range map[string]struct {
		from, to meta.Object
		want     string
	}{
		"two changes": {text("port 1\nlog a\nanonymous false\n"), text("port 2\nlog a\nanonymous true\n"),
			"29 bytes -> 28 bytes|@@ -1,3 +1,3 @@|-port 1|+port 2| log a|-anonymous false|+anonymous true"},
		"one line":     {text("x"), text("x\x1b[8m"), `x -> x\x1b[8m|`},
		"new file":     {text(""), text("a\n"), " -> 2 bytes|@@ -0,0 +1,1 @@|+a"},
		"removed file": {text("a\n"), text(""), "2 bytes -> |@@ -1,1 +0,0 @@|-a"},
		"line ends":    {text("a\n"), text("\ufeffa\r\n"), `2 bytes -> 6 bytes|@@ -1,1 +1,1 @@|-a|+\ufeffa\r`},
		"last newline": {text("\ta\n"), text("\ta"), "3 bytes -> 2 bytes|@@ -1,1 +1,1 @@|-\ta|+\ta|\\ No newline at end of file"},
		"Latin-1":      {binary("# \xfc\na\n"), binary("# \xfc\nb\n"), `6 bytes -> 6 bytes|@@ -1,2 +1,2 @@| # \xfc|-a|+b`},
		"binary":       {binary("\x00\xff\n"), binary("\x00\xfe\n"), "3 bytes -> 3 bytes (binary)|"},
		"script":       {args("-c", "a\nb"), args("-c", "a\nc"), "7 bytes -> 7 bytes|@@ -1,3 +1,3 @@| -c| a|-b|+c"},
		"split word":   {args("a\nb"), args("a", "b"), `["a\nb"] -> ["a", "b"]|`},
	} {
		d := Changes(c.from, c.to)[0].Diff()
		if got := d.From + " -> " + d.To + "|" + strings.Join(d.Lines, "|"); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

// Equal lines are the worst case of a diff that takes quadratic time.
func TestDiffOfTheLargestConfig(t *testing.T) {
	const lines = v1.MaxData / 8
	c := FieldChange{Path: "spec.data.conf", From: strings.Repeat("aaa\nbbb\n", lines), To: strings.Repeat("bbb\nbbb\n", lines-1) + "end\n"}
	if d := c.Diff(); d.Lines[len(d.Lines)-1] != "+end" {
		t.Errorf("the diff ends with %q", d.Lines[len(d.Lines)-1])
	}
}

// With lines that repeat there is more than one right answer, so these are unique.
func TestSameAsGNUDiff(t *testing.T) {
	var from, to string
	for i := range 300 {
		line := fmt.Sprintln("option", i)
		if i%37 != 5 {
			from += line
		}
		if i%23 != 10 {
			to += line
		}
	}
	file := filepath.Join(t.TempDir(), "from")
	if err := os.WriteFile(file, []byte(from), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "diff", "-u", file, "-")
	cmd.Stdin = strings.NewReader(to)
	out, err := cmd.Output() // differences are exit code 1
	_, want, found := strings.Cut(string(out), "\n@@")
	if !found {
		t.Fatalf("diff: %v", err)
	}
	if got := strings.Join(FieldChange{From: from, To: to}.Diff().Lines, "\n") + "\n"; got != "@@"+want {
		t.Errorf("got\n%swant\n@@%s", got, want)
	}
}

func TestPatchAppliesTheDiff(t *testing.T) {
	random, dir := rand.New(rand.NewPCG(1, 2)), t.TempDir()
	var patch strings.Builder
	want := map[string]string{}
	for i := range 100 {
		var from, to string
		for range 2 + random.IntN(40) {
			line := fmt.Sprintf("%s%d\n", []string{"", "-", "+", "@@ ", "\t"}[random.IntN(5)], random.IntN(12))
			side := random.IntN(12)
			if side != 0 {
				from += line
			}
			if side != 1 {
				to += line
			}
		}
		from, to = from[:max(0, len(from)-i%2)], to[:max(0, len(to)-i/2%2)] // with and without the last newline
		name := fmt.Sprint("file", i)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(from), 0o600); err != nil {
			t.Fatal(err)
		}
		want[name] = to
		if lines := (FieldChange{From: from, To: to}).Diff().Lines; len(lines) > 0 {
			fmt.Fprintf(&patch, "--- %s\n+++ %[1]s\n%s\n", name, strings.Join(lines, "\n"))
		}
	}
	cmd := exec.CommandContext(t.Context(), "patch", "--batch", "--fuzz=0", "-p0")
	if cmd.Err != nil {
		t.Skip("patch is not installed; run hack/deps test")
	}
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(patch.String())
	if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "offset") {
		t.Fatalf("patch: %v\n%s", err, out)
	}
	for name, text := range want {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != text {
			t.Errorf("%s is %q (%v), want %q", name, got, err, text)
		}
	}
}
