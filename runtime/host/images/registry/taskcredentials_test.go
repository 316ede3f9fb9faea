package registry

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func values(pairs ...string) map[string][]byte {
	all := map[string][]byte{}
	for i := 0; i < len(pairs); i += 2 {
		all[pairs[i]] = []byte(pairs[i+1])
	}
	return all
}

func TestLoginsOfATask(t *testing.T) {
	node := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(node, []byte(`{"auths": {"a.example": {"auth": "bm9kZTpu"}, "b.example": {"auth": "bm9kZTpu"}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newSource(t, Config{Credentials: node})
	for _, secret := range []map[string][]byte{
		values(keyFile, `{"auths": {"https://a.example/v1/": {"auth": "YW5uOnMzY3JldA=="}}}`),
		values(keyFile, `{"auths": {"a.example": {"username": "ann", "password": "s3cret", "email": "x"}}, "credsStore": "no-such-helper"}`),
		values(keyRegistry, "a.example\n", keyUser, "ann\n", keyPassword, "s3cret\r\n"),
	} {
		own, err := ReadTaskCredentials(secret)
		if err != nil {
			t.Fatal(err)
		}
		for at, want := range map[string]string{"a.example": "ann:s3cret", "b.example": "node:n", "c.example": ":"} {
			user, password, err := s.loginFrom(own, at)
			if err != nil || user+":"+password != want {
				t.Errorf("%s: %s:%s %v, want %s", at, user, password, err, want)
			}
		}
		if !own.Has("a.example") || own.Has("b.example") {
			t.Error("it does not know what it has")
		}
		if text := fmt.Sprintf("%v %+v %#v %s", own, own, own, own); strings.Contains(text, "ann") || strings.Contains(text, "YW5u") {
			t.Errorf("it is printed: %s", text)
		}
	}
}

func TestSecretsWithoutALogin(t *testing.T) {
	for want, secret := range map[string]map[string][]byte{
		"no key registry": values(keyUser, "ann", keyPassword, "s3cret"),
		"no key password": values(keyRegistry, "a.example", keyUser, "s3cret"),
		"not valid JSON":  values(keyFile, `{"auths": "s3cret"`),
	} {
		if _, err := ReadTaskCredentials(secret); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("want %s, got %v", want, err)
		}
	}
}
