package pki

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// talk opens a connection and says whether a byte came through.
func talk(t *testing.T, server, client *tls.Config) error {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = c.Write([]byte("x"))
			_ = c.Close()
		}
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	client = client.Clone()
	client.ServerName = "127.0.0.1"
	c := tls.Client(raw, client)
	defer c.Close()
	_, err = io.ReadFull(c, make([]byte, 1))
	return err
}

func configs(t *testing.T, dir string) (server, client *tls.Config) {
	t.Helper()
	server, err := ServerConfig(dir, "n1", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	client, err = ClientConfig(dir)
	if err != nil {
		t.Fatal(err)
	}
	return server, client
}

func TestBothSidesMustKnowEachOther(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	server, client := configs(t, dir)
	_, stranger := configs(t, other)
	if err := talk(t, server, client); err != nil {
		t.Errorf("the administrator is refused: %v", err)
	}
	if err := talk(t, server, stranger); err == nil {
		t.Error("an administrator of another cluster is let in")
	}
	mixed := stranger.Clone()
	mixed.RootCAs = client.RootCAs
	if err := talk(t, server, mixed); err == nil {
		t.Error("a certificate of another authority is let in")
	}
	nobody := client.Clone()
	nobody.Certificates = nil
	if err := talk(t, server, nobody); err != nil {
		t.Errorf("somebody without a certificate cannot ask to join: %v", err)
	}
	old := client.Clone()
	old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	if err := talk(t, server, old); err == nil {
		t.Error("TLS 1.2 is let in")
	}
}

func TestKeysStayAndArePrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	_, client := configs(t, dir)
	again, _ := configs(t, dir) // the next start
	if err := talk(t, again, client); err != nil {
		t.Errorf("after a restart the administrator's key does not work: %v", err)
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 7 {
		t.Fatalf("files: %v, %v", files, err)
	}
	for _, f := range files {
		if i, err := f.Info(); err != nil || i.Mode().Perm() != 0o600 {
			t.Errorf("%s: mode %v, %v", f.Name(), i.Mode(), err)
		}
	}
}

// Keys that were copied through an editor, and a token that was pasted out of one, are what they were.
func TestKeysOfEditors(t *testing.T) {
	dir := t.TempDir()
	server, _ := configs(t, dir)
	for name, change := range map[string]func(string) string{
		"ca.crt":    func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
		"admin.crt": func(s string) string { return "f\xfcr den Admin\n" + s },
		"admin.key": func(s string) string {
			out := []byte("\xff\xfe")
			for _, c := range []byte(s) {
				out = append(out, c, 0)
			}
			return string(out)
		},
	} {
		path := filepath.Join(dir, name)
		text, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, []byte(change(string(text))), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	client, err := ClientConfig(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := talk(t, server, client); err != nil {
		t.Error(err)
	}
	token := NewToken(strings.Repeat("a", pinSize))
	if got, err := ParseToken("\ufeff" + token.String() + "\r\n"); err != nil || got != token {
		t.Errorf("%v %v", got, err)
	}
}

func TestDamagedKeysAreNamed(t *testing.T) {
	dir := t.TempDir()
	configs(t, dir)
	if err := os.WriteFile(filepath.Join(dir, "ca.key"), []byte("no key"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := ServerConfig(dir, "n1", "127.0.0.1"); err == nil {
		t.Fatal("a damaged authority was accepted or replaced")
	}
	if _, err := ClientConfig(t.TempDir()); err == nil {
		t.Fatal("an empty directory is no administrator")
	}
}

// TestDamagedMemberIsMadeAnew: a manager whose own key or certificate was cut short by a power cut signs itself another; it did not start.
func TestDamagedMemberIsMadeAnew(t *testing.T) {
	dir := t.TempDir()
	configs(t, dir)
	_, was, err := OpenPeerCert(dir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"node.crt", "node.key"} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, 300), 0o600); err != nil {
			t.Fatal(err)
		}
		_, id, err := OpenPeerCert(dir, "n1")
		if err != nil || id == was {
			t.Errorf("%s: %v, key %s", name, err, id)
		}
		if _, again, err := OpenPeerCert(dir, "n1"); err != nil || again != id {
			t.Errorf("%s, the next start: %v, key %s instead of %s", name, err, again, id)
		}
	}
}

func TestAuthorityIsNotReplacedSilently(t *testing.T) {
	dir := t.TempDir()
	configs(t, dir)
	if err := os.Remove(filepath.Join(dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
	if _, err := ServerConfig(dir, "n1", "127.0.0.1"); err == nil {
		t.Fatal("a new authority was made beside the old certificate")
	}
	if err := os.Remove(filepath.Join(dir, "ca.crt")); err != nil {
		t.Fatal(err)
	}
	if _, err := ServerConfig(dir, "n1", "127.0.0.1"); err != nil {
		t.Fatalf("nothing is left of the old one, and no new one is made: %v", err)
	}
}
