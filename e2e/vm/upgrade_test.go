//go:build e2e

package vm

import (
	"context"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testrelease"
)

// TestSelfUpgrade upgrades a machine that was installed from the package. It is its own manager, so that nobody can
// help it while a bad program runs.
func TestSelfUpgrade(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	u := &upgradeStory{
		random: rand.New(rand.NewPCG(seed, 0)),
		good:   testrelease.Get(t, testrelease.Good),
		bad:    testrelease.Get(t, testrelease.HangsAtStart),
		newer:  testrelease.Get(t, testrelease.Newer),
	}
	first, newer := buildPackages(t, u.newer.Program)
	m := boot(t, Config{Name: "upgrade", Arch: "amd64", Files: map[string]string{
		"first.deb": first, "newer.deb": newer, "good.release": u.good.File, "bad.release": u.bad.File,
		"newer.release": u.newer.File, "release-keys": testrelease.KeysFile(t),
	}})
	for _, part := range []struct {
		name string
		test func()
	}{
		{"install", u.install},
		{"power cut on trial", u.cutPowerOnTrial},
		{"restart", u.restartNode},
		{"rollback", u.rollBack},
		{"confirm", u.confirm},
		{"bad release", u.cutPowerUnderBadRelease},
		{"out of memory", u.runOutOfMemoryOnTrial},
		{"reboot", u.rebootNode},
		{"newer package", u.installNewer},
	} {
		passed := t.Run(part.name, func(t *testing.T) {
			u.machine = m.in(t)
			part.test()
		})
		if !passed {
			return
		}
	}
}

// packageScript builds the package, and a later one with another program. They are not compressed, since an emulated
// machine is slow to unpack.
const packageScript = `set -e
built=$(FORMATS=deb VERSION=$RELEASE+vm1 hack/package/build amd64 | tail -n 1)
dpkg-deb --raw-extract "$built" "$DIR/tree"
rm "$built"
cd "$DIR/tree"
dpkg-deb -Znone --build . ../first.deb
install "$PROGRAM" usr/bin/warren
sed -i '/^Version:/s/+vm1/+vm2/' DEBIAN/control
find usr -type f -exec md5sum {} + >DEBIAN/md5sums
dpkg-deb -Znone --build . ../newer.deb`

func buildPackages(t *testing.T, newerProgram string) (first, newer string) {
	t.Helper()
	dir := t.TempDir()
	build := exec.Command("sh", "-c", packageScript)
	build.Dir = "../.."
	build.Env = append(os.Environ(), "RELEASE="+meta.Release, "DIR="+dir, "PROGRAM="+newerProgram)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the packages: %v\n%s", err, out)
	}
	return filepath.Join(dir, "first.deb"), filepath.Join(dir, "newer.deb")
}

type upgradeStory struct {
	*machine
	random           *rand.Rand
	good, bad, newer testrelease.Release
	node, installed  string
}

const (
	taskPIDs = "pgrep -x hello"
	mainPID  = "systemctl show -P MainPID warren"
	// guardedPID fails unless the main process has a child that runs the node.
	guardedPID = "pgrep -P $(" + mainPID + ") -f 'warren run$'"
	stateFile  = "/var/lib/warren/programs/state.json"
)

func nodeField(path string) string {
	return "warrenctl get nodes -o 'jsonpath={.items[0]." + path + "}'"
}

func upgradeField(path string) string {
	return "warrenctl get upgrade/warren -o 'jsonpath={." + path + "}'"
}

// readNode returns a field of the node, without the warnings that warrenctl prints on a slow machine.
func (u *upgradeStory) readNode(path string) string {
	u.T.Helper()
	return u.Sh(nodeField(path) + " 2>stderr || { cat stderr; false; }")
}

func (u *upgradeStory) awaitOutput(command, want string) {
	u.T.Helper()
	u.AwaitSh(`got=$(` + command + `) && echo "$got" && [ "$got" = '` + want + `' ]`)
}

func (u *upgradeStory) awaitPhase(want v1.UpgradePhase) {
	u.T.Helper()
	u.awaitOutput(upgradeField("status.phase"), string(want))
}

// awaitProgram waits until the node runs a version and serves. fallback is "" unless it is on trial.
func (u *upgradeStory) awaitProgram(version, fallback string) {
	u.T.Helper()
	u.AwaitSh(answers("127.0.0.1", "Hello from")) // first, since the status may be from before a boot
	u.awaitOutput(taskPIDs+" | wc -l", "2")
	u.awaitOutput(nodeField("status.version"), version)
	u.awaitOutput(`warrenctl get nodes -o json >nodes.json && sed -n 's/.*"fallbackVersion": *"\([^"]*\).*/\1/p' nodes.json`,
		fallback)
}

// awaitPassed waits until the good release is through its probation.
// The guard must not have gone back, which a second turn would hide.
func (u *upgradeStory) awaitPassed() {
	u.T.Helper()
	u.awaitProgram(u.good.Version, u.installed)
	u.awaitPhase(v1.UpgradeUnconfirmed)
	u.Sh(guardedPID + " && ! grep -A 4 setback " + stateFile)
}

// keeps returns a function that fails the test if the output of a command has changed since this call.
func (u *upgradeStory) keeps(command string) (check func()) {
	before := u.Sh(command)
	return func() {
		if u.T.Failed() {
			return
		}
		if got := u.Sh(command); got != before {
			u.T.Errorf("%s = %q, want %q as before", command, got, before)
		}
	}
}

// verifyPackage ignores the documentation, which these machines do not install.
func (u *upgradeStory) verifyPackage() {
	u.T.Helper()
	if said := u.Sh("dpkg --verify warren 2>&1 | grep -vE ' /usr/share/(doc|man)(/|$)' || true"); said != "" {
		u.T.Errorf("the files of the package have changed:\n%s", said)
	}
}

func (u *upgradeStory) install() {
	u.Sh("tar -xf /dev/vdb --exclude bin && install -D -m 644 release-keys /etc/warren/release-keys")
	u.AwaitSh("systemctl is-system-running | grep -E 'running|degraded'")
	u.Sh("dpkg -i first.deb && test -f /etc/needrestart/conf.d/warren.conf")
	u.AwaitSh("warrenctl image import /usr/share/warren/hello.tar")
	// The second service fails on purpose, which would hold up an upgrade.
	u.Sh("sed '/^---/,$d' /usr/share/warren/hello.yaml | warrenctl apply -f - --wait --timeout 7m")
	u.node = u.readNode("metadata.name")
	u.installed = u.readNode("status.version")
	u.awaitProgram(u.installed, "")
	u.Sh("sync") // for the files of this test; from here on, warren has to flush what it needs
}

func (u *upgradeStory) cutPowerOnTrial() {
	checkTasks := u.keeps(taskPIDs)
	u.Sh("warrenctl cluster upgrade good.release --probation 90s --no-wait")
	u.awaitOutput(nodeField("status.version"), u.good.Version)
	checkTasks()
	if got := u.readNode("status.upgrade.state"); got == string(v1.UpgradePassed) {
		u.T.Fatal("the probation has ended before the power cut")
	}
	u.cut(u.random)
	u.awaitPassed()
	u.Sh(`grep '"resets": 1' ` + stateFile)
}

// restartNode checks that the guard does not take a restart for a crash.
func (u *upgradeStory) restartNode() {
	defer u.keeps(taskPIDs + "; " + mainPID)()
	u.Sh("warrenctl node check " + u.node)
	u.Sh("warrenctl node restart --timeout 7m " + u.node)
	u.awaitPassed()
}

func (u *upgradeStory) rollBack() {
	defer u.keeps(taskPIDs)()
	u.Sh("warrenctl cluster upgrade --rollback --timeout 7m")
	u.awaitProgram(u.installed, "")
}

func (u *upgradeStory) confirm() {
	defer u.keeps(taskPIDs)()
	u.Sh("warrenctl cluster upgrade --probation 5s")
	u.AwaitSh("warrenctl cluster upgrade --retry --no-wait") // refused until the leader has seen the change
	u.awaitPassed()
	u.Sh("warrenctl cluster upgrade --confirm --timeout 7m")
	u.awaitProgram(u.good.Version, "")
	u.verifyPackage()
}

// cutPowerUnderBadRelease checks that the node returns to the confirmed program, and not to that of the package.
func (u *upgradeStory) cutPowerUnderBadRelease() {
	u.Sh("warrenctl cluster upgrade bad.release --no-wait")
	isOnTrial := `grep -q '"trial"' ` + stateFile
	// The guard gives it 10 s, which can pass between two looks from outside.
	u.Sh(`until grep -qs '"boot"' ` + stateFile + " && " + guardedPID + "; do sleep 0.5; done")
	u.cut(u.random)
	u.AwaitSh("! " + isOnTrial)
	u.awaitProgram(u.good.Version, "")
	u.awaitPhase(v1.UpgradeRolledBack)
	u.awaitOutput(upgradeField("status.failure.node"), u.node)
	const reason = " | grep 'going back to the old program' | grep 'it hung at its start'"
	u.Sh("journalctl --boot --unit warren" + reason) // so the power was cut in time
	u.Sh("warrenctl node logs " + u.node + reason)
}

// runOutOfMemoryOnTrial has the kernel kill the new program, under the unit of 0.2.2. systemd then stops the guard.
func (u *upgradeStory) runOutOfMemoryOnTrial() {
	defer u.keeps(taskPIDs)()
	old := u.readNode("status.version")
	u.Sh(`printf '[Service]\nOOMPolicy=stop\n' | install -D -m 644 /dev/stdin /run/systemd/system/warren.service.d/old.conf
		systemctl daemon-reload`)
	u.Sh("warrenctl cluster upgrade newer.release --probation 1h --no-wait")
	u.awaitProgram(u.newer.Version, old)
	u.Sh("echo 1000 >/proc/$(" + guardedPID + ")/oom_score_adj && echo f >/proc/sysrq-trigger")
	u.AwaitSh("journalctl --boot --unit warren | grep \"Failed with result 'oom-kill'\"")
	u.awaitProgram(old, "")
	u.awaitPhase(v1.UpgradeRolledBack)
	u.Sh(upgradeField("status.failure") + " | grep 'signal: killed'")
}

func (u *upgradeStory) rebootNode() {
	const refusal = "not started at boot"
	said := u.Sh("systemctl disable warren; ! warrenctl node reboot " + u.node + " && systemctl enable warren")
	if !strings.Contains(said, refusal) {
		u.T.Errorf("the reboot of a node with a disabled unit says %q, want %q", said, refusal)
	}
	u.Sh("warrenctl node reboot --force " + u.node + " >reboot.log 2>&1 &") // it goes down with the machine
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := u.WaitOff(ctx); err != nil {
		u.T.Fatal(err)
	}
	if err := u.Boot(); err != nil {
		u.T.Fatal(err)
	}
	u.awaitProgram(u.good.Version, "")
	u.Sh("warrenctl node logs " + u.node + " | grep 'asked to reboot'")
	u.checkCommandsOfTasksUnit()
	u.verifyPackage()
}

// checkCommandsOfTasksUnit checks that systemd runs only the installed program: SELinux lets it run none below /var/lib.
func (u *upgradeStory) checkCommandsOfTasksUnit() {
	u.T.Helper()
	if got := u.Sh("systemctl show $(" + tasksUnit + ") | grep ^Exec | grep -o 'path=[^ ]*' | sort -u"); got != "path=/usr/bin/warren" {
		u.T.Errorf("the unit of tasks runs %q", got)
	}
}

func (u *upgradeStory) installNewer() {
	defer u.keeps(taskPIDs)()
	u.Sh("dpkg -i newer.deb")
	u.awaitProgram(u.newer.Version, "")
	u.awaitOutput("readlink /proc/$("+mainPID+")/exe", "/usr/bin/warren")
	u.verifyPackage()
}
