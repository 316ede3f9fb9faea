package pki

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
)

// keygen runs the real program.
func keygen(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	cmd := exec.Command("ssh-keygen", args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("ssh-keygen %s: %v\n%s", args, err, out)
	}
	return string(out)
}

// signingPair makes a key, and returns where it is and what it is.
func signingPair(t *testing.T, kind, bits, comment string) (string, SigningKey) {
	t.Helper()
	if _, err := exec.LookPath("ssh-keygen"); err != nil {
		t.Skip("there is no ssh-keygen")
	}
	file := filepath.Join(t.TempDir(), "key")
	keygen(t, "", "-q", "-t", kind, "-b", bits, "-N", "", "-C", comment, "-f", file)
	text, err := os.ReadFile(file + ".pub")
	if err != nil {
		t.Fatal(err)
	}
	keys, err := ParseSigningKeys(string(text))
	if err != nil || len(keys) != 1 {
		t.Fatalf("%s gives %v, %v", text, keys, err)
	}
	return file, keys[0]
}

func TestAsSSHKeygen(t *testing.T) {
	const message = "what is signed\n"
	for _, kind := range [][2]string{{"ed25519", "256"}, {"ecdsa", "256"}, {"ecdsa", "384"}, {"ecdsa", "521"}, {"rsa", "3072"}} {
		t.Run(kind[0]+kind[1], func(t *testing.T) {
			file, key := signingPair(t, kind[0], kind[1], "anna@example.com")
			_, other := signingPair(t, "ed25519", "256", "other")
			theirs := keygen(t, message, "-Y", "sign", "-f", file, "-n", "warren")
			theirs = theirs[strings.Index(theirs, "-----BEGIN"):]
			by, err := VerifySSH([]byte(message), []byte(theirs), "warren", []SigningKey{other, key})
			if err != nil || by.Comment != "anna@example.com" || !strings.Contains(keygen(t, "", "-l", "-f", file), ssh.FingerprintSHA256(by)) {
				t.Errorf("a signature of ssh-keygen: by %v, %v", by, err)
			}

			private, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			signer, err := ssh.ParsePrivateKey(private)
			if err != nil {
				t.Fatal(err)
			}
			ours, err := SignSSH([]byte(message), signer, "warren")
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			sig, allowed := filepath.Join(dir, "sig"), filepath.Join(dir, "allowed")
			if err := errors.Join(os.WriteFile(sig, ours, 0o600),
				os.WriteFile(allowed, append([]byte("anna "), ssh.MarshalAuthorizedKey(key)...), 0o600)); err != nil {
				t.Fatal(err)
			}
			keygen(t, message, "-Y", "verify", "-f", allowed, "-I", "anna", "-n", "warren", "-s", sig)
		})
	}
}

func TestRefused(t *testing.T) {
	file, key := signingPair(t, "ed25519", "256", "anna")
	_, other := signingPair(t, "ed25519", "256", "other")
	sig := keygen(t, "text", "-Y", "sign", "-f", file, "-n", "warren")
	sig = sig[strings.Index(sig, "-----BEGIN"):]
	for name, c := range map[string]struct {
		message, sig, namespace string
		keys                    []SigningKey
		want                    error
		says                    string
	}{
		"another message":   {"Text", sig, "warren", []SigningKey{key}, ErrMismatch, ""},
		"another key":       {"text", sig, "warren", []SigningKey{other}, ErrUntrusted, ssh.FingerprintSHA256(key)},
		"no key":            {"text", sig, "warren", nil, ErrUntrusted, ""},
		"another purpose":   {"text", sig, "git", []SigningKey{key}, nil, `for "warren", not for "git"`},
		"no signature":      {"text", "", "warren", []SigningKey{key}, ErrUnreadable, ""},
		"a part of one":     {"text", sig[:len(sig)/2], "warren", []SigningKey{key}, ErrUnreadable, ""},
		"an OpenPGP one":    {"text", strings.ReplaceAll(sig, "SSH", "PGP"), "warren", []SigningKey{key}, ErrUnreadable, ""},
		"a line of it gone": {"text", strings.Join(append(strings.SplitAfter(sig, "\n")[:2], strings.SplitAfter(sig, "\n")[3:]...), ""), "warren", []SigningKey{key}, ErrUnreadable, ""},
	} {
		by, err := VerifySSH([]byte(c.message), []byte(c.sig), c.namespace, c.keys)
		if err == nil || c.want != nil && !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: by %v, %v", name, by, err)
		}
	}
}

func TestKeys(t *testing.T) {
	_, a := signingPair(t, "ed25519", "256", "anna of the north")
	_, b := signingPair(t, "ecdsa", "256", "")
	la, lb := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(a))), strings.TrimSpace(string(ssh.MarshalAuthorizedKey(b)))
	keys, err := ParseSigningKeys("\ufeff# who may\r\n\r\n" + la + " anna of the north\r\n  " + lb)
	if err != nil || len(keys) != 2 || keys[0].Comment != "anna of the north" || !bytes.Equal(keys[1].Marshal(), b.Marshal()) {
		t.Errorf("read as %v, %v", keys, err)
	}
}

func TestBadKeys(t *testing.T) {
	_, a := signingPair(t, "ed25519", "256", "")
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(a)))
	short := filepath.Join(t.TempDir(), "short")
	keygen(t, "", "-q", "-t", "rsa", "-b", "1024", "-N", "", "-f", short)
	weak, err := os.ReadFile(short + ".pub")
	if err != nil {
		t.Fatal(err)
	}
	for text, says := range map[string]string{
		"\n" + line[:40]:                        "line 2: not a public key",
		"-----BEGIN OPENSSH PRIVATE KEY-----\n": "line 1: this is a private key",
		`cert-authority ` + line:                "cert-authority: options before a key",
		string(weak):                            "line 1: an RSA key of 1024 bits",
		"ssh-ed25519 AAAA":                      "not a public key of the form",
		"anna@example.com " + line:              "write the key alone",
	} {
		if keys, err := ParseSigningKeys(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, %v", text, keys, err)
		}
	}
}
