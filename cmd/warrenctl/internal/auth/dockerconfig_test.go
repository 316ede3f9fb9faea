package auth

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var login = dockerLogin{Server: "192.0.2.1:7070", User: "ci", Password: "secret", CA: "PEM"}

func place(t *testing.T, env ...string) dockerPlace {
	dir := t.TempDir()
	return dockerPlace{Home: dir, OS: "linux", Getenv: func(name string) string {
		for _, e := range env {
			if key, value, _ := strings.Cut(e, "="); key == name {
				return filepath.Join(dir, value)
			}
		}
		return ""
	}}
}

// write writes the login and returns the files below the home directory.
func write(t *testing.T, p dockerPlace) []string {
	t.Helper()
	files, err := p.Write(login)
	if err != nil {
		t.Fatal(err)
	}
	for i, f := range files {
		files[i] = strings.TrimPrefix(f, p.Home+"/")
	}
	return files
}

func TestFiles(t *testing.T) {
	system := t.TempDir()
	for _, x := range []struct {
		os, system string
		env, want  []string
	}{
		{"linux", "", nil, []string{".docker/config.json", ".config/containers/certs.d/192.0.2.1:7070/ca.crt"}},
		{"linux", system, nil, []string{".docker/config.json", system + "/192.0.2.1:7070/ca.crt"}},
		{"linux", "", []string{"DOCKER_CONFIG=d", "REGISTRY_AUTH_FILE=a/auth.json"}, []string{"d/config.json", "a/auth.json", ".config/containers/certs.d/192.0.2.1:7070/ca.crt"}},
		{"darwin", "", nil, []string{".docker/config.json", ".docker/certs.d/192.0.2.1:7070/ca.crt", ".config/containers/certs.d/192.0.2.1:7070/ca.crt"}},
		{"windows", "", nil, []string{".docker/config.json", ".docker/certs.d/192.0.2.17070/ca.crt"}},
	} {
		p := place(t, x.env...)
		p.OS, p.System = x.os, x.system
		if got := write(t, p); !slices.Equal(got, x.want) {
			t.Errorf("%s: %v, want %v", x.os, got, x.want)
		}
		if s, err := os.Stat(filepath.Join(p.Home, x.want[0])); err != nil || s.Mode().Perm() != 0o600 {
			t.Errorf("%v %v", s, err)
		}
	}
}

// TestMerge: whatever else is in the file stays, and a link to it, too.
func TestMerge(t *testing.T) {
	p := place(t)
	before := `{"psFormat": "x", "big": 12345678901234567890, "auths": {"r.example": {"auth": "eDp5", "more": 1}, "192.0.2.1:7070": {"auth": "old"}}, "credHelpers": {"o.example": "vault"}}`
	if err := os.MkdirAll(p.Home+"/.docker", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(p.Home+"/real.json", []byte(before), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("../real.json", p.Home+"/.docker/config.json"); err != nil {
		t.Fatal(err)
	}
	write(t, p)
	text, err := os.ReadFile(p.Home + "/real.json")
	if err != nil {
		t.Fatal(err)
	}
	var got, want any
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	_ = json.Unmarshal([]byte(strings.Replace(before, `"old"`, `"Y2k6c2VjcmV0"`, 1)), &want)
	if !reflect.DeepEqual(got, want) || !strings.Contains(string(text), "12345678901234567890") {
		t.Errorf("%s", text)
	}
}

// TestHelper: a program that keeps the logins gets this one, and the file does not.
func TestHelper(t *testing.T) {
	p := place(t)
	bin := t.TempDir()
	if err := os.WriteFile(bin+"/docker-credential-chest", []byte("#!/bin/sh\ncat >"+bin+"/$1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	if err := os.MkdirAll(p.Home+"/.docker", 0o700); err != nil {
		t.Fatal(err)
	}
	file := p.Home + "/.docker/config.json"
	if err := os.WriteFile(file, []byte(`{"credsStore": "chest"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	write(t, p)
	kept, err := os.ReadFile(bin + "/store")
	if err != nil || string(kept) != `{"Secret":"secret","ServerURL":"192.0.2.1:7070","Username":"ci"}` {
		t.Errorf("%s %v", kept, err)
	}
	if text, err := os.ReadFile(file); err != nil || strings.Contains(string(text), "Y2k6") || !strings.Contains(string(text), `"192.0.2.1:7070": {}`) ||
		!strings.Contains(string(text), `"192.0.2.1:7070": "chest"`) { // for programs that do not know credsStore
		t.Errorf("%s %v", text, err)
	}
	if err := os.WriteFile(file, []byte(`{"credsStore": "none"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Write(login); err == nil || !strings.Contains(err.Error(), "docker-credential-none") {
		t.Error(err)
	}
	if err := os.WriteFile(file, []byte(`{"auths": 7`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Write(login); err == nil || !strings.Contains(err.Error(), file) {
		t.Error(err)
	}
}

// TestOlderLogins: skopeo, buildah and podman prefer logins of their own to docker's, so one at this server must not stay as it is.
func TestOlderLogins(t *testing.T) {
	p := place(t, "XDG_RUNTIME_DIR=run", "XDG_CONFIG_HOME=config")
	for path, server := range map[string]string{"run": login.Server, "config": "r.example"} {
		if err := os.MkdirAll(filepath.Join(p.Home, path, "containers"), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(p.Home, path, "containers", "auth.json"), []byte(`{"auths": {"`+server+`": {"auth": "old"}}}`), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if files := write(t, p); !slices.Equal(files[:2], []string{".docker/config.json", "run/containers/auth.json"}) || len(files) != 3 {
		t.Error(files)
	}
}

// TestEmptyFiles: a file may have no content yet, and a link may lead to none.
func TestEmptyFiles(t *testing.T) {
	for _, before := range []string{"", "null", "{}", `{"auths": null, "credHelpers": null}`, "link"} {
		p := place(t)
		file := filepath.Join(p.Home, ".docker", "config.json")
		err := os.MkdirAll(filepath.Dir(file), 0o700)
		if err == nil && before == "link" {
			err = os.Symlink("../dotfiles/docker.json", file)
			file = filepath.Join(p.Home, "dotfiles", "docker.json")
		} else if err == nil {
			err = os.WriteFile(file, []byte(before), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		write(t, p)
		if text, err := os.ReadFile(file); err != nil || !strings.Contains(string(text), "Y2k6c2VjcmV0") {
			t.Errorf("%q: %s %v", before, text, err)
		}
	}
}
