//go:build e2e

package sshd

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// StartSFTP serves nothing but SFTP on loopback, to the user shop with its key or a password.
// The URL has no path. options are those of sftp-server.
func StartSFTP(t *testing.T, password, options string) Server {
	t.Helper()
	root, dir, env := prepare(t, "Subsystem sftp internal-sftp\nForceCommand internal-sftp "+options+"\n"+
		"DisableForwarding yes\nAllowUsers shop\nMatch User shop\nPasswordAuthentication yes\nPermitRootLogin yes\n")
	hasher := exec.Command("openssl", "passwd", "-6", "-stdin")
	hasher.Stdin = strings.NewReader(password)
	hash, err := hasher.Output()
	if err != nil {
		t.Fatalf("openssl passwd: %v", err)
	}
	write(t, filepath.Join(dir, "passwd"), fmt.Sprintf(
		"sshd:x:100:65534::/run/sshd:/usr/sbin/nologin\nshop:%s:0:0::%s:/bin/sh\n", strings.TrimSpace(string(hash)), dir))
	link := gittest.NewLink(t)
	link.Inetd(t, []string{env}, "unshare", "-m", "sh", "-c", script, dir, root, "-i")
	key, err := os.ReadFile(filepath.Join(dir, "host.pub"))
	if err != nil {
		t.Fatal(err)
	}
	return Server{URL: "sftp://shop@" + link.Addr().String(), Identity: filepath.Join(dir, "login"), KnownHosts: string(key)}
}
