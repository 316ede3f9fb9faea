package runtimespec

import (
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
)

func TestUserFilesBehindLinks(t *testing.T) {
	root := machineFiles(t, map[string]string{
		"nix/a/passwd": "web:x:5:6::/:/x\n", "nix/a/group": "tty:x:7:web\n", "nix/etc/motd": ""})
	err := errors.Join(os.Symlink("/nix/etc", root+"/etc"), os.Symlink("/nix/a", root+"/nix/etc/static"),
		os.Symlink("/etc/static/passwd", root+"/nix/etc/passwd"),
		os.Symlink("../../../../nix/a/group", root+"/nix/etc/group"))
	if err != nil {
		t.Fatal(err)
	}
	if u, err := LookUpUser(root, "web:tty"); err != nil || u.UID != 5 || u.GID != 7 || HasUnreadablePasswd(root) {
		t.Errorf("%+v, %v", u, err)
	}
}

func TestUnreadableUserFiles(t *testing.T) {
	for want, create := range map[string]func(string) error{
		"not a regular file": func(at string) error { return unix.Mkfifo(at, 0o600) },
		"too many links":     func(at string) error { return os.Symlink("/etc/passwd", at) },
		"lines":              func(at string) error { return os.WriteFile(at, []byte(strings.Repeat("a\n", 1<<17)), 0o600) },
		"larger than 4 MiB": func(at string) error {
			return errors.Join(os.WriteFile(at, nil, 0o600), os.Truncate(at, 1<<32))
		},
	} {
		root := machineFiles(t, map[string]string{"etc/motd": ""})
		if err := errors.Join(create(root+"/etc/passwd"), create(root+"/etc/group")); err != nil {
			t.Fatal(err)
		}
		_, ofUser := LookUpUser(root, "web")
		_, ofGroup := LookUpGroups(root, []v1.Group{"tty"})
		for _, err := range []error{ofUser, ofGroup} {
			if !errors.Is(err, errInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	}
}
