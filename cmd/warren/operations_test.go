package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/node/check"
)

func TestNodeCheckReadsTheConfigAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	t.Setenv(configFileVariable, file)
	for text, ok := range map[string]bool{"reboot-command: none": true, "colour: red": false} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		report := withConfigCheck(check.Report{OK: true}, []string{"warren", "run"})
		if report.OK != ok || !ok && !strings.Contains(report.String(), "colour") {
			t.Errorf("%s: ok = %t, want %t; report:\n%s", text, report.OK, ok, report.String())
		}
	}
}
