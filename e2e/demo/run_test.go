//go:build e2e

package demo

import (
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

const inVM = "this machine cannot be a node, so the demo runs in a virtual machine: "

var nobody = []string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"}

func TestOverlayAndTakenPort(t *testing.T) {
	l := newLaptop(t)
	l.reuse("assets")
	l.root("cd /mnt && mkdir upper work && mount -t overlay -o lowerdir=clone,upperdir=upper,workdir=work overlay clone")
	var other net.Listener
	if err := l.host.Do(func() (err error) { other, err = net.Listen("tcp", "127.0.0.1:8080"); return err }); err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	l.start("make run")
	l.printed("another place for the data: .* overlayfs")
	curl := l.useDemo()
	if want := "curl http://localhost:8081/"; curl != want {
		t.Errorf("it suggests %q, want %q", curl, want)
	}
	l.editKiosk(curl)
	if len(l.cgroups()) == 0 {
		t.Error("the node has no control group on this machine")
	}
	l.interrupt()
}

func TestCluster(t *testing.T) {
	l := newLaptop(t)
	l.reuse("assets")
	for _, bad := range []string{"0", "three", "10"} {
		if out := l.try("make run NODES=" + bad); !strings.Contains(out, "NODES="+bad+": use a number from 1 to 9") {
			t.Errorf("NODES=%s: %s", bad, out)
		}
	}
	l.start("make run NODES=3")
	curl := l.useDemo()
	l.cutAndReturn(curl)
	l.editKiosk(curl)
	l.checkRegistryIsReached()
	l.interrupt()
}

// checkRegistryIsReached requires that a node asks a server outside its switch for an image.
func (l *laptop) checkRegistryIsReached() {
	l.T.Helper()
	address := l.host.Address.Addr().String() + ":5000"
	var registry net.Listener
	if err := l.host.Do(func() (err error) { registry, err = net.Listen("tcp", address); return err }); err != nil {
		l.T.Fatal(err)
	}
	defer registry.Close()
	l.expect("bin/warrenctl service create far --detach --image "+address+"/far:1", "created")
	registry.(*net.TCPListener).SetDeadline(time.Now().Add(hangGuard))
	c, err := registry.Accept()
	if err != nil {
		l.T.Fatalf("no node asks the registry: %v", err)
	}
	c.Close()
}

func (l *laptop) cutAndReturn(curl string) {
	l.T.Helper()
	l.expect("bin/warrenctl get nodes", `(?s)node1 +Ready.*node2 +Ready.*node3 +Ready`)
	if tasks := l.expect("bin/warrenctl get tasks", `hello-`); !strings.Contains(tasks, "node2") {
		l.T.Errorf("node2 has no task, so its cut shows nothing:\n%s", tasks)
	}
	// The printed commands, and then the same for the node that warrenctl talks to.
	cut, back := l.printed(`\n  (bin/demo cut \S+)`)[1], l.printed(`\n  (bin/demo return \S+)`)[1]
	for _, node := range []string{"node2", "node1"} {
		if out := l.try(strings.Replace(cut, "node2", node, 1)); out != "" {
			l.T.Fatalf("cut %s: %s", node, out)
		}
		l.expect("bin/warrenctl get nodes", node+` +Down`)
		l.expect("bin/warrenctl get services", `hello .* 2/2 `)
		l.expect(curl, "Hello from hello")
		if out := l.try(strings.Replace(back, "node2", node, 1)); out != "" {
			l.T.Fatalf("return %s: %s", node, out)
		}
		l.expect("bin/warrenctl get nodes", node+` +Ready`)
	}
}

// TestRoughEnds ends make run at bad moments.
func TestRoughEnds(t *testing.T) {
	l := newLaptop(t)
	l.reuse("assets")
	for _, moment := range []string{"building warren", "starting node2"} {
		l.start("make run NODES=2")
		l.printed(moment)
		l.interrupt()
	}

	l.start("make run")
	l.printed("Ctrl-C ends the demo")
	if out := l.try("make run"); !strings.Contains(out, "already running") {
		t.Errorf("a second make run: %s", out)
	}
	cgroups := l.cgroups()
	l.signal(syscall.SIGKILL)
	// The next run cleans up after that one. Its own node fails.
	l.start("env WARREN_UNLOCK_KEY_FILE=/mnt make run")
	l.wait()
	named := regexp.MustCompile(`(?s)node1 has ended.*The log is (\S+)\. `).FindStringSubmatch(l.output())
	if named == nil || !strings.Contains(l.root("cat "+named[1]), "node1: ") {
		t.Error("after a failure it names no log that has the node's output")
	}
	l.checkNothingLeft(cgroups)
}

// TestWithoutCapabilities is root in an ordinary container.
func TestWithoutCapabilities(t *testing.T) {
	l := newLaptop(t)
	l.reuse("assets", "vm/demo")
	l.user = []string{"setpriv", "--bounding-set=-sys_admin,-net_admin", "--inh-caps=-all"}
	l.start("make run")
	l.printed("(?s)" + inVM + "[^\n]*SYS_ADMIN.*building warren")
	curl := l.useDemo()
	l.try("bin/demo kill hello-1-1")
	l.expect("bin/warrenctl get tasks", `hello-1-1 +Running +1 `)
	l.editKiosk(curl)
	l.checkClosedToOthers()
	l.interrupt()
}

// checkClosedToOthers requires that only this machine reaches the demo, and only this user its API.
func (l *laptop) checkClosedToOthers() {
	l.T.Helper()
	for address := range strings.FieldsSeq(l.root("ss -Hltn | awk '{ print $4 }'")) {
		if !strings.HasPrefix(address, "127.0.0.1:") {
			l.T.Errorf("it listens on %s", address)
		}
	}
	gate := regexp.MustCompile(`hostfwd=tcp:127.0.0.1:(\d+)`).FindStringSubmatch(strings.Join(l.processes(), "\n"))
	if gate == nil {
		l.T.Fatal("no virtual machine runs")
	}
	out, _ := l.command(nobody, `bash -c 'exec 3<>/dev/tcp/127.0.0.1/`+gate[1]+`; printf "wrong api\nGET /v1/nodes HTTP/1.0\r\n\r\n" >&3; cat <&3'`).Output()
	if len(out) > 0 {
		l.T.Errorf("without the secret, the virtual machine answers %s", out)
	}
	if out, _ := l.command(nobody, "bin/warrenctl get nodes").CombinedOutput(); !strings.Contains(strings.ToLower(string(out)), "permission denied") {
		l.T.Errorf("another user gets from warrenctl: %s", out)
	}
}

// becomeUser gives the clone to an ordinary user, with a build cache that has what root's has.
func (l *laptop) becomeUser() {
	// Go rewrites only the small files that end in -a.
	l.root(`cd /mnt && mkdir upper work && mount -t overlay -o lowerdir=cache,upperdir=upper,workdir=work,volatile overlay cache &&
		chown -R 65534:65534 clone home && find cache \( -type d -o -name '*-a' -o -name trim.txt \) -exec chown 65534:65534 {} +`)
	l.user = nobody
}

// TestClusterInVM is an ordinary user, who interrupts the first boot.
func TestClusterInVM(t *testing.T) {
	l := newLaptop(t)
	l.reuse("assets", "vm/demo")
	l.becomeUser()
	l.start("make run")
	l.printed("booting the virtual machine")
	l.interrupt()
	l.start("make run NODES=3")
	l.printed(inVM + "this user is not root")
	l.cutAndReturn(l.useDemo())
	l.interrupt()
}
