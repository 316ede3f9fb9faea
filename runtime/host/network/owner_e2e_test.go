//go:build e2e

package network

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// newPublishingTown has a task at port 8000 of the machine, and a server at ports 80 and 502 of the other machine.
func newPublishingTown(t *testing.T) *town {
	w := newTown(t, 1)
	w.set(w.service(func(s *v1.VIPSpec) { s.Ports[0].Publish, s.Ports[0].HostPort = v1.PublishCluster, 8000 }, 1))
	serve(t, w.outside, ":80")
	serve(t, w.outside, ":502")
	return w
}

func (w *town) wantClosed(from, address string) {
	w.t.Helper()
	w.must(in(from, func() error {
		if c, err := net.DialTimeout("tcp4", address, 100*time.Millisecond); err == nil {
			c.Close()
			w.t.Errorf("%s is open", address)
		}
		return nil
	}))
}

func TestOwnersBansHold(t *testing.T) {
	bans := func(command string) string {
		return command + " -p tcp --dport 502 -j DROP; " + command + " -s 192.0.2.2 -p tcp --dport 80 -j DROP; "
	}
	const strict = "X -P FORWARD DROP; "
	const released = `X -I FORWARD -i warren0 -m comment --comment "warren: from warren0" -j ACCEPT
		X -I FORWARD -o warren0 -m comment --comment "warren: to warren0" -j ACCEPT`
	const ufwBans = `ufw route deny to any port 502; ufw route deny from 192.0.2.2 to any port 80`
	// Warren looks at the rules after each step.
	for name, steps := range map[string][]string{
		"docker":    {strict + "X -N DOCKER-USER; X -A FORWARD -j DOCKER-USER", bans("X -A DOCKER-USER")},
		"appended":  {strict, bans("X -A FORWARD")},
		"restored":  {strict, "X-save | X-restore; " + bans("X -A FORWARD")},
		"last-rule": {bans("X -A FORWARD") + "X -A FORWARD -p tcp -j REJECT; X -A FORWARD -j REJECT"},
		"dead-jump": {bans("X -A FORWARD") + "X -A FORWARD -j REJECT", "X -N L; X -A L -j RETURN; X -A FORWARD -j L"},
		"logged":    {strict + bans("X -A FORWARD") + "X -N L; X -A L -j LOG; X -A L -j DROP; X -A FORWARD -j L"},
		"comment":   {bans("X -A FORWARD") + "X -A FORWARD -m comment --comment 'the rest' -j DROP"},
		"counter":   {bans("X -A FORWARD") + "X -A FORWARD -j DROP; X -A FORWARD -m comment --comment missed"},
		"goto":      {bans("X -A FORWARD") + "X -N L; X -N M; X -A M -j REJECT; X -A L; X -A L -j M; X -A FORWARD -g L"},
		"upgrade":   {strict + bans("X -A FORWARD") + released},
		"leftovers": {bans("X -A FORWARD") + released},
		"ufw":       {"ufw default reject routed; ufw allow 8000/tcp; ufw --force enable", ufwBans},
	} {
		for _, program := range []string{"iptables-nft", "iptables-legacy"} {
			if name == "ufw" && program == "iptables-legacy" {
				continue
			}
			t.Run(program+"-"+name, func(t *testing.T) {
				if name == "ufw" && os.Getenv(insideEnv) == "" {
					t.Setenv("PATH", testbed.UFW(t)+":"+os.Getenv("PATH"))
				}
				isolated(t, func(t *testing.T) {
					w := newPublishingTown(t)
					for _, step := range steps {
						runScript(t, strings.ReplaceAll(step, "X", program))
						w.must(w.n.Configure(t.Context(), *w.n.current.Load()))
					}
					ask(t, w.tasks[0].NetNS, "192.0.2.2:80")
					w.wantClosed(w.tasks[0].NetNS, "192.0.2.2:502")
					w.wantClosed(w.outside, "192.0.2.1:8000")

					// A rule that is written again has lost its counters.
					w.must(w.n.Configure(t.Context(), *w.n.current.Load()))
					ours := runScript(t, program+"-save -c | grep 'FORWARD.*warren: '")
					if strings.Count(ours, "\n") != 2 || strings.Count(ours, "[0:0]") == 2 {
						t.Errorf("want two rules that stay in place:\n%s", ours)
					}
				})
			})
		}
	}
}

func TestDefaultOfForwardWrittenByNft(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newPublishingTown(t)
		for _, last := range []string{`drop comment "rest"`, "reject", "log drop", "counter name rest drop"} {
			runNft(t, "add table ip filter; add counter ip filter rest; "+
				"add chain ip filter FORWARD { type filter hook forward priority 0; }; "+
				"flush chain ip filter FORWARD; add rule ip filter FORWARD "+last)
			w.must(w.n.Configure(t.Context(), *w.n.current.Load()))
			ask(t, w.tasks[0].NetNS, "192.0.2.2:80")
		}
	})
}

func runScript(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}
