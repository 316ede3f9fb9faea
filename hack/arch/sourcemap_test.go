package arch

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestSourceMap checks that the map in the README has each folder of runtime, and nothing that has gone.
func TestSourceMap(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(readme), "### The source\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, dir := range regexp.MustCompile(`runtime/\w+`).FindAllString(section, -1) {
		if _, err := os.Stat("../../" + dir); err != nil {
			t.Errorf("the map names %s, which does not exist", dir)
		}
	}
	entries, err := os.ReadDir("../../runtime")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() && !strings.Contains(section, "runtime/"+e.Name()+"/") {
			t.Errorf("runtime/%s is not on the map: put it below its subject", e.Name())
		}
	}
}
