package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/pki"
)

// A node opens what was sealed for it as what it is, and nothing else. From then on there is no core file of it.
func TestDecrypt(t *testing.T) {
	n := &Agent{Config: Config{KeysDir: t.TempDir(), Log: logr.Discard()}}
	n.Controllers.Node.Node = "n1"
	n.openSecretKey(t.Context())
	if dumps, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0); err != nil || dumps != 0 {
		t.Errorf("a core file would be written: %d %v", dumps, err)
	}
	s := host.Source{Source: v1.Source{Kind: "Secret", Name: "db", Version: 7}}
	var err error
	if s.Sealed, err = encryption.SealForNode(n.secretKey.Public(), v1.Values{"a": []byte("x")}.Encode(), s.AssociatedData("n1")); err != nil {
		t.Fatal(err)
	}
	if got, err := n.Decrypt(s); err != nil || string(got["a"]) != "x" {
		t.Errorf("%q %v", got, err)
	}
	s.Version++
	if got, err := n.Decrypt(s); err == nil || !strings.Contains(err.Error(), "is damaged: its content has changed since it was written; the managers will deliver it again") {
		t.Errorf("as another version: %q %v", got, err)
	}
}

// A key that the disk did not take is saved later.
func TestSecretKeyIsSavedLater(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	var health []error
	n := &Agent{Config: Config{KeysDir: dir, Log: logr.Discard(), OnEvent: func(host.Event) {},
		SetHealth: func(_ string, err error) { health = append(health, err) }}}
	if err := os.WriteFile(dir, nil, 0o600); err != nil { // where a directory has to be
		t.Fatal(err)
	}
	n.openSecretKey(t.Context())
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	n.work.Wait()
	if len(health) < 2 || health[0] == nil || health[len(health)-1] != nil {
		t.Errorf("/readyz says %v", health)
	}
	if key, _, err := pki.OpenSecretsKey(dir); err != nil || key.Public() != n.secretKey.Public() {
		t.Errorf("the next start has another key: %v", err)
	}
}
