package edit

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestManualAnnotatesNothingReserved(t *testing.T) {
	pages, err := filepath.Glob("../../help/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no manual: %v", err)
	}
	command := regexp.MustCompile(`warrenctl annotate .* (warren\.io/[a-z-]*[a-z])`)
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range command.FindAllStringSubmatch(string(text), -1) {
			if isReserved("annotate", found[1]) {
				t.Errorf("%s: %s is refused", page, found[0])
			}
		}
	}
}
