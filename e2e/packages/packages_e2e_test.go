//go:build e2e

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
)

func TestMain(m *testing.M) { artifacts.Main(m) }

// running succeeds when the demo stack runs and answers on its published port.
const running = `[ "$(warrenctl get tasks | grep -c ' Running ')" = 3 ]
	bash -c 'exec 3<>/dev/tcp/127.0.0.1/8080; printf "GET / HTTP/1.0\r\n\r\n" >&3; grep "Hello from" <&3'`

// processes prints the process IDs of the demo's web servers.
const processes = `warrenctl get tasks -l app=hello -o 'jsonpath={.items[*].status.pid}'`

// build makes a package of this version for Debian and returns its path.
func build(t *testing.T, version string) string {
	t.Helper()
	c := exec.Command("../../hack/package/build", runtime.GOARCH)
	c.Env = append(os.Environ(), "FORMATS=deb", "VERSION="+version)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return "../../bin/packages/warren_" + version + "_" + runtime.GOARCH + ".deb"
}

// TestPackage is the life of a package on a new Debian: installed, upgraded, removed and purged, there and on a node that was set up by hand.
func TestPackage(t *testing.T) {
	m := newMachine(t)
	m.bring(build(t, "0.2.1+test1"), "first.deb")
	m.bring(build(t, "0.2.1+test2"), "second.deb")
	if t.Run("clean", func(t *testing.T) { clean(&machine{t, m.root, m.init}) }) {
		t.Run("released", func(t *testing.T) { released(&machine{t, m.root, m.init}) })
	}
}

func clean(m *machine) {
	m.sh("apt-get install -y ./first.deb")
	m.await("warrenctl image import /usr/share/warren/hello.tar")
	m.sh("warrenctl apply -f /usr/share/warren/hello.yaml")
	m.await(running)
	m.sh(`warren --version && warrenctl --version
		systemd-analyze verify --man=no /usr/lib/systemd/system/warren.service
		bash -n /usr/share/bash-completion/completions/warrenctl`)
	m.sh(`for part in Go go.etcd.io/etcd/server/v3 github.com/opencontainers/runc github.com/cyphar/filepath-securejoin glibc libseccomp; do
		grep "^$part " /usr/share/doc/warren/THIRD-PARTY-NOTICES
	done`)

	before := m.sh(processes)
	m.sh("echo 'log-format: json' >>/etc/warren/config.yaml && apt-get install -y ./second.deb")
	m.await(`journalctl -u warren -o cat | grep '^{.*node is up'`)
	m.await(running)
	if now := m.sh(processes); now != before {
		m.t.Errorf("tasks have the processes %s after an upgrade, and had %s", now, before)
	}
	m.sh("systemctl disable warren && apt-get install -y --reinstall ./second.deb")
	if state := m.sh("systemctl is-enabled warren || true"); state != "disabled" {
		m.t.Errorf("a service that was disabled is %s after an upgrade", state)
	}

	m.removed()
	m.sh("grep -q json /etc/warren/config.yaml && apt-get install -y ./second.deb && systemctl enable --now warren")
	m.await(running)
	m.purged()
}

// released starts with the released version as people set it up. No task notices that the package takes over.
func released(m *machine) {
	dir, err := exec.Command("../../hack/released-build", "0.1").Output()
	if err != nil {
		m.t.Fatal(err)
	}
	bin := strings.TrimSpace(string(dir))
	m.bring(filepath.Join(bin, "warren"), "warren")
	m.bring(filepath.Join(bin, "../manifests/kiosk/warren.service"), "warren.service")
	m.bring("../../manifests/kiosk/hello.yaml", "hello.yaml")
	m.bring(artifacts.HelloTar, "hello.tar")
	m.sh(`install -D -m 755 warren /usr/local/bin/warren
		ln -s warren /usr/local/bin/warrenctl
		install -D -m 644 warren.service /etc/systemd/system/warren.service
		install -D -m 644 hello.yaml /etc/warren/manifests/hello.yaml
		systemctl enable --now warren`)
	m.await("warrenctl image import hello.tar")
	m.await(running)
	before := m.sh(processes)
	m.sh("apt-get install -y ./first.deb")
	m.await(`warrenctl get nodes -o 'jsonpath={.items[0].status.version}' | grep ^0.2.1`)
	m.await(running)
	if now := m.sh(processes); now != before {
		m.t.Errorf("tasks have the processes %s after the package took over, and had %s", now, before)
	}
	m.sh("[ /usr/local/bin/warren -ef /usr/bin/warren ] && [ -e /usr/local/bin/warren.before-package ]")
	m.removed()
	m.sh("[ ! -e /usr/local/bin/warren ] && [ -e /etc/warren/manifests/hello.yaml ]")
}

// removed removes the package. Data and settings stay.
func (m *machine) removed() {
	m.t.Helper()
	m.sh("apt-get remove -y warren && [ -e /var/lib/warren/node.json ]")
	m.stopped()
}

// purged removes the package. The user's data stays and is named; without any, nothing is left.
func (m *machine) purged() {
	m.t.Helper()
	m.sh(`apt-get remove -y warren && mkdir -p /var/lib/warren/volumes/kept/db-7/data /etc/warren/manifests
		files="/var/lib/warren/volumes/kept/db-7/data/rows /etc/warren/manifests/mine.yaml /etc/warren/backup-passphrase"
		touch $files && apt-get purge -y warren >purge.log && rm $files && rm -r /var/lib/warren/volumes/kept/db-7 &&
		grep /var/lib/warren/volumes/kept purge.log && grep /etc/warren/manifests purge.log && grep backup-passphrase purge.log`)
	m.sh("apt-get install -y ./second.deb && systemctl enable --now warren")
	m.await(running)
	m.sh("apt-get purge -y warren && [ ! -e /var/lib/warren ] && [ ! -e /etc/warren ]")
	m.stopped()
}

func (m *machine) stopped() {
	m.t.Helper()
	m.await("! ps -eo comm= | grep -E 'hello|shim|warren'") // the last shim ends a moment later
	if state := m.sh("systemctl is-system-running || systemctl --failed"); state != "running" {
		m.t.Errorf("the system is %s", state)
	}
}
