//go:build e2e

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network/netif"
)

// running succeeds when the demo stack runs and answers on its published port.
const running = `[ "$(warrenctl get tasks | grep -c ' Running ')" = 3 ]
	bash -c 'exec 3<>/dev/tcp/127.0.0.1/8080; printf "GET / HTTP/1.0\r\n\r\n" >&3; grep "Hello from" <&3'`

// processes prints the process IDs of the demo's web servers.
const processes = `warrenctl get tasks -l app=hello -o 'jsonpath={.items[*].status.pid}'`

// build makes a package of this version in a format, and returns its path.
func build(t *testing.T, format, version string) string {
	return buildIn(t, "../..", version, format)[0]
}

// buildIn is like build, for the source in a directory and several formats.
func buildIn(t *testing.T, source, version string, formats ...string) (paths []string) {
	t.Helper()
	c := exec.Command(filepath.Join(source, "hack/package/build"), runtime.GOARCH)
	c.Env, c.Stderr = append(os.Environ(), "FORMATS="+strings.Join(formats, " "), "VERSION="+version), t.Output()
	out, err := c.Output()
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	for _, line := range lines[len(lines)-len(formats):] {
		path := filepath.Join(source, line)
		t.Cleanup(func() { _ = os.Remove(path) }) // the help installs whatever is there
		paths = append(paths, path)
	}
	return paths
}

// TestPackage is the life of a package on a new Debian: installed, upgraded, removed and purged, there and on a node that was set up by hand.
func TestPackage(t *testing.T) {
	m := newMachine(t)
	m.bring(build(t, "deb", meta.Release+"+test1"), "first.deb")
	m.bring(build(t, "deb", meta.Release+"+test2"), "second.deb")
	for _, step := range []struct {
		name string
		run  func(*machine)
	}{
		{"links", unmanagedLinks}, {"clean", clean}, {"starts", starts}, {"stopped", removedWhileStopped},
		{"reboot", rebootWaits}, {"previous", previous}, {"rpm", rpm}, {"released", released},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(m.in(t)) }) {
			return
		}
	}
}

// demo starts the demo stack as the help says. It does not try again: the node answers once its unit has started.
func (m *machine) demo() {
	m.T.Helper()
	m.Sh("warrenctl image import /usr/share/warren/hello.tar && warrenctl apply -f /usr/share/warren/hello.yaml")
	m.AwaitSh(running)
}

// unmanagedLinks installs the package beside network managers that want every link.
func unmanagedLinks(m *machine) {
	m.Sh(`mkdir -p /run/systemd/network
		printf '[Match]\nName=w*\n' >/run/systemd/network/10-all.network
		systemctl start systemd-networkd NetworkManager
		apt-get install -y ./first.deb`)
	m.demo()
	// A single node has no tunnels. The owner's link comes last, so whoever has seen it has seen the others.
	tunnels := strings.Join(netif.TunnelPrefixes, "0a1b2c3d ") + "0a1b2c3d"
	forEachLink := "for link in " + tunnels + " wvlan0; do "
	m.Sh(forEachLink + "ip link add $link up type bridge; done; ip address add 192.0.2.1/24 dev wvlan0")
	for _, list := range []string{
		"networkctl list --no-legend | awk '{print $2, $5}'",
		"nmcli -t -f DEVICE,STATE device | tr : ' '",
	} {
		m.AwaitSh(list + ` | tee links
			[ "$(awk '/^w/ && $2 != "unmanaged" {print $1}' links)" = wvlan0 ]`)
	}
	m.Sh(forEachLink + `ip link delete $link; done
		systemctl stop systemd-networkd.socket systemd-networkd NetworkManager
		rm /run/systemd/network/10-all.network
		apt-get purge -y warren`)
	m.stopped()
}

// starts checks that a node with a problem holds up neither systemd nor apt, and is not killed for it.
func starts(m *machine) {
	m.Sh("apt-get install -y ./first.deb && systemctl stop warren")
	m.Sh(`cp /etc/warren/config.yaml good.yaml
		echo 'log-level: loud' >>/etc/warren/config.yaml
		if systemctl start warren; then exit 1; fi
		cp good.yaml /etc/warren/config.yaml
		systemctl stop warren`)
	m.Sh(`mv /var/lib/warren/etcd etcd
		touch /var/lib/warren/etcd
		systemctl start warren
		journalctl -u warren -o cat | grep 'has not started yet.*store'
		pid=$(systemctl show -P MainPID warren)
		rm /var/lib/warren/etcd
		mv etcd /var/lib/warren/etcd
		warren wait --timeout 3m
		[ "$(systemctl show -P MainPID warren)" = $pid ]`)
	m.Sh("apt-get purge -y warren")
	m.stopped()
}

// removedWhileStopped purges a node that does not run, has a mistake in its settings, and shares a disk with other files.
func removedWhileStopped(m *machine) {
	m.Sh("mkdir -p /disk/photos /var/lib/warren && mount --bind /disk /var/lib/warren && apt-get install -y ./first.deb")
	m.demo()
	m.Sh("systemctl stop warren && echo 'lisen: 7070' >>/etc/warren/config.yaml && apt-get purge -y warren")
	m.stopped()
	if left := m.Sh("umount /var/lib/warren && rmdir /var/lib/warren && ls -A /disk"); left != "photos" {
		m.T.Errorf("the disk has %q, want only the user's files", left)
	}
}

// previous goes from the package of the last release to this one and back, with edited settings.
// No question is asked, and no task notices.
func previous(m *machine) {
	source := filepath.Dir(harness.LastRelease(m.T))
	harness.Local(m.T, "cp", "-r", "../../.build/hello.tar", "../../.build/nfpm", filepath.Join(source, ".build")).Must()
	m.bring(buildIn(m.T, source, meta.LastRelease, "deb")[0], "previous.deb")
	m.Sh("apt-get install -y ./previous.deb && echo 'log-format: json' >>/etc/warren/config.yaml")
	m.AwaitSh("warrenctl image import /usr/share/warren/hello.tar")
	m.demo()
	before := m.Sh(processes)
	for _, change := range []string{
		"apt-get install -y ./first.deb",
		"dpkg-deb -x previous.deb old && mv old/usr/bin/warren /usr/bin/warren && systemctl restart warren", // under the new unit
		"apt-get install -y --allow-downgrades ./previous.deb",
		"apt-get install -y ./second.deb",
	} {
		m.Sh(change + " && grep '^log-format: json' /etc/warren/config.yaml && systemctl is-active warren")
		m.AwaitSh(running)
		if now := m.Sh(processes); now != before {
			m.T.Errorf("%s: tasks have the processes %s, and had %s", change, now, before)
		}
	}
	m.Sh("apt-get purge -y warren && [ ! -e /etc/warren ]")
	m.stopped()

	// The way back from a new installation, as the help has it.
	m.Sh(`apt-get install -y ./first.deb
		echo 'log-format: json' >>/etc/warren/config.yaml
		apt-get install -y --allow-downgrades -o Dpkg::Options::=--force-confold ./previous.deb
		grep '^log-format: json' /etc/warren/config.yaml
		apt-get install -y ./first.deb
		apt-get purge -y warren
		rm -rf /etc/warren`)
	m.stopped()
}

// rpm installs, upgrades and removes the .rpm.
func rpm(m *machine) {
	m.bring(build(m.T, "rpm", meta.Release+"+test1"), "first.rpm")
	m.Sh("rpm -i --nodeps first.rpm && echo 'listen: 127.0.0.1:7070' >>/etc/warren/config.yaml && systemctl enable --now warren")
	m.demo()
	m.Sh(`rpm -qR warren | grep -x ca-certificates
		dpkg-deb -f first.deb Depends | grep ca-certificates
		[ "$(stat -c %a /var/backups/warren)" = 700 ]
		rmdir /var/lib/warren-images`)
	// rpm-ostree runs the script with a read-only /var, and without systemd.
	m.Sh(`rpm -q --queryformat '%{POSTIN}' warren >postin
		unshare --mount sh -ec 'mount -o bind,ro /var /var; mount -t tmpfs none /run; sh postin 1'`)
	m.Sh(`chmod 750 /var/backups/warren
		rpm -U --nodeps --force first.rpm
		[ -d /var/lib/warren-images ]
		[ "$(stat -c %a /var/backups/warren)" = 750 ]
		grep ^listen /etc/warren/config.yaml
		systemctl stop warren
		rpm -e --nodeps warren
		[ -e /var/lib/warren/node.json ]`)
	m.stopped()
	m.Sh("rm -rf /var/lib/warren /run/warren /etc/warren")
}

func clean(m *machine) {
	m.Sh("apt-get install -y ./first.deb")
	m.demo()
	m.Sh(`useradd -G warren ann
		runuser -u ann -- warrenctl get nodes
		for dir in $(sed -nE 's/^#(manifests|images|backup-dir): //p' /etc/warren/config.yaml); do [ -d $dir ]; done
		! journalctl -u warren -o cat | grep 'no unit for tasks'`)
	m.Sh(`warren --version && warrenctl --version
		systemd-analyze verify --man=no /usr/lib/systemd/system/warren.service
		bash -n /usr/share/bash-completion/completions/warrenctl`)
	m.Sh(`for part in Go go.etcd.io/etcd/server/v3 github.com/opencontainers/runc github.com/cyphar/filepath-securejoin glibc libseccomp; do
		grep "^$part " /usr/share/doc/warren/THIRD-PARTY-NOTICES
	done`)

	before := m.Sh(processes)
	m.Sh("echo 'log-format: json' >>/etc/warren/config.yaml && apt-get install -y ./second.deb")
	m.AwaitSh(`journalctl -u warren -o cat | grep '^{.*node is up'`)
	m.AwaitSh(running)
	if now := m.Sh(processes); now != before {
		m.T.Errorf("tasks have the processes %s after an upgrade, and had %s", now, before)
	}
	m.Sh("systemctl disable warren && apt-get install -y --reinstall ./second.deb")
	if state := m.Sh("systemctl is-enabled warren || true"); state != "disabled" {
		m.T.Errorf("a service that was disabled is %s after an upgrade", state)
	}

	m.removed()
	m.Sh("grep -q json /etc/warren/config.yaml && apt-get install -y ./second.deb && systemctl enable --now warren")
	m.AwaitSh(running)
	m.purged()
}

// released starts with the released version as people set it up. No task notices that the package takes over.
func released(m *machine) {
	bin := harness.LastRelease(m.T)
	m.bring(filepath.Join(bin, "warren"), "warren")
	m.bring(filepath.Join(bin, "../manifests/kiosk/warren.service"), "warren.service")
	m.bring("../../manifests/kiosk/hello.yaml", "hello.yaml")
	m.bring(artifacts.HelloTar, "hello.tar")
	m.Sh(`install -D -m 755 warren /usr/local/bin/warren
		ln -s warren /usr/local/bin/warrenctl
		install -D -m 644 warren.service /etc/systemd/system/warren.service
		install -D -m 644 hello.yaml /etc/warren/manifests/hello.yaml
		systemctl enable --now warren`)
	m.AwaitSh("warrenctl image import hello.tar")
	m.AwaitSh(running)
	before := m.Sh(processes)
	m.Sh("apt-get install -y ./first.deb")
	m.AwaitSh(`warrenctl get nodes -o 'jsonpath={.items[0].status.version}' | grep ^` + meta.Release)
	m.AwaitSh(running)
	if now := m.Sh(processes); now != before {
		m.T.Errorf("tasks have the processes %s after the package took over, and had %s", now, before)
	}
	m.Sh("[ /usr/local/bin/warren -ef /usr/bin/warren ] && [ -e /usr/local/bin/warren.before-package ]")
	m.removed()
	m.Sh("[ ! -e /usr/local/bin/warren ] && [ -e /etc/warren/manifests/hello.yaml ]")
}

// removed removes the package. Data and settings stay.
func (m *machine) removed() {
	m.T.Helper()
	m.Sh("apt-get remove -y warren && [ -e /var/lib/warren/node.json ]")
	m.stopped()
}

// purged removes the package. The user's data stays and is named; without any, nothing is left.
func (m *machine) purged() {
	m.T.Helper()
	m.Sh(`apt-get remove -y warren && mkdir -p /var/lib/warren/volumes/kept/db-7/data /etc/warren/manifests
		files="/var/lib/warren/volumes/kept/db-7/data/rows /etc/warren/manifests/mine.yaml /etc/warren/backup-passphrase"
		touch $files && apt-get purge -y warren >purge.log && rm $files && rm -r /var/lib/warren/volumes/kept/db-7 &&
		grep /var/lib/warren/volumes/kept purge.log && grep /etc/warren/manifests purge.log && grep backup-passphrase purge.log`)
	m.Sh("apt-get install -y ./second.deb && systemctl enable --now warren")
	m.AwaitSh(running)
	m.Sh("apt-get purge -y warren && [ ! -e /var/lib/warren ] && [ ! -e /etc/warren ] && [ ! -e /run/warren ]")
	m.stopped()
}

func (m *machine) stopped() {
	m.T.Helper()
	m.AwaitSh("! ps -eo comm= | grep -E 'hello|shim|warren'") // the last shim ends a moment later
	if left := m.Sh("{ ip -o link; nft list tables; systemctl list-units --plain 'warren-tasks-*'; } | grep warren || true"); left != "" {
		m.T.Errorf("left on the machine:\n%s", left)
	}
	if state := m.Sh("systemctl is-system-running || systemctl --failed"); state != "running" {
		m.T.Errorf("the system is %s", state)
	}
}
