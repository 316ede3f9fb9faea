//go:build e2e

// Package demo tests make run as a new user meets it.
package demo

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// hangGuard allows for a build and an emulated processor on a busy machine.
const hangGuard = 15 * time.Minute

// laptop is a machine with a fresh clone at /mnt/clone. It has a network, a mount table and temporary directories of its own.
type laptop struct {
	harness.Waiter
	host   *testbed.Host
	dir    string   // which is /mnt inside
	mounts string   // the path of its mount namespace
	user   []string // the command that makes root the user who types
	env    []string

	make   *harness.Process
	before string // the traces that were there before make run
}

// newLaptop shares Go's caches with the test, because it reaches nothing outside.
func newLaptop(t *testing.T) *laptop {
	t.Parallel()
	host, err := testbed.New(t).AddHost("laptop")
	if err != nil {
		t.Fatal(err)
	}
	l := &laptop{Waiter: harness.Waiter{T: t, Limit: hangGuard}, host: host, dir: t.TempDir(), env: []string{"PATH=" + os.Getenv("PATH"), "HOME=/mnt/home",
		"GOCACHE=/mnt/cache", "GOMODCACHE=/mnt/modules", "GOPROXY=off", "GOTOOLCHAIN=local", "WARREN_KVM=" + os.Getenv("WARREN_KVM")}}
	holder := host.Command(t.Context(), "unshare", "--mount", "sh", "-ec", `
		mkdir "$0/clone" "$0/home" "$0/cache" "$0/modules"
		mkdir -m 1777 "$0/tmp" "$0/var-tmp"
		chmod 755 "$0"
		cd ../..
		git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$0/clone"
		mount --bind "$0" /mnt
		mount --bind "$(go env GOCACHE)" /mnt/cache
		mount --bind "$(go env GOMODCACHE)" /mnt/modules
		# The copies of other tests' mounts would keep their disks and namespaces alive.
		cut -d' ' -f5 /proc/self/mountinfo | grep -E '^/(tmp|run)/' | xargs -r umount --lazy --no-canonicalize 2>/dev/null || true
		mount --bind /mnt/tmp /tmp
		mount --bind /mnt/var-tmp /var/tmp
		mount -t tmpfs -o mode=755 run /run
		cd /
		echo ready
		exec sleep infinity`, l.dir)
	holder.Stderr = os.Stderr
	out, err := holder.StdoutPipe()
	if err := errors.Join(err, holder.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { holder.Wait() })
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("set the laptop up: %v", err)
	}
	l.mounts = fmt.Sprintf("/proc/%d/ns/mnt", holder.Process.Pid)
	return l
}

// reuse copies directories of .build into the clone: those that need a download, or that another test builds from nothing.
func (l *laptop) reuse(dirs ...string) {
	for _, dir := range dirs {
		to := filepath.Join(l.dir, "clone/.build", dir)
		cp := exec.Command("sh", "-c", `mkdir -p "$1" && cp -a --reflink=auto "$0/." "$1"`, "../../.build/"+dir, to)
		if out, err := cp.CombinedOutput(); err != nil {
			l.T.Fatalf("%s(try: make build; hack/vm/image demo)", out)
		}
	}
}

func (l *laptop) command(user []string, script string) *exec.Cmd {
	args := append([]string{"--net=" + l.host.NetNS, "--mount=" + l.mounts}, user...)
	cmd := exec.Command("nsenter", append(args, "sh", "-c", "cd /mnt/clone && "+script)...)
	cmd.Env = l.env
	return cmd
}

// root runs a script as root, which must succeed.
func (l *laptop) root(script string) string {
	l.T.Helper()
	return harness.Run(l.T, l.command(nil, script)).Must().Text()
}

// try types a command. Like a reader, it looks only at the output.
func (l *laptop) try(script string) string {
	out, _ := l.command(l.user, script).CombinedOutput()
	return string(out)
}

// await waits until ok is true of what get returns, for as long as make runs.
func (l *laptop) await(what string, get func() string, ok func(string) bool) string {
	l.T.Helper()
	return l.AwaitSeeing(what, func() (string, bool) {
		hasEnded, got := l.make != nil && l.make.HasEnded(), get()
		if ok(got) {
			return got, true
		}
		if hasEnded {
			l.T.Fatalf("make has ended; want %s, got:\n%s", what, got)
		}
		return got, false
	})
}

// expect repeats a command until its output matches.
func (l *laptop) expect(script, pattern string) string {
	l.T.Helper()
	return l.await(pattern+" from "+script, func() string { return l.try(script) }, regexp.MustCompile(pattern).MatchString)
}

func (l *laptop) output() string {
	text, _ := os.ReadFile(l.dir + "/output")
	return string(text)
}

// printed waits until make has printed a pattern, and returns the submatches.
func (l *laptop) printed(pattern string) []string {
	l.T.Helper()
	re := regexp.MustCompile(pattern)
	return re.FindStringSubmatch(l.await(pattern+" from make", l.output, re.MatchString))
}

// start runs a command in a process group of its own, as a terminal does.
func (l *laptop) start(script string) {
	l.T.Helper()
	out, err := os.Create(l.dir + "/output")
	if err != nil {
		l.T.Fatal(err)
	}
	defer out.Close()
	if l.before == "" {
		l.before = l.traces()
	}
	cmd := l.command(l.user, "exec "+script)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = out, out, &syscall.SysProcAttr{Setpgid: true}
	started := harness.Begin(l.T, cmd)
	started.Waiter, l.make = l.Waiter, started
	l.T.Cleanup(func() {
		if l.make == started {
			l.signal(syscall.SIGINT)
		}
	})
}

// signal sends a signal to the terminal's processes, and waits for the end of make.
func (l *laptop) signal(s syscall.Signal) {
	l.T.Helper()
	if !l.make.HasEnded() {
		syscall.Kill(-l.make.Cmd.Process.Pid, s)
	}
	l.wait()
}

func (l *laptop) wait() {
	l.T.Helper()
	l.make.Wait()
	l.make = nil
	l.T.Logf("make run:\n%s", l.output())
}

// traces lists what make run could leave on the laptop. The lock of iptables belongs to all its users.
func (l *laptop) traces() string {
	return l.root(`ip -o link | cut -d: -f2; nft list tables; cut -d' ' -f5 /proc/self/mountinfo | grep -E '^/(mnt|run|tmp|var/tmp)/'
		find /run /tmp /var/tmp -mindepth 1 -maxdepth 2 ! -name xtables.lock; find . -name 'warren-demo-*' -o -name 'tmp-*' -o -name 'work-*'`)
}

// processes lists those with the laptop's mount table, except for the one that holds it.
func (l *laptop) processes() (found []string) {
	own, _ := os.Readlink(l.mounts)
	all, _ := filepath.Glob("/proc/[0-9]*/ns/mnt")
	for _, path := range all {
		if other, _ := os.Readlink(path); other == own && path != l.mounts {
			args, _ := os.ReadFile(strings.TrimSuffix(path, "ns/mnt") + "cmdline")
			found = append(found, strings.ReplaceAll(string(args), "\x00", " "))
		}
	}
	return found
}

// cgroups returns the control groups of the demo's nodes. Those of tasks are below them.
func (l *laptop) cgroups() (found []string) {
	var record struct{ Data string }
	json.Unmarshal([]byte(l.root("cat .build/run.json")), &record)
	for i := range 3 {
		name := "warren-" + testbed.InstanceOf(fmt.Sprintf("%s/node%d", record.Data, i+1))
		for _, pattern := range []string{"/sys/fs/cgroup/", "/sys/fs/cgroup/*/"} {
			dirs, _ := filepath.Glob(pattern + name)
			found = append(found, dirs...)
		}
	}
	return found
}

// interrupt presses Ctrl-C, and checks that nothing is left.
func (l *laptop) interrupt() {
	l.T.Helper()
	if log := l.root("cat .build/run.log"); strings.Contains(log, "panic: ") {
		l.T.Errorf("a node has crashed:\n%s", log)
	}
	cgroups := l.cgroups()
	l.signal(syscall.SIGINT)
	if _, err := l.command(nil, "test ! -e .build/run.log").Output(); err != nil {
		l.T.Error("the log is kept, as after a failure")
	}
	l.checkNothingLeft(cgroups)
}

func (l *laptop) checkNothingLeft(cgroups []string) {
	l.T.Helper()
	l.await("no process", func() string { return strings.Join(l.processes(), "\n") }, func(left string) bool { return left == "" })
	for trace := range strings.Lines(l.traces()) {
		if !strings.Contains("\n"+l.before, "\n"+trace) {
			l.T.Errorf("%s is left", strings.TrimSpace(trace))
		}
	}
	for _, dir := range cgroups {
		if _, err := os.Stat(dir); err == nil {
			l.T.Errorf("%s is left", dir)
		}
	}
}

// useDemo follows what make run has printed, and returns the command that calls hello.
func (l *laptop) useDemo() (curl string) {
	l.T.Helper()
	l.printed("Ctrl-C ends the demo")
	l.env = append(l.env, l.printed(`\n  export (\S+)\n`)[1])
	curl = l.printed(`\n  (curl \S+)`)[1]
	l.expect(curl, "Hello from hello")
	l.expect("bin/warrenctl get vips", `\nhello +10\.`)
	page := l.printed(`(http://127\.0\.0\.1:\d+)/#token=(\w+)`)
	l.expect("curl -sN -H 'Authorization: Bearer "+page[2]+"' '"+page[1]+"/-/page?url=/' | grep -m1 -o /services/hello", "/services/hello")
	return curl
}

// editKiosk checks that the demo follows an edit.
func (l *laptop) editKiosk(curl string) {
	l.T.Helper()
	l.root("sed -i 's/good day/good night/' manifests/kiosk/hello.yaml")
	l.expect(curl+"env", "GREETING=good night")
}
