package iptables

import (
	"slices"
	"strings"
	"testing"
)

func TestPlace(t *testing.T) {
	const ours = `-i warren0 -m comment --comment "warren: from warren0" -j ACCEPT`
	chains := Saved{
		"-A logdrop -m limit --limit 3/min -j LOG", "-A logdrop -j DROP", "-A DOCKER-USER -j DROP",
		"-A allowed -s 192.0.2.1/32 -j RETURN", "-A allowed -j DROP", "-A ufw-reject-input -j REJECT",
	}
	for name, text := range map[string]string{
		"empty":                   "HERE",
		"after an upgrade":        ours + "; -d 192.0.2.1/32 -j DROP; HERE",
		"in place":                "-d 192.0.2.1/32 -j DROP; HERE; " + ours + "; -j DROP",
		"an empty chain":          "-j empty; HERE",
		"a list of the allowed":   "-j allowed; HERE",
		"all of Docker is closed": "-j DOCKER-USER; HERE",
		"a switch above the bans": "-j DROP; -d 192.0.2.1/32 -j DROP; HERE",
		"a dead accept":           "-i lo -j ACCEPT; HERE; -j REJECT; -i wg0 -j ACCEPT",
		"a log of all":            "-j LOG; -i lo -j ACCEPT; HERE",
		"a logged default":        `HERE; -j LOG; -m comment --comment "the -j rest" -j DROP`,
		"a default in a chain":    "-p udp -j logdrop; HERE; -j logdrop",
		"forms of refusal":        "HERE; -p udp -j REJECT; -p tcp -j REJECT --reject-with tcp-reset; -j REJECT",
		"a banned protocol":       "-p udp -j REJECT; HERE",
		"an inverted protocol":    "! -p udp -j REJECT; HERE; -j REJECT",
		"ufw denies":              "-j ufw-after-forward; HERE; -j ufw-after-logging-forward; -j ufw-reject-forward",
		"ufw rejects":             "HERE; -j ufw-reject-input; -j ufw-track-input; -i wg0 -j ACCEPT",
		"a ban behind ufw":        "-j ufw-reject-forward; -d 192.0.2.1/32 -j DROP; HERE",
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
