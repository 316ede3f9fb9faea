package testbed

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// UFW returns a directory for the front of PATH, with a ufw that has settings of its own. Its rules are those of the network namespace in which it
// is called, and it refuses to run in that of the test.
func UFW(t testing.TB) (bin string) {
	t.Helper()
	program, err := exec.LookPath("ufw")
	if err != nil {
		t.Fatalf("%v; try: hack/deps all", err)
	}
	own, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	bin = t.TempDir()
	script := `#!/bin/sh -e
[ "$(readlink /proc/self/ns/net)" != '` + own + `' ]
cd '` + bin + `'
if [ ! -d etc ]; then
	mkdir -p etc/applications.d && cp /usr/share/ufw/ufw.conf /usr/share/ufw/iptables/*.rules etc
	sed 's/^IPV6=.*/IPV6=no/; s/^IPT_SYSCTL=.*/IPT_SYSCTL=/; s/^IPT_MODULES=.*/IPT_MODULES=/' /etc/default/ufw >default
fi
exec unshare -m sh -ec 'mount --bind etc /etc/ufw; mount --bind default /etc/default/ufw; mount -t tmpfs none /run; exec "$@"' - '` + program + `' "$@"
`
	if err := os.WriteFile(filepath.Join(bin, "ufw"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return bin
}
