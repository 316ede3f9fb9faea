package check

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReleaseKeys(t *testing.T) {
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB anna\n"
	for _, c := range []struct {
		text    string
		mode    os.FileMode
		result  Result
		message string
	}{
		{key, 0o644, OK, "signed by anna (SHA256:"},
		{key, 0o666, Warning, "other users can add"},
		{"# none\n", 0o644, Warning, "no release key"},
		{key + "ssh-ed25519\n", 0o644, Warning, "line 2: not a public key"},
	} {
		file := filepath.Join(t.TempDir(), "keys")
		if err := errors.Join(os.WriteFile(file, []byte(c.text), 0o600), os.Chmod(file, c.mode)); err != nil {
			t.Fatal(err)
		}
		got := releaseKeys(file)
		if len(got) != 1 || got[0].Result != c.result || !strings.Contains(got[0].Message, c.message) {
			t.Errorf("findings = %v, want %s: %s", got, c.result, c.message)
		}
	}
	if got := releaseKeys(""); got != nil {
		t.Errorf("findings without a file = %v, want none", got)
	}
}
