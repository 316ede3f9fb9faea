//go:build e2e

package sites

import (
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/e2e/harness"
)

func TestOfficeSeesWhoWaitsForAReboot(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, box := o.anna.at("shop"), o.shop("a")[0]
	box.StartManager("--relay-token", anna.token("site", "add", "shop"))
	anna.AwaitSaying(`CAUSE\nshop +Connected .* Healthy `, "site", "ls")

	harness.Must(t, os.WriteFile(box.RebootRequired(), nil, 0o600))
	anna.AwaitSaying(`CAUSE +WAITS FOR REBOOT\nshop +Connected .* Healthy .* a for \d+[sm]$`, "site", "ls")
	anna.prints(`"reboots": \[\s*\{\s*"node": "a",\s*"since": "20`, "site", "ls", "-o", "json")

	bob := o.laptop("bob").at("shop")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "operator", "shop")
	bob.AwaitSaying(`^role +operator`, "whoami")
	bob.fails("admin", "cluster", "set", "reboot-window=03:00-05:00")
	anna.Ctl("cluster", "set", "reboot-window=03:00-05:00")
	anna.AwaitSaying(`anna \(admin\).*cluster/warren`, "audit")

	harness.Must(t, os.Remove(box.RebootRequired()))
	anna.AwaitSaying(`CAUSE\nshop +Connected`, "site", "ls")
}

// rebootingShop is a site of one box whose reboot command only leaves a sign.
type rebootingShop struct {
	*harness.Node
	flags []string
	sign  string
}

func (o *office) rebootingShop(name string) rebootingShop {
	s := rebootingShop{Node: o.shop(name)[0], sign: filepath.Join(o.T.TempDir(), "rebooted")}
	s.flags = []string{"--reboot-command", "/usr/bin/touch " + s.sign, "--relay-token", o.anna.token("site", "add", name)}
	s.StartManager(s.flags...)
	o.anna.AwaitSaying(`^`+name+` +Connected .* Healthy `, "site", "ls")
	o.anna.at(name).Ctl("cluster", "set", "reboot-window=00:00-24:00")
	return s
}

func (s rebootingShop) hasRebooted() bool {
	_, err := os.Stat(s.sign)
	return err == nil
}

func (o *office) restartRelayWithTimeout(rebootTimeout string) {
	o.relay.KillWarren()
	o.relay.Start("relay", "--advertise", o.address(), "--data-dir", o.relay.DataDir,
		"--notify-dir", o.notifyDir, "--notify-format", "slack", "--reboot-timeout", rebootTimeout)
}

func TestBadKernelStopsAtTheFirstShop(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob := o.anna, o.laptop("bob")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	north, south := o.rebootingShop("north"), o.rebootingShop("south")

	harness.Must(t, os.WriteFile(north.RebootRequired(), nil, 0o600))
	o.Await("north reboots", north.hasRebooted)
	north.CutPower() // and never returns
	harness.Must(t, os.WriteFile(south.RebootRequired(), nil, 0o600))
	anna.at("south").AwaitSaying("but it waits for its turn among the sites", "why", "node/south")

	o.restartRelayWithTimeout("1s")
	anna.AwaitText("FAILED relay/reboots.*north did not come back", o.posts.String)
	o.restartRelayWithTimeout("1h")
	south.KillWarren()
	south.StartManager(south.flags...)
	anna.at("south").AwaitSaying("but the relay has stopped all reboots", "why", "node/south")
	anna.AwaitSaying(`^south +Connected .* south for \w+ \(reboots are stopped\)$`, "site", "ls")
	bob.prints(`^reboots are stopped since .*: north did not`, "site", "reboots")
	bob.prints(`"sites": \[\s*"north"`, "site", "reboots", "-o", "json")
	bob.prints(`^ *- north`, "site", "reboots", "--output", "yaml")
	bob.fails("not an administrator", "site", "reboots", "--resume")

	t.Log("the relay loses the stop, as in a restore")
	harness.Must(t, os.Remove(filepath.Join(o.relay.DataDir, "reboots.json")))
	o.restartRelayWithTimeout("1h")
	bob.AwaitSaying(`^reboots are stopped since .*: south reports a stop`, "site", "reboots")
	if south.hasRebooted() {
		t.Fatal("south has rebooted although north is silent")
	}

	anna.prints("^reboots resumed", "site", "reboots", "--resume")
	anna.prints("^reboots are not stopped", "site", "reboots", "--resume")
	anna.AwaitText("recovered relay/reboots", o.posts.String)
	o.Await("south reboots", south.hasRebooted)
	south.CutPower()
	south.StartManager(south.flags...)
	anna.at("south").AwaitSaying(`outcome\W+Booted`, "get", "relays", "-o", "json")
	anna.AwaitText(`^\{"lifted":\d+\}$`, func() string {
		state, _ := os.ReadFile(filepath.Join(o.relay.DataDir, "reboots.json"))
		return string(state)
	})
}
