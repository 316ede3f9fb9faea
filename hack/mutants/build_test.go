package main

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"testing"
)

const sample = `package main

const greeting = "hello"

func sum(a, b int) (n int) {
	defer func() { n *= 10 }()
	n = a + b
	return
}

func main() { print(greeting, sum(3, 2)) }
`

// TestWeave runs a program with each of its mutants, and with none.
func TestWeave(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("main.go", []byte(sample), 0o600); err != nil {
		t.Fatal(err)
	}
	files, woven, err := weave([]mutant{
		{name: "minus", file: "main.go", old: "a + b", new: "a - b"},
		{name: "times", file: "main.go", old: "a + b", new: "a * b"},
		{name: "argument", file: "main.go", old: "sum(3, 2)", new: "sum(7, 2)"},
		{name: "constant", file: "main.go", old: `"hello"`, new: `"bye"`},
	})
	if err != nil || len(woven) != 3 || woven["constant"] {
		t.Fatalf("woven are %v: %v", woven, err)
	}
	for file, text := range files {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("go", slices.AppendSeq([]string{"build", "-o", "sample"}, maps.Keys(files))...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for name, want := range map[string]string{"": "hello50", "minus": "hello10", "times": "hello60", "argument": "hello90"} {
		t.Setenv(mutantVariable, name)
		if got, err := exec.Command("./sample").CombinedOutput(); err != nil || string(got) != want {
			t.Errorf("with mutant %q the output is %q (%v), want %q", name, got, err, want)
		}
	}
}
