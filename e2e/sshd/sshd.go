//go:build e2e

// Package sshd runs Debian's SSH server on a host, for git and SFTP.
package sshd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// Server serves a repository to the holder of a key.
type Server struct {
	URL, KnownHosts string
	// Identity is the file with the private key that the server accepts.
	Identity string
}

const port = 2222

// Start runs a server until the test ends. It has users and a run directory of its own, which the machine does not see.
func Start(t *testing.T, on *testbed.Host, repository string) Server {
	t.Helper()
	address := on.Address.Addr().String()
	root, dir, env := prepare(t, fmt.Sprintf("Port %d\nListenAddress %s\n", port, address))
	cmd := on.Command(t.Context(), "unshare", "-m", "sh", "-c", script, dir, root, "-D")
	cmd.Env = append(cmd.Env, env)
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait()
		if t.Failed() {
			said, _ := os.ReadFile(log.Name())
			t.Logf("sshd said:\n%s", said)
		}
	})
	s := Server{URL: fmt.Sprintf("ssh://git@%s:%d%s", address, port, repository), Identity: filepath.Join(dir, "login")}
	s.KnownHosts = harness.Waiter{T: t}.AwaitText(".", func() string {
		return harness.Run(t, on.Command(t.Context(), "ssh-keyscan", "-t", "ed25519", "-p", fmt.Sprint(port), address)).Out
	})
	return s
}

// script runs the server. Its arguments are the dir and the root of prepare, and the mode of sshd.
const script = `mount --bind "$0/passwd" /etc/passwd && mount -t tmpfs run /run && mkdir /run/sshd &&
exec "$1/usr/sbin/sshd" "$2" -e -f "$0/config"`

// prepare unpacks the server to root, and writes keys and its configuration to dir. env is a variable that it needs.
func prepare(t *testing.T, settings string) (root, dir, env string) {
	t.Helper()
	harness.Local(t, filepath.Join(SourceRoot(t), "hack/fixtures/sshd")).Must()
	root = filepath.Join(SourceRoot(t), ".build/sshd")
	dir = t.TempDir()
	for _, name := range []string{"host", "login"} {
		harness.Local(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", name, "-f", filepath.Join(dir, name)).Must()
	}
	write(t, filepath.Join(dir, "passwd"), "root:x:0:0::/root:/bin/sh\nsshd:x:100:65534::/run/sshd:/usr/sbin/nologin\ngit:x:0:0::/tmp:/bin/sh\n")
	write(t, filepath.Join(dir, "config"), fmt.Sprintf("HostKey %s/host\nAuthorizedKeysFile %s/login.pub\nStrictModes no\nUsePAM no\n"+
		"PidFile none\nPasswordAuthentication no\nMaxStartups 100\n%s", dir, dir, settings))
	libraries, err := filepath.Glob(filepath.Join(root, "*", "lib", "*-linux-*"))
	if err != nil || len(libraries) == 0 {
		libraries, _ = filepath.Glob(filepath.Join(root, "lib", "*-linux-*"))
	}
	return root, dir, "LD_LIBRARY_PATH=" + strings.Join(libraries, ":")
}

// SourceRoot returns the directory with go.mod, which has the scripts that install servers.
func SourceRoot(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	t.Fatalf("no go.mod above the working directory: %v", err)
	return ""
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
