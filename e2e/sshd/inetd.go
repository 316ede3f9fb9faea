//go:build e2e

package sshd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// StartOnLink is Start on a link that counts bytes. settings are further lines for sshd_config.
func StartOnLink(t *testing.T, link *gittest.Link, repository, settings string) Server {
	t.Helper()
	root, dir, env := prepare(t, settings)
	link.Inetd(t, []string{env}, "unshare", "-m", "sh", "-c", script, dir, root, "-i")
	key, err := os.ReadFile(filepath.Join(dir, "host.pub"))
	if err != nil {
		t.Fatal(err)
	}
	return Server{URL: "ssh://git@" + link.Addr().String() + repository, Identity: filepath.Join(dir, "login"),
		KnownHosts: fmt.Sprintf("[%s %s", strings.Replace(link.Addr().String(), ":", "]:", 1), key)}
}
