package markdown

import (
	"flag"
	"os"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the expected output in testdata")

func read(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestRender(t *testing.T) {
	for name, style := range map[string]Style{"wide": {Width: 100}, "narrow": {Width: 44}, "bold": {Width: 64, Bold: true}} {
		got, golden := Render(read(t, "testdata/page.md"), style), "testdata/"+name+".txt"
		if *update {
			if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got != string(read(t, golden)) {
			t.Errorf("the output differs from %s:\n%s", golden, got)
		}
	}
}

func TestTitle(t *testing.T) {
	if got, want := Title(read(t, "testdata/page.md")), "A page about warrenctl"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
