package registry

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogins(t *testing.T) {
	file := []byte(`{"auths": {
		"https://index.docker.io/v1/": {"auth": "dTpw"}, "r.example.org": {"username": "a", "password": "b:c"},
		"localhost:5000": {"auth": "eDp5Og=="}, "https://t.example.org": {"identitytoken": "tok"}, "bad.example.org": {"auth": "%%"}}}`)
	for at, want := range map[string][2]string{
		"registry-1.docker.io": {"u", "p"}, "r.example.org": {"a", "b:c"}, "localhost:5000": {"x", "y:"},
		"t.example.org": {"", "tok"}, "other.example.org": {"", ""},
	} {
		user, secret, err := readLogin(file, at, helperEnv)
		if err != nil || user != want[0] || secret != want[1] {
			t.Errorf("%s: %q %q %v", at, user, secret, err)
		}
	}
	if _, _, err := readLogin(file, "bad.example.org", helperEnv); err == nil {
		t.Error("bad auth was accepted")
	}
	if _, _, err := readLogin([]byte(`{"auths": "hunter2"`), "x", helperEnv); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("%v", err)
	}
}

func TestLoginsOfEditors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(path, []byte("\ufeff{\"auths\": {\"r.example.org\":\r\n {\"auth\": \"dTpw\"}}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &Source{config: Config{Credentials: path}}
	if user, secret, err := s.login("r.example.org"); user != "u" || secret != "p" || err != nil {
		t.Errorf("%q %q %v", user, secret, err)
	}
}
