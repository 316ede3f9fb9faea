package nftables

import (
	"slices"
	"strings"
	"testing"
)

func TestPlace(t *testing.T) {
	const ours = `-i warren0 -m comment --comment "warren: from warren0" -j ACCEPT`
	chains := SavedRules{
		":open - [0:0]", ":empty - [0:0]", ":nested - [0:0]", ":allowed - [0:0]", ":ufw-reject-forward - [0:0]",
		"-A logdrop -m limit --limit 3/min -j LOG", "-A logdrop -j DROP", "-A DOCKER-USER -j DROP",
		"-A allowed -s 192.0.2.1/32 -j RETURN", "-A allowed -j DROP", "-A ufw-reject-input -j REJECT",
		"-A open -p icmp -j ACCEPT", "-A open -j empty", "-A open -j RETURN", "-A nested -j allowed",
	}
	for name, text := range map[string]string{
		"empty":                     "HERE",
		"after an upgrade":          ours + "; -d 192.0.2.1/32 -j DROP; HERE",
		"in place":                  "-d 192.0.2.1/32 -j DROP; HERE; " + ours + "; -j DROP",
		"an empty chain":            "-j empty; HERE",
		"a list of the allowed":     "-j allowed; HERE",
		"all of Docker is closed":   "-j DOCKER-USER; HERE",
		"a switch above the bans":   "-j DROP; -d 192.0.2.1/32 -j DROP; HERE",
		"a dead accept":             "-i lo -j ACCEPT; HERE; -j REJECT; -i wg0 -j ACCEPT",
		"a log of all":              "-j LOG; -i lo -j ACCEPT; HERE",
		"a logged default":          `HERE; -j LOG; -m comment --comment "the -j rest" -j DROP`,
		"a default in a chain":      "-p udp -j logdrop; HERE; -j logdrop",
		"forms of refusal":          "HERE; -p udp -j REJECT; -p tcp -j REJECT --reject-with tcp-reset; -j REJECT",
		"a banned protocol":         "-p udp -j REJECT; HERE",
		"an inverted protocol":      "! -p udp -j REJECT; HERE; -j REJECT",
		"ufw denies":                "-j ufw-after-forward; HERE; -j ufw-after-logging-forward; -j ufw-reject-forward",
		"ufw rejects":               "HERE; -j ufw-reject-input; -j ufw-track-input; -i wg0 -j ACCEPT",
		"a ban behind ufw":          "-j ufw-reject-forward; -d 192.0.2.1/32 -j DROP; HERE",
		"ufw behind RHEL's default": "HERE; -j REJECT; -j open; -j ufw-reject-forward",
		"a dead jump for some":      "-j allowed; HERE; -j REJECT; -o wg0 -j open; -j REJECT",
		"a switch above a chain":    "-j REJECT; -j nested; HERE",
		"a dead counter":            "HERE; -j DROP; -m comment --comment missed",
		"a counted default":         "HERE; -j AUDIT --type drop; -m nfacct --nfacct-name rest -j DROP",
		"a goto":                    "HERE; -g logdrop",
		"a list that is being fed":  "-m recent --set; HERE; -j DROP",
		"a switch above a queue":    "-j REJECT; -j NFQUEUE; HERE",
	} {
		rules, saved := strings.Split(text, "; "), slices.Clone(chains)
		want := slices.Index(rules, "HERE")
		for _, r := range slices.Delete(rules, want, want+1) {
			saved = append(saved, "-A FORWARD "+r)
		}
		if got := saved.Place("FORWARD"); got != want {
			t.Errorf("%s: at %d, want %s", name, got, text)
		}
	}
}

func TestDrops(t *testing.T) {
	chains := SavedRules{
		":L - [0:0]", ":M - [0:0]", ":loop - [0:0]", ":allowed - [0:0]", "-A L -j LOG", "-A L -j M", "-A M -j DROP",
		"-A loop -j loop", "-A allowed -s 192.0.2.1/32 -j RETURN", "-A allowed -j DROP",
	}
	for last, want := range map[string]bool{
		"-j DROP": true, `-m comment --comment "-s rest" -j REJECT --reject-with icmp-host-prohibited`: true, "-j L": true,
		"-m comment --comment rest": false, "-p udp -j DROP": false, "-m limit --limit 1/sec -j DROP": false,
		"-i eth1 -j L": false, "-j allowed": false, "-j loop": false,
	} {
		if got := append(chains, "-A FORWARD "+last).Drops("FORWARD"); got != want {
			t.Errorf("%s: got %v, want %v", last, got, want)
		}
	}
}

func TestPlaceInInput(t *testing.T) {
	const ours = `-A INPUT -i warren0 -m comment --comment "warren: names for warren0, udp" -j ACCEPT`
	const ban = "-A INPUT -p udp -m udp --dport 53 -j DROP"
	for _, c := range []struct {
		saved SavedRules
		want  int
	}{{SavedRules{ban}, 0}, {SavedRules{ours, "-A INPUT ! -i lo -j LOGDROPIN"}, 0}, {SavedRules{ban, ours, ban}, 1}} {
		if got := c.saved.Place("INPUT"); got != c.want {
			t.Errorf("%q: at %d, want %d", c.saved, got, c.want)
		}
	}
}
