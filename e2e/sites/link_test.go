//go:build e2e

package sites

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestRelayWithoutRoot also ignores the configuration of a node on the same machine.
func TestRelayWithoutRoot(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	m := o.laptop("second")
	dir, err := os.MkdirTemp("", "warren-relay-")
	harness.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	const nobody = 65534
	harness.Must(t, os.Chown(dir, nobody, nobody))
	program := filepath.Join(dir, "warren") // the build may be in a private directory
	m.Run("", "install", m.Binary("warren"), program).Must()
	m.Env = append(m.Env, "WARREN_NODE_CONFIG="+writeFile(t, "config.yaml", "listen: 7070"))
	log := harness.Begin(m.T, m.Node.Program("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", program,
		"relay", "--advertise", "relay.example.org:443", "--listen", "8443", "--data-dir", filepath.Join(dir, "data"),
		"--metrics-listen", "9101", "--log-format", "json", "--log-level", "debug"))
	m.AwaitText(`"msg":"relay is up","listen":"\S*:8443"`, log.String)
	m.AwaitText(`^warren_relay_streams 0`, func() string { return m.get("9101", "/metrics") })

	harness.Must(t, o.relay.Cmd.Process.Signal(syscall.SIGTERM))
	harness.Must(t, o.relay.AwaitExit())
}

// TestLinkOfALockedStandby reaches a standby that has booted alone and locked, and lets it take over.
func TestLinkOfALockedStandby(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna := o.anna.at("shop")
	machines := o.shop("a", "b")
	a, b := machines[0], machines[1]
	a.StartManager("--relay-token", anna.token("site", "add", "shop"))
	anna.AwaitSaying(`^a +Ready`, "get", "nodes")
	token := anna.token("token", "create", "--role", "standby")
	b.Start("join", a.APIAddress(), "--token", token, "--node-name", "b", "--listen", b.APIAddress())
	anna.AwaitSaying(`^warren +shop .* 2/2 `, "get", "relays")
	anna.prints("is connected to "+o.address()+" as site shop", "why", "relay/warren")
	key := anna.token("cluster", "update", "--autolock")
	anna.prints(`anna \(admin\) via relay `+o.address()+" from "+anna.Address.Addr().String(), "audit")
	o.Await("b has no unlock key on its disk", func() bool {
		_, err := os.Stat(filepath.Join(b.DataDir, "keys/unlock.key"))
		return err != nil
	})

	a.KillWarren()
	b.CutPower()
	b.Start("run")
	anna.AwaitSaying(`^b `, "get", "nodes")
	anna.AwaitSaying("manager b is unlocked", "cluster", "unlock", "--key-file", writeFile(t, "key", key))
	anna.prints("node/b has taken over", "cluster", "takeover", "--yes")
	anna.AwaitSaying(`^warren +shop .* 1/1 `, "get", "relays")
}

// TestLifeOfALink follows a manager without a port through a typo, a restored twin, a missed rotation and its end.
func TestLifeOfALink(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna := o.anna.at("shop")
	a, twin := laptop{o.shop("a")[0]}, laptop{o.shop("twin")[0]}
	run := []string{"run", "--node-name", "a", "--relay-token", anna.token("site", "add", "shop")}
	a.Start(run...)
	anna.AwaitSaying(` 1/1 `, "get", "relays")

	anna.Ctl("site", "connect", "--address", o.address()+"1")
	anna.AwaitSaying("uses the former address "+o.address(), "why", "relay/warren")
	anna.Ctl("site", "connect", "--address", o.address())
	anna.AwaitSaying("is connected to "+o.address(), "why", "relay/warren")

	backup, passphrase := filepath.Join(t.TempDir(), "backup"), writeFile(t, "passphrase", "correct horse battery")
	anna.Ctl("backup", "create", "-o", backup, "--passphrase-file", passphrase)
	anna.Ctl("label", "node/a", "is=original")
	twin.Warren("recover", "--from", backup, "--passphrase-file", passphrase).Must()
	twin.Start("run")
	anna.AwaitSaying(`^shop +Duplicate`, "site", "ls")
	anna.prints("original", "get", "node/a", "-o", "yaml")

	o.relay.KillWarren()
	a.AwaitSaying("cannot reach the relay", "why", "relay/warren")
	a.Ctl("delete", "user/anna") // the rotation would wait for her
	a.Ctl("cluster", "rotate-ca")
	a.KillWarren()
	o.startRelay()
	a.Start(run...)
	a.AwaitSaying(` 1/1 `, "get", "relays")
	twin.AwaitSaying("does not accept this cluster", "why", "relay/warren")

	a.Ctl("delete", "relay/warren")
	anna.AwaitSaying(`^shop +Silent`, "site", "ls")
	a.KillWarren()
	a.Start(run...)
	a.AwaitSaying(`^a +Ready`, "get", "nodes")
	a.fails("relay", "get", "relay/warren")
}
