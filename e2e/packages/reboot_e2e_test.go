//go:build e2e

package packages

// rebootWaits has a node reboot in its window with the real dpkg and logind. The machine's reboot.target only leaves a
// file, so that the machine stays up.
func rebootWaits(m *machine) {
	const rebooted = "[ -e /run/rebooted ]"
	waitsFor := func(what string) {
		m.T.Helper()
		m.AwaitSh(`warrenctl why "$(warrenctl get nodes -o name)" | grep 'it waits, because.*` + what + `'`)
		m.Sh(`warrenctl node reboot "$(warrenctl get nodes -o 'jsonpath={.items[*].metadata.name}')" --dry-run 2>&1 | grep '` + what + `'
			! ` + rebooted)
	}
	m.Sh(`printf '[Unit]\nDefaultDependencies=no\nWants=rebooted.service\n' >/run/systemd/system/reboot.target
		printf '[Service]\nType=oneshot\nExecStart=touch /run/rebooted\n' >/run/systemd/system/rebooted.service
		systemctl daemon-reload
		apt-get install -y ./first.deb
		warrenctl cluster set reboot-window=00:00-24:00
		mkdir -p kernel/DEBIAN
		printf 'Package: kernel\nVersion: 1\nArchitecture: all\nMaintainer: Warren\nDescription: a test\n' >kernel/DEBIAN/control
		printf '#!/bin/sh\ntouch /run/reboot-required\ncat /root/go-on\n' >kernel/DEBIAN/postinst
		chmod 755 kernel/DEBIAN kernel/DEBIAN/postinst
		mkfifo go-on
		dpkg-deb --build kernel
		systemd-run dpkg --install /root/kernel.deb`)
	waitsFor("the package manager is running (dpkg")

	m.Sh("systemd-run --unit=backup systemd-inhibit --what=shutdown --who=backup --why=copying sleep infinity")
	m.AwaitSh("systemd-inhibit --list | grep copying")
	m.Sh("echo >go-on")
	waitsFor(`"backup" inhibits a shutdown`) // which logind would let root ignore

	m.Sh("systemctl stop backup")
	m.AwaitSh(rebooted)
	m.AwaitSh("journalctl -u systemd-logind | grep -i 'system is rebooting'")
	m.Sh(`apt-get purge -y warren kernel
		systemctl stop reboot.target
		rm -f /run/systemd/system/reboot.target /run/systemd/system/rebooted.service /run/reboot-required /run/nologin
		systemctl daemon-reload
		systemctl restart systemd-logind`)
	m.stopped()
}
