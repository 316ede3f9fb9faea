//go:build e2e

package sites

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/e2e/harness"
)

// copyRelay returns what kills the relay, and restores its directory to this moment.
func (o *office) copyRelay() (restore func()) {
	saved := o.T.TempDir()
	names := []string{"relay.key", "admin.token", "registry.json"}
	copyFiles := func(from, to string) {
		for _, name := range names {
			data, err := os.ReadFile(filepath.Join(from, name))
			harness.Must(o.T, err)
			harness.Must(o.T, os.WriteFile(filepath.Join(to, name), data, 0o600))
		}
	}
	copyFiles(o.relay.DataDir, saved)
	return func() {
		o.relay.KillWarren()
		harness.Must(o.T, os.RemoveAll(o.relay.DataDir))
		harness.Must(o.T, os.Mkdir(o.relay.DataDir, 0o700))
		copyFiles(saved, o.relay.DataDir)
		o.startRelay()
	}
}

// TestRestoredRelay loses a day in which three shops opened, of which one runs the last release and one was stolen.
func TestRestoredRelay(t *testing.T) {
	t.Parallel()
	released := harness.LastRelease(t)
	o := newOffice(t)
	anna, bob := o.anna, o.laptop("bob")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	o.laptop("carl").Ctl("site", "login", anna.token("site", "invite", "carl"))
	anna.Ctl("site", "token", "leaked")
	restore := o.copyRelay()

	token := anna.token("site", "token", "image")
	nodes := o.shop("north", "south", "stolen", "spare")
	nodes[1].BinDir = released
	north, south, stolen := plugIn(nodes[0], token), plugIn(nodes[1], token), plugIn(nodes[2], token)
	anna.Ctl("site", "approve", north.fullCode, "north", "--label", "wave=stable")
	anna.Ctl("label", "site/north", "wave=pilot", "--overwrite")
	anna.Ctl("site", "approve", south.fullCode, "south")
	older := *anna.Node
	older.BinDir = released
	older.Ctl("site", "approve", stolen.fullCode, "stolen")
	anna.at("stolen").AwaitSaying("enrollment token image .* still valid", "node", "secrets", "stolen")
	anna.Ctl("site", "rm", "stolen", "--yes")
	anna.prints("^image .* 3\n(?s:.*)^image +"+stolen.code+" .* stolen ", "site", "tokens")
	anna.Ctl("site", "revoke", "carl", "all")
	anna.Ctl("site", "token", "leaked", "--revoke")

	restore()
	anna.AwaitSaying(`^north@\w+ .* no record of this site\nsouth@\w+ .* no record of this site$`, "site", "ls")
	anna.AwaitSaying(`site revoke carl all(?s:.*)site token leaked --revoke`, "site", "ls")
	bob.fails("bob is not an administrator", "site", "adopt", "all", "--yes")
	anna.fails("not confirmed", "site", "adopt", "all")
	anna.AwaitSaying("not adopting stolen .* was removed", "site", "adopt", "stolen", "--yes")

	t.Log("a cluster that is dismissed leaves the list")
	listed := regexp.MustCompile(`north@\w+`).FindString(anna.Ctl("site", "ls"))
	anna.fails("refuses no cluster", "site", "rm", "north@0")
	anna.prints("dismissed", "site", "rm", listed)
	if out := anna.Ctl("site", "ls"); strings.Contains(out, listed) {
		t.Errorf("%s is still listed:\n%s", listed, out)
	}

	t.Log("the command and the relay die after the first adoption")
	north.CutPower()
	command := anna.Program(anna.Binary("warrenctl"), "site", "adopt", "north", "--yes", "--force")
	harness.Must(t, command.Start())
	anna.AwaitSaying(`^north +Silent .* wave=pilot `, "site", "ls")
	harness.Must(t, command.Process.Signal(syscall.SIGKILL))
	_ = command.Wait()
	o.restartRelay()
	anna.fails("adopted, but not connected after 1s: north", "site", "adopt", "north", "--timeout", "1s")
	north.boot()
	anna.AwaitSaying(`^south@\w+ .* no record of this site$`, "site", "ls")
	anna.fails(`not confirmed(?s:.*)site adopt south@\w+ --yes`, "site", "adopt", "all", "--yes")
	anna.prints(`(?s)site/south adopted.*site/south is connected`, "site", "adopt", "south", "--yes")
	anna.at("north").AwaitSaying("^north +Ready", "get", "nodes")
	anna.at("south").AwaitSaying("^south +Ready", "get", "nodes")
	if out := anna.Ctl("site", "ls"); strings.Contains(out, "stolen") {
		t.Errorf("the stolen site is listed:\n%s", out)
	}

	t.Log("what was removed is gone again, and the lost token works again")
	if out := anna.Ctl("site", "users") + anna.Ctl("site", "tokens"); matches("carl|leaked", out) {
		t.Errorf("the restore has undone a removal:\n%s", out)
	}
	if r := anna.Try("site", "ls"); !r.OK() || r.Stderr != "" {
		t.Errorf("site ls: %v, want no warning:\n%s", r.Err, r.Stderr)
	}
	anna.Ctl("site", "token", "image", "--restore", writeFile(t, "fleet.token", token+"\n"))
	spare := plugIn(nodes[3], token)
	r := anna.Try("site", "approve", "--list", writeFile(t, "shops.csv", "serial,site\n"+spare.mac+",stolen\n"))
	if !r.OK() || !strings.Contains(r.Stderr, "site stolen was removed") {
		t.Errorf("site approve --list: %v, want the line of the removed site to be used up:\n%s", r.Err, r.Stderr)
	}
	anna.AwaitSaying("site/stolen is connected", "site", "adopt", "stolen", "--force", "--yes")
}
