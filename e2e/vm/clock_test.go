//go:build e2e

package vm

import (
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// setClock sets the clock of a machine.
func (m *machine) setClock(to time.Time) {
	m.T.Helper()
	m.Sh("date -s @" + strconv.FormatInt(to.Unix(), 10))
}

const stopWarren = "timeout 60 warren stop; while pgrep -f '^warren (run|join)'; do sleep 0.2; done"

func (m *machine) restartAt(clock time.Time) {
	m.T.Helper()
	m.Sh(stopWarren)
	m.startAt(clock)
}

// startAt starts warren with a new log and the clock set to a time.
func (m *machine) startAt(clock time.Time) {
	m.T.Helper()
	m.setClock(clock)
	m.Sh("warren run >warren.log 2>&1 &")
}

// heals reports an error unless a command succeeds soon. The test goes on, since what follows depends on another clock.
func (m *machine) heals(what, command string) {
	m.T.Helper()
	if out, err := m.Run(m.T.Context(), "cat >heals.sh <<'END'\nuntil ("+command+") >said 2>&1; do sleep 1; done\nEND\ntimeout 180 sh heals.sh || { cat said; false; }"); err != nil {
		m.T.Errorf("%s: not so:\n%s", what, out)
	}
}

// TestWrongClocks runs a manager, a worker and a user through clocks that are 100 days ahead, at a start and while they run, and then
// two managers through a boot in 1970. The two machines take turns, so that they need one processor.
func TestWrongClocks(t *testing.T) {
	const (
		anna   = "HOME=/root/anna warrenctl --context c "
		login  = "HOME=/root/ben warrenctl login 192.0.2.1:7070 --user ben --token "
		served = "warrenctl get nodes | grep '^w .* Ready' && warrenctl image list --node w"
	)
	ahead := func() time.Time { return time.Now().AddDate(0, 0, 100) }
	wire := filepath.Join(t.TempDir(), "wire")
	m := boot(t, Config{Name: "m", Arch: "amd64", Wire: wire, First: true})
	w := boot(t, Config{Name: "w", Arch: "amd64", Wire: wire})
	m.wire("192.0.2.1")
	w.wire("192.0.2.2")
	for _, x := range []*machine{m, w} {
		x.Sh("mkdir anna ben && cd / && tar -xf /dev/vdb && ln -s warren bin/warrenctl")
	}
	m.Sh("warren run --node-name m --listen 192.0.2.1:7070 >warren.log 2>&1 &")
	m.AwaitSh("grep 'node is up' warren.log") // join gives up on a manager that is still too busy to answer
	m.AwaitSh("warrenctl token create --role worker >token")
	w.Sh("warren join 192.0.2.1:7070 --node-name w --listen 192.0.2.2:7070 --token " + m.Sh("cat token") + " >warren.log 2>&1 &")
	m.AwaitSh(served)
	m.Sh(anna + "login 192.0.2.1:7070 --token $(warrenctl token create --role viewer --user anna 2>/dev/null)")

	m.restartAt(ahead())
	m.heals("the worker is served by a manager that started ahead", served)
	m.Sh("warrenctl token create --role viewer --ttl 1m >early")
	m.restartAt(time.Now())
	m.heals("the worker is served once the clock is right", served)
	m.heals("the user is served once the clock is right", anna+"get nodes")
	m.Sh("warrenctl token create --role viewer --ttl 1m >token")
	m.setClock(time.Now().Add(2 * time.Minute))
	m.heals("a token expires", login+"$(cat token) 2>&1 | grep 'expired'")
	m.heals("a token from the time ahead is refused", login+"$(cat early) 2>&1 | grep -e 'expired' -e 'in the future'")

	w.AwaitSh("warrenctl image import --pin /hello.tar")
	m.setClock(ahead().AddDate(0, 0, 100))
	m.Sh("echo '" + pair + "' | warrenctl apply -f -")
	m.heals("the worker reports to a manager whose clock jumped", "warrenctl get tasks | grep ' Running .* w '")
	m.setClock(time.Now())
	m.heals("the user is served after the jump back", anna+"get nodes")

	w.restartAt(ahead().AddDate(1, 0, 0))
	w.AwaitSh("grep 'certificate renewed' warren.log")
	m.heals("a worker that is ahead is served", served)
	if n := w.Sh("grep -c 'certificate renewed' warren.log"); n != "1" {
		t.Errorf("a worker that is ahead has renewed its certificate %s times", n)
	}

	w.restartAt(time.Now())
	m.AwaitSh("warrenctl node promote w")
	w.AwaitSh("warrenctl token create --role worker")
	dawn := time.Unix(100_000, 0) // the kernel takes no time before its boot
	m.Sh(stopWarren)
	w.restartAt(dawn)
	m.startAt(dawn)
	m.heals("two managers in 1970 have a quorum", "warrenctl token create --role worker")
}
