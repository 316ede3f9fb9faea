// Package sopstest encrypts files for tests, with the real sops.
package sopstest

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Key is a pair of age keys.
type Key struct {
	Public string
	// Private is the text that age-keygen writes.
	Private string
}

// bin returns the directory with sops and age-keygen, which hack/fixtures/sops installs on first use.
var bin = sync.OnceValues(func() (string, error) {
	mod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", err
	}
	install := exec.Command(filepath.Join(filepath.Dir(strings.TrimSpace(string(mod))), "hack/fixtures/sops"))
	install.Stderr = os.Stderr
	dir, err := install.Output()
	return strings.TrimSpace(string(dir)), err
})

func run(t testing.TB, stdin string, env []string, program string, args ...string) string {
	t.Helper()
	dir, err := bin()
	if err != nil && os.Getenv("CI") == "" {
		t.Skipf("sops is not installed: %v", err)
	} else if err != nil {
		t.Fatalf("hack/fixtures/sops: %v", err)
	}
	var stderr bytes.Buffer
	cmd := exec.Command(filepath.Join(dir, program), args...)
	cmd.Dir = t.TempDir() // without a .sops.yaml
	cmd.Env, cmd.Stdin, cmd.Stderr = append(env, "HOME="+cmd.Dir, "SOPS_DISABLE_VERSION_CHECK=1"), strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v: %s", program, strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}

// NewKey makes a key with age-keygen.
func NewKey(t testing.TB, flags ...string) Key {
	t.Helper()
	private := run(t, "", nil, "age-keygen", flags...)
	return Key{Private: private, Public: strings.TrimSpace(run(t, private, nil, "age-keygen", "-y"))}
}

// Encrypt returns what sops encrypt makes of a file with this name and content.
func (k Key) Encrypt(t testing.TB, name, content string, flags ...string) string {
	t.Helper()
	return run(t, content, nil, "sops", append(flags, "--encrypt", "--age", k.Public, "--filename-override", name, "/dev/stdin")...)
}

// Decrypt returns what sops decrypt makes of a file with this name and content.
func (k Key) Decrypt(t testing.TB, name, content string) string {
	t.Helper()
	return run(t, content, []string{"SOPS_AGE_KEY=" + k.Private}, "sops", "--decrypt", "--filename-override", name, "/dev/stdin")
}
