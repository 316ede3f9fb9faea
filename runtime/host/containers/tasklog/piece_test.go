package tasklog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestLongLinesAreSplitBetweenCharacters(t *testing.T) {
	for offset := range utf8.UTFMax {
		dir := t.TempDir()
		l := New(dir, 0, 0)
		l.Copy("stdout", strings.NewReader(strings.Repeat("x", offset)+strings.Repeat("🛒", maxRecord)+"\n"))
		l.Close()
		records, err := os.ReadFile(filepath.Join(dir, current))
		if got := strings.Count(string(records), "🛒"); err != nil || got != maxRecord {
			t.Errorf("offset %d: %d whole characters (%v), want %d", offset, got, err, maxRecord)
		}
	}
}
