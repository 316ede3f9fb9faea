//go:build e2e

package vm

import (
	"strings"
	"testing"
)

// nas makes two network namespaces on a machine: nas, with NFS and SMB servers, and w, for another node.
const nas = `set -e
sysctl -qw net.ipv4.ip_forward=1
space() { # NAME NUMBER
	ip netns add $1 && ip link add ${1}0 type veth peer name eth0 netns $1
	ip addr add 10.9.$2.1/24 dev ${1}0 && ip link set ${1}0 up
	ip -n $1 addr add 10.9.$2.2/24 dev eth0 && ip -n $1 link set eth0 up && ip -n $1 link set lo up && ip -n $1 route add default via 10.9.$2.1
}
space nas 0 && space w 1
mkdir -p /srv/media /srv/films && chmod 1777 /srv/media /srv/films
echo '/srv/media 10.9.0.0/16(rw,no_root_squash,no_subtree_check,fsid=1)' >/etc/exports
modprobe nfsd
ip netns exec nas sh -c 'mount -t nfsd nfsd /proc/fs/nfsd; exportfs -ra; rpc.nfsd -N 3 --grace-time 10 --lease-time 10 2; rpc.mountd -N 3'
useradd anna
# Samba 4.17 hands a client's new connection to the process that has the one that an outage cut, and that does not answer.
printf '[global]\n\tserver role = standalone\n\tload printers = no\n\tdisable spoolss = yes\n\tserver multi channel support = no\n' >/etc/samba/smb.conf
printf '[films]\n\tpath = /srv/films\n\tread only = no\n\tvalid users = anna\n' >>/etc/samba/smb.conf
printf 'canary,7 of hers\ncanary,7 of hers\n' | smbpasswd -s -a anna >/dev/null
ip netns exec nas smbd -D`

// second starts the other node, with its own host name: servers of NFS tell clients apart by it.
const second = `export WARREN_DATA_DIR=/var/lib/w WARREN_RUN_DIR=/run/w
exec nsenter --net=/run/netns/w unshare --uts sh -c 'hostname w; exec warren "$@"' - "$@" >>/root/w.log 2>&1`

// nobrl: the server would keep the locks of a broken connection for minutes.
const fromServers = `
{apiVersion: warren.io/v1, kind: Volume, metadata: {name: media}, spec: {driver: NFS, source: "10.9.0.2:/srv/media", path: rows, perSlot: true, options: noatime, access: ManyWriters}}
---
{apiVersion: warren.io/v1, kind: Volume, metadata: {name: films}, spec: {driver: CIFS, source: //10.9.0.2/films, options: nobrl, credentials: nas, access: ManyWriters}}
---
{apiVersion: warren.io/v1, kind: Secret, metadata: {name: nas}, spec: {stringData: {username: anna, password: "canary,7 of hers"}}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: media}, spec: {mode: Global, image: "warren.io/hello:1", args: [-rows, /data/rows], mounts: [{path: /data, volume: media}]}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: films}, spec: {image: "warren.io/hello:1", args: [-rows, /data/rows], mounts: [{path: /data, volume: films}]}}
`

// alone has one writing task at a time, on any node.
const alone = `
{apiVersion: warren.io/v1, kind: Volume, metadata: {name: alone}, spec: {driver: NFS, source: "10.9.0.2:/srv/media", path: alone}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: alone}, spec: {image: "warren.io/hello:1", args: [-rows, /data/alone], mounts: [{path: /data, volume: alone}]}}
`

// row lets the task with this name prefix write a line, which is on the server's disk when the task answers.
func row(task string) string {
	return `timeout 10 bash -c 'exec 3<>/dev/tcp/'$(warrenctl get tasks | awk '/^` + task + `/ && / Running / {print $5}')'/8080; printf "POST /rows HTTP/1.0\r\n\r\n" >&3; grep "200 OK" <&3'`
}

// killed kills a node, and succeeds once the process is gone, as systemd waits for that. Until then it prints where the
// threads wait.
func killed(node string) string {
	return `pid=$(cat ` + node + `.pid); kill -9 $pid; cat /proc/$pid/task/*/stack; [ ! -e /proc/$pid ]`
}

// oldNAS is a server with NFS version 3 only, in a network namespace. Its /run is its own, so that the nodes have no rpcbind.
const oldNAS = `set -e
ip netns add nas && ip link add nas0 type veth peer name eth0 netns nas
ip addr add 10.9.0.1/24 dev nas0 && ip link set nas0 up
ip -n nas addr add 10.9.0.2/24 dev eth0 && ip -n nas link set eth0 up && ip -n nas link set lo up
mkdir -p /srv/media && chmod 1777 /srv/media
echo '/srv/media 10.9.0.0/16(rw,no_root_squash,no_subtree_check,fsid=1)' >/etc/exports
modprobe nfsd
ip netns exec nas sh -ec 'mount -t tmpfs run /run; mkdir /run/rpcbind; rpcbind; mount -t nfsd nfsd /proc/fs/nfsd; exportfs -ra; rpc.nfsd -N 4 2; rpc.mountd -N 4'`

// TestVersion3 mounts shares of a server without NFS version 4, on a node that has nothing installed for it.
func TestVersion3(t *testing.T) {
	m := boot(t, Config{Name: "nfs3", Arch: "amd64"})
	m.Sh("cd / && tar -xf /dev/vdb && ln -s warren bin/warrenctl")
	m.Sh(oldNAS)
	m.Sh("warren run --node-name m >warren.log 2>&1 &")
	m.AwaitSh("warrenctl image import --pin /hello.tar")
	apply := func(name, volume, task string) {
		m.AwaitSh(`warrenctl apply -f - <<'END'
{apiVersion: warren.io/v1, kind: Volume, metadata: {name: ` + name + `}, spec: {driver: NFS, source: "10.9.0.2:/srv/media", ` + volume + `}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: ` + name + `}, spec: {image: "warren.io/hello:1", ` + task + `}}
END
`)
	}
	write := func(name, volume string) {
		apply(name, volume, "args: [-rows, /data/"+name+"], mounts: [{path: /data, volume: "+name+"}]")
	}
	write("alone", "access: SingleWriter")
	m.AwaitSh(row("alone"))
	write("unlocked", "access: ManyWriters, options: nolock")
	m.AwaitSh(row("unlocked"))
	m.Sh("grep row /srv/media/alone && grep row /srv/media/unlocked")
	write("pinned", "access: ManyWriters, options: vers=4.1")
	m.AwaitSh("warrenctl why service/pinned | grep 'no protocol version in common'")

	write("several", "access: ManyWriters")
	m.AwaitSh("warrenctl why service/several | grep 'add nolock'")
	apply("reader", "access: ManyReaders, options: noatime", "mounts: [{path: /data, volume: reader, readOnly: true}]")
	m.AwaitSh("warrenctl get tasks | grep '^reader.* Running '")
	m.Sh("systemctl start rpcbind rpc-statd")
	m.AwaitSh(row("several"))
	m.Sh("grep ' nfs .*vers=3.*local_lock=none' /proc/mounts")

	// The only writer is released although its server is away, as with version 4.
	m.Sh("ip link set nas0 down")
	m.Sh("! " + row("alone"))
	m.Sh("warrenctl delete service/alone --wait --timeout 3m")
}

// TestServers lets tasks on two nodes write to real NFS and SMB servers. While these are away, tasks and nodes can be stopped, and users
// are told; afterwards everything continues. Unused shares are unmounted, even by a warren that did not mount them.
func TestServers(t *testing.T) {
	m := boot(t, Config{Name: "servers", Arch: "amd64"})
	m.Sh("cd / && tar -xf /dev/vdb && ln -s warren bin/warrenctl")
	m.Sh(nas)
	m.Sh("cat >w.sh <<'END'\n" + second + "\nEND\ncat >servers.yaml <<'END'" + fromServers + "END")
	m.Sh("warren run --node-name m --listen 10.9.1.1:7070 >warren.log 2>&1 & echo $! >m.pid")
	m.AwaitSh("warrenctl get nodes | grep '^m .*Ready'") // while it starts, it may answer too slowly for a join
	m.AwaitSh("warrenctl token create --role worker >token")
	m.Sh("sh w.sh join 10.9.1.1:7070 --token $(cat token) --node-name w & echo $! >w.pid")
	m.AwaitSh("warrenctl get nodes | grep '^w .*Ready'")
	m.AwaitSh("warrenctl image import --pin /hello.tar && WARREN_SERVER=unix:///run/w/warren.sock warrenctl image import --pin /hello.tar")
	m.AwaitSh("warrenctl apply -f servers.yaml") // the encryption of secrets may still be set up
	tasks := []string{"media-m", "media-w", "films"}
	for _, task := range tasks {
		m.AwaitSh(row(task))
	}
	m.Sh("grep -H row /srv/media/rows/media-m/rows /srv/media/rows/media-w/rows /srv/films/rows")
	if mounts := m.Sh("cat /proc/mounts"); !strings.Contains(mounts, " nfs4 ro,nosuid,nodev,noatime,") || !strings.Contains(mounts, " cifs ro,") {
		t.Errorf("mounted are:\n%s", mounts)
	}
	if found := m.Sh("cat /proc/mounts /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null | tr '\\0' '\\n' | grep -c 'canary[,]7' || true; cat *.log | grep -c 'canary[,]7' || true"); found != "0\n0" {
		t.Errorf("the password is seen in so many places: %s", found)
	}

	m.Sh("cat >alone.yaml <<'END'" + alone + "END")
	m.AwaitSh("warrenctl node cordon m && warrenctl apply -f alone.yaml")
	m.AwaitSh(row("alone"))
	m.AwaitSh("warrenctl node uncordon m")
	m.Sh("kill -9 $(cat w.pid); ip link set w0 down") // w is cut off, and its task stops by itself
	m.AwaitSh("warrenctl get tasks | grep '^alone.* Running .* m '")
	m.AwaitSh(row("alone"))
	if found := m.Sh("pgrep -fc -- '[-]rows /data/alone'"); found != "1" {
		t.Errorf("%s tasks write what one at a time may", found)
	}
	m.Sh("ip link set w0 up; sh w.sh run & echo $! >w.pid")
	m.AwaitSh("warrenctl get nodes | grep '^w .*Ready'")
	m.AwaitSh("warrenctl delete -f alone.yaml --wait")
	m.Sh("[ $(grep -c row /srv/media/alone/alone) -ge 2 ]")

	m.Sh("ip link set nas0 down")
	m.Sh("! " + row("media-m")) // and its process waits in the kernel, where signals do not reach it
	m.AwaitSh("warrenctl describe volume/media-m | grep '10.9.0.2:/srv/media did not answer'")
	m.AwaitSh("warrenctl describe volume/films | grep '//10.9.0.2/films did not answer'")
	m.AwaitSh("warrenctl why service/films | grep 'but //10.9.0.2/films did not answer'")
	m.Sh("warrenctl delete $(warrenctl get tasks -o name | grep -e media-m -e films) --wait --timeout 3m")
	m.AwaitSh("warrenctl why service/media | grep 'waits for volume media-m: 10.9.0.2:/srv/media does not answer'")
	m.AwaitSh(killed("w"))
	m.Sh("sh w.sh run & echo $! >w.pid")
	m.Sh("timeout 60 warren stop; warren run >>warren.log 2>&1 & echo $! >m.pid")
	m.AwaitSh("warrenctl get nodes | grep '^w .*Ready'")

	m.Sh("ip link set nas0 up")
	for _, task := range tasks {
		m.AwaitSh(row(task))
	}
	m.AwaitSh("warrenctl events | grep '10.9.0.2:/srv/media answers again'")
	m.AwaitSh("warrenctl get tasks -o yaml >tasks.yaml && ! grep ServerSilent tasks.yaml")
	m.AwaitSh(killed("m"))
	m.Sh("warren run >>warren.log 2>&1 & echo $! >m.pid")
	m.AwaitSh("warrenctl get nodes | grep '^m .*Ready'")
	m.Sh("warrenctl delete -f servers.yaml --wait")
	m.AwaitSh("! grep -E ' (nfs4|cifs) ' /proc/mounts")
	// The unanswered line may be there, too: its process was killed, and the kernel writes what it has.
	if left := m.Sh("cat /srv/media/rows/*/rows /srv/films/rows | grep -c row"); left != "6" && left != "7" {
		t.Errorf("of 6 lines the servers have %s", left)
	}
}

// TestRestartDuringHungUnmount kills and starts a node while the kernel keeps one of its unmounts waiting, beyond the reach of SIGKILL.
// The share's own server answers; the unmount waits for a deferred close on another one.
func TestRestartDuringHungUnmount(t *testing.T) {
	m := boot(t, Config{Name: "unmount", Arch: "amd64"})
	m.Sh("cd / && tar -xf /dev/vdb && ln -s warren bin/warrenctl")
	m.Sh(nas)
	m.Sh("ip -n nas addr add 10.9.0.3/24 dev eth0")
	const start = "warren run --node-name m >>warren.log 2>&1 & echo $! >m.pid"
	m.Sh(start)
	m.AwaitSh("warrenctl image import --pin /hello.tar")
	m.AwaitSh(`warrenctl apply -f - <<'END'
{apiVersion: warren.io/v1, kind: Secret, metadata: {name: nas}, spec: {stringData: {username: anna, password: "canary,7 of hers"}}}
---
{apiVersion: warren.io/v1, kind: Volume, metadata: {name: near}, spec: {driver: CIFS, source: //10.9.0.2/films, credentials: nas, access: ManyWriters}}
---
{apiVersion: warren.io/v1, kind: Volume, metadata: {name: far}, spec: {driver: CIFS, source: //10.9.0.3/films, credentials: nas, access: ManyWriters,
  options: "nobrl,echo_interval=600"}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: near}, spec: {image: "warren.io/hello:1", mounts: [{path: /data, volume: near}]}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: far}, spec: {image: "warren.io/hello:1", args: [-rows, /data/rows], mounts: [{path: /data, volume: far}]}}
END
`)
	m.AwaitSh(row("far"))
	m.AwaitSh("warrenctl get tasks | grep '^near.* Running '")

	m.Sh("ip -n nas addr del 10.9.0.3/24 dev eth0")
	m.Sh("warrenctl delete service/far --wait --timeout 3m")
	m.AwaitSh(waitsIn("_cifsFileInfo_put"))
	m.Sh("warrenctl delete service/near --wait --timeout 3m")
	m.AwaitSh(waitsIn("cifs_kill_sb"))
	m.Sh("pkill -9 -f '^warren-shares'")
	m.AwaitSh("pgrep -f '^warren-shares'") // the killed one cannot exit, but has no command line any more
	m.AwaitSh(killed("m"))
	m.Sh(start)
	m.AwaitSh("warrenctl get nodes | grep '^m .*Ready'")
	m.Sh(waitsIn("cifs_kill_sb"))

	m.Sh("ip -n nas addr add 10.9.0.3/24 dev eth0")
	m.AwaitSh("! grep ' cifs ' /proc/mounts && ! pgrep -f '^warren-shares'")
}

// waitsIn succeeds if a thread waits in a function of the kernel.
func waitsIn(function string) string { return "grep -qs " + function + " /proc/[0-9]*/task/*/stack" }
