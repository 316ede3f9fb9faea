//go:build e2e

package vm

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// running is a command that succeeds when the demo stack runs: both services, and hello answers on its published port.
var running = `[ "$(warrenctl get tasks | grep -c ' Running ')" = 3 ] && ` + answers("127.0.0.1", "Hello from")

// answers returns a command that succeeds when a task of the demo image at an address answers with a text.
func answers(address, text string) string {
	return `timeout 10 bash -c 'exec 3<>/dev/tcp/` + address + `/8080; printf "GET / HTTP/1.0\r\n\r\n" >&3; grep "` + text + `" <&3'`
}

// TestDebian is the life of one machine with systemd.
func TestDebian(t *testing.T) {
	writer := filepath.Join(t.TempDir(), "writer")
	harness.Local(t, "go", "build", "-o", writer, "./writer").Must()
	m := kiosk(t, Config{Name: "debian", Arch: "amd64", Wire: filepath.Join(t.TempDir(), "wire"), First: true,
		Files: map[string]string{"needrestart.conf": "../../hack/package/needrestart.conf", "writer": writer}})
	for _, part := range []struct {
		name string
		test func(*machine)
	}{
		{"place", place}, {"restart", restart}, {"needrestart", needrestart}, {"maintenance", maintenance},
		{"reboot", reboot}, {"order", stopOrder}, {"stop", stop}, {"tunnel", tunnel}, {"power", power},
	} {
		if !t.Run(part.name, func(t *testing.T) { part.test(m.in(t)) }) {
			return
		}
	}
}

// checkNoMemoryGroup checks that users are told if memory limits have no effect.
func checkNoMemoryGroup(m *machine) {
	const mend = "cgroup_enable=memory"
	for name, command := range map[string]string{
		"/readyz":               "warrenctl debug bundle -o r.tar.gz >&2 && tar -xzOf r.tar.gz --wildcards '*/ready.txt' | grep 'containers.*warning'",
		"why":                   "warrenctl why node/$(hostname)",
		"an event on the node":  "warrenctl events --for node/$(hostname) | grep NotEnforced",
		"an event about a task": "warrenctl events --for task/hello-1-1 | grep NotEnforced",
	} {
		if said := m.Sh(command); !strings.Contains(said, mend) {
			m.T.Errorf("%s does not name %s: %s", name, mend, said)
		}
	}
}

// kiosk boots a machine, follows the guide for systemd, and waits until the demo stack runs.
func kiosk(t *testing.T, c Config) *machine {
	t.Helper()
	m := boot(t, c)
	m.Sh("tar -xf /dev/vdb")
	m.Sh(guide(t, "On a machine with systemd"))
	m.Sh("cp manifests/kiosk/hello.yaml /etc/warren/manifests/")
	m.AwaitSh("warrenctl image import hello.tar")
	m.AwaitSh(running)
	return m
}

// guide returns the commands in a chapter of `warrenctl help start`.
func guide(t *testing.T, chapter string) string {
	t.Helper()
	text, err := os.ReadFile("../../cmd/warrenctl/help/start.md")
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "## "+chapter+"\n")
	_, after, _ = strings.Cut(after, "```sh\n")
	commands, _, _ := strings.Cut(after, "```")
	if !strings.Contains(commands, "systemctl") {
		t.Fatalf("%s has no commands: %q", chapter, commands)
	}
	return "set -e\n" + commands
}

const reserved = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: reserved}, spec: {image: "warren.io/hello:1", resources: {reservations: {cpu: 250m}}}}`

const pinned = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: pinned},
  spec: {image: "warren.io/hello:1", resources: {cpuset: "0", cpuShares: 512}}}`

// tasksUnit prints the name of the unit of tasks.
const tasksUnit = "systemctl list-units --plain --no-legend 'warren-tasks-*' | cut -d' ' -f1"

// place checks that everything that outlives warren is in a unit that systemd leaves alone.
func place(m *machine) {
	unit := m.Sh(tasksUnit)
	for _, process := range []string{"/hello", "shim", "warren dns"} {
		for _, pid := range strings.Fields(m.Sh("pgrep -f '" + process + "' | grep -vx $$")) {
			if group := m.Sh("cat /proc/" + pid + "/cgroup"); !strings.Contains(group, "/"+unit+"/") {
				m.T.Errorf("%s is in the control group %s, not in %s", process, group, unit)
			}
		}
	}
	if own := m.Sh("cat /sys/fs/cgroup/system.slice/warren.service/cgroup.procs | wc -l"); own != "1" {
		m.T.Errorf("%s processes are in warren's own unit", own)
	}
	in := "cd /sys/fs/cgroup/" + unit + " && cat "
	// Otherwise systemd, the kernel or systemd-oomd would end all tasks for the memory of one.
	if got := m.Sh("systemctl show -P OOMPolicy " + unit + " && " + in + "memory.oom.group warren-*/memory.oom.group"); got != "continue\n0\n0" {
		m.T.Errorf("the OOMPolicy of %s, and memory.oom.group above the tasks:\n%s", unit, got)
	}
	// hello reserves 16Mi for each of its two tasks, which takes effect only if all parent groups reserve it, too.
	if low := m.Sh(in + "memory.low warren-*/memory.low warren-*/hello-*/memory.low"); low != "33554432\n33554432\n16777216\n16777216" {
		m.T.Errorf("the unit, the node and the tasks of hello reserve these bytes:\n%s", low)
	}
	m.Sh("echo '" + reserved + "' | warrenctl apply -f -")
	m.AwaitSh("warrenctl get tasks | grep 'reserved.* Running '")
	if weight := m.Sh(in + "warren-*/hello-1-*/cpu.weight warren-*/reserved-*/cpu.weight"); weight != "10\n250" {
		m.T.Errorf("tasks without and with a reservation have these parts of processor time:\n%s", weight)
	}
	m.Sh("warrenctl delete service/reserved")
	m.Sh("echo '" + pinned + "' | warrenctl apply -f -")
	m.AwaitSh("warrenctl get tasks | grep 'pinned.* Running '")
	if got := m.Sh(in + "warren-*/pinned-*/cpuset.cpus warren-*/pinned-*/cpu.weight"); got != "0\n500" {
		m.T.Errorf("a task with cpuset 0 and 512 shares has these processors and this weight:\n%s", got)
	}
	m.Sh("warrenctl delete service/pinned")
	if profile := m.Sh("cat /proc/$(pgrep -xo hello)/attr/current"); !strings.Contains(profile, "(enforce)") {
		m.T.Errorf("a task is not confined by AppArmor: %s", profile)
	}
}

// tasks lists the processes of hello, which run until somebody stops them.
const tasks = `warrenctl get tasks -l app=hello -o 'jsonpath={.items[*].status.pid}'`

// restart checks that warren comes back however it ends, that tasks do not notice, and that systemd does not complain.
func restart(m *machine) {
	before := m.Sh(tasks)
	for _, end := range []string{
		"systemctl restart warren",
		"kill -9 $(systemctl show -P MainPID warren)",
		"systemctl kill -s HUP warren; systemctl kill -s PIPE warren",
		"systemctl kill -s KILL systemd-journald; systemctl stop systemd-journald.socket systemd-journald; systemctl start systemd-journald",
	} {
		m.Sh(end)
		m.AwaitSh(`[ "$(` + tasks + `)" = "` + before + `" ]`)
		m.AwaitSh(running)
	}
	if said := m.Sh("journalctl --no-pager -o cat _PID=1 | grep -E 'left-over|remains running' || true"); said != "" {
		m.T.Errorf("systemd complains:\n%s", said)
	}
	if state := m.Sh("systemctl is-system-running || systemctl --failed"); state != "running" {
		m.T.Errorf("the system is %s", state)
	}
}

// survives runs a script, after which the node has to run, with the same processes of tasks. It returns the output.
func (m *machine) survives(script string) string {
	m.T.Helper()
	before := m.Sh(tasks)
	said := m.Sh(script)
	m.AwaitSh(`[ -z "$(systemctl list-jobs --no-legend)" ]`)
	m.Sh("systemctl is-active warren && kill -0 " + before)
	m.AwaitSh(running)
	return said
}

// needrestart reinstalls the program as a package does. The companions in the unit of tasks still run the deleted file.
func needrestart(m *machine) {
	const replace = "install bin/warren /usr/local/bin/new && mv /usr/local/bin/new /usr/local/bin/warren"
	unit := m.Sh(tasksUnit)
	if said := m.survives(replace + " && systemctl restart warren && needrestart -l -r a"); !strings.Contains(said, unit) {
		m.T.Errorf("needrestart has not tried to restart %s:\n%s", unit, said)
	}
	said := m.Sh(replace + " && cp needrestart.conf /etc/needrestart/conf.d/warren.conf && needrestart -l -r l")
	if strings.Contains(said, unit) || !strings.Contains(said, "systemctl restart warren.service") {
		m.T.Errorf("with the package's settings, needrestart should list only warren.service:\n%s", said)
	}
}

// maintenance tries what else would stop the tasks on the way to something else. Their unit lacks the drop-in.
func maintenance(m *machine) {
	unit := m.Sh(tasksUnit)
	m.Sh("rm /run/systemd/transient/" + unit + ".d/50-warren.conf && systemctl daemon-reload && systemctl restart warren")
	m.AwaitSh(running)
	for _, script := range []string{
		"systemctl daemon-reexec",
		"for verb in restart try-restart reload-or-restart; do systemctl $verb " + unit + "; done; true",
		"systemctl isolate multi-user.target",
	} {
		m.survives(script)
	}
	before := m.Sh(mainPID)
	if m.survives("systemctl restart 'warren*' || true"); m.Sh(mainPID) == before {
		m.T.Error("warren was not restarted")
	}
}

// stop checks that the deliberate ways to stop the tasks leave the node down, and nothing in the way of the next start.
func stop(m *machine) {
	for _, script := range []string{"systemctl stop 'warren-tasks-*'", "warren stop --all", "systemctl --no-block isolate rescue.target"} {
		m.Sh(script)
		m.AwaitSh(`[ "$(systemctl is-active warren)" = inactive ] && ! ` + taskPIDs + " && ! ls /run/systemd/transient | grep warren")
		m.Sh("systemctl isolate multi-user.target")
		m.AwaitSh(running)
	}
	m.Sh("systemctl restart systemd-networkd") // it may have outlived the bus in rescue mode, and does not connect again
}

// reboot checks that tasks are stopped in order, even if warren was killed before, do not delay the machine, and start again.
func reboot(m *machine) {
	since := len(m.Console())
	m.Sh("kill -9 $(systemctl show -P MainPID warren); systemctl reboot")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := m.WaitOff(ctx); err != nil {
		m.T.Fatal(err)
	}
	if said := m.Console()[since:]; strings.Contains(said, "Waiting for process") || strings.Contains(said, "SIGKILL") {
		m.T.Errorf("systemd had to kill what was left:\n%s", said)
	}
	if err := m.Boot(); err != nil {
		m.T.Fatal(err)
	}
	m.AwaitSh(running)
	for _, task := range []string{"hello-1-1", "hello-2-2"} {
		if log := m.Sh("warrenctl logs task/" + task); !strings.Contains(log, "stopping on terminated") {
			m.T.Errorf("%s did not get its stop signal:\n%s", task, log)
		}
	}
}

const slowClient = `{name: shop, services: {
  db: {image: "warren.io/hello:1", restart: always},
  till: {image: "warren.io/hello:1", restart: always, command: [-stop-slow, 5s], stop_grace_period: 1m, depends_on: [db]}}}`

// stopOrder checks that at a shutdown a client has ended before its dependency gets its signal.
func stopOrder(m *machine) {
	const bothRun = `[ "$(warrenctl get tasks | grep -c '^shop-.* Running ')" = 2 ]`
	m.Sh("echo '" + slowClient + "' | warrenctl apply -f -")
	m.AwaitSh(bothRun)
	m.AwaitSh("warrenctl logs service/shop-till | grep listening")
	m.Sh("systemctl reboot")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := m.WaitOff(ctx); err != nil {
		m.T.Fatal(err)
	}
	if err := m.Boot(); err != nil {
		m.T.Fatal(err)
	}
	m.AwaitSh(bothRun)
	timeOf := func(task, line string) time.Time {
		stamp, _, _ := strings.Cut(m.Sh("warrenctl logs --timestamps task/"+task+" | grep '"+line+"'"), " ")
		at, err := time.Parse(time.RFC3339Nano, stamp)
		if err != nil {
			m.T.Fatal(err)
		}
		return at
	}
	ended, signalled := timeOf("shop-till-1-1", "hello: stopped"), timeOf("shop-db-1-1", "hello: stopping on")
	if signalled.Before(ended) {
		m.T.Errorf("the database got its signal %s before its client had ended", ended.Sub(signalled))
	}
	m.Sh("warrenctl delete --set shop")
	m.AwaitSh(running)
}

// applying relabels two services over and over while something else happens.
const applying = `for n in $(seq 100000); do
	for name in a b; do
		echo "--- {apiVersion: warren.io/v1, kind: Service, metadata: {name: $name, labels: {applied: n$n}}, spec: {image: 'warren.io/hello:1', replicas: 0}}"
	done | warrenctl apply -f -
done >/dev/null 2>&1 &
`

// power cuts the power while users apply, while objects are written, and while the machine boots. Everything acknowledged must be there,
// and no commit in part.
func power(m *machine) {
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("WARREN_POWER_CUTS"), "2"))
	if err != nil {
		m.T.Fatal("WARREN_POWER_CUTS: ", err)
	}
	seed := uint64(time.Now().UnixNano())
	m.T.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for round := range rounds {
		name, written, limit := "r"+strconv.Itoa(round), 0, 20+r.IntN(80)
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		if err := m.Stream(ctx, applying+"./writer "+name, func(line string) bool {
			n, err := strconv.Atoi(line)
			if written++; err != nil || n != written {
				m.T.Errorf("after %d commits: %q", written-1, line)
				return false
			}
			return written < limit
		}); err != nil {
			m.T.Fatal(err)
		}
		cancel()
		m.cut(r)
		if round%2 == 1 { // and again during the boot
			m.AwaitSh([]string{"true", "pidof warren", "test -S /run/warren/warren.sock", "warrenctl get nodes"}[r.IntN(4)])
			m.cut(r)
		}
		m.AwaitSh("warrenctl get nodes")
		if said := m.Sh("warrenctl image list 2>&1 || true"); !strings.Contains(said, "hello") {
			m.T.Errorf("nodes are shown as they were before containers are up: %s", said)
		}
		m.AwaitSh(running)
		m.check(name, written)
		if both := strings.Fields(m.Sh("warrenctl get services -l applied -o 'jsonpath={.items[*].metadata.labels.applied}'")); len(both) > 0 && (len(both) != 2 || both[0] != both[1]) {
			m.T.Errorf("what was applied to two services is there by half: %q", both)
		}
	}
}

func (m *machine) cut(r *rand.Rand) {
	m.T.Helper()
	if err := m.CutPower(r); err != nil {
		m.T.Fatal(err)
	}
	if err := m.Boot(); err != nil {
		m.T.Fatal(err)
	}
}

// check verifies the services of a writer and removes them.
func (m *machine) check(name string, written int) {
	there := map[string]bool{}
	for _, s := range strings.Fields(m.Sh("warrenctl get services -l written=" + name + " -o name")) {
		there[strings.TrimPrefix(s, "service/")] = true
	}
	for n := 1; n <= written || len(there) > 0; n++ {
		a, b := name+"-"+strconv.Itoa(n)+"-a", name+"-"+strconv.Itoa(n)+"-b"
		if there[a] != there[b] || n <= written && !there[a] {
			m.T.Errorf("of %d commits that were acknowledged, %d has left %t and %t", written, n, there[a], there[b])
		}
		if !there[a] && n > written {
			break
		}
		delete(there, a)
		delete(there, b)
	}
	if len(there) > 0 {
		m.T.Errorf("there are services beyond the last commit: %v", there)
	}
	m.T.Logf("%d commits of two objects survived a power cut", written)
	m.Sh("warrenctl delete services -l written=" + name)
}
