package network

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/osfile"
)

const (
	ipv6Settings      = "/proc/sys/net/ipv6/conf"
	allForwarding     = "all/forwarding"
	defaultForwarding = "default/forwarding"
)

// ipv6Setting is a file below ipv6Settings, with a value.
type ipv6Setting struct{ Name, Value string }

func (s ipv6Setting) holds() bool {
	text, err := os.ReadFile(filepath.Join(ipv6Settings, s.Name))
	return err == nil && strings.TrimSpace(string(text)) == s.Value
}

func (s ipv6Setting) apply() error {
	if s.holds() {
		return nil
	}
	return netif.IgnoreGone(os.WriteFile(filepath.Join(ipv6Settings, s.Name), []byte(s.Value), 0))
}

// forwardingSteps returns how to turn forwarding on while all links, also later ones, remain those of a host.
//
// The kernel forwards by the setting for all links, and heeds advertisements by the setting of each. But writing the
// former overwrites the latter, and deletes advertised routes unless accept_ra is 2.
func forwardingSteps() ([]ipv6Setting, error) {
	links, err := os.ReadDir(ipv6Settings)
	if err != nil {
		return nil, err
	}
	var before, after []ipv6Setting
	for _, l := range links {
		isHost, accepts := ipv6Setting{l.Name() + "/forwarding", "0"}, ipv6Setting{l.Name() + "/accept_ra", "1"}
		if l.Name() == "all" || !isHost.holds() {
			continue
		}
		after = append(after, isHost)
		if accepts.holds() {
			before = append(before, ipv6Setting{accepts.Name, "2"})
			after = append(after, accepts)
		}
	}
	return slices.Concat(before, []ipv6Setting{{allForwarding, "1"}, {defaultForwarding, "0"}}, after), nil
}

// ipv6Forwarding is a directory that records whether Warren has turned forwarding on, or was killed while it did.
type ipv6Forwarding string

func (f ipv6Forwarding) pending() string { return filepath.Join(string(f), "pending.json") }
func (f ipv6Forwarding) done() string    { return filepath.Join(string(f), "done.json") }

// othersWant reports whether somebody else has turned forwarding on. If that was after Warren, it shows in the default
// for new links.
func (f ipv6Forwarding) othersWant() bool {
	isOn, isDefault := ipv6Setting{allForwarding, "1"}.holds(), ipv6Setting{defaultForwarding, "1"}.holds()
	if !isOn || osfile.Exists(f.pending()) {
		return false
	}
	return isDefault || !osfile.Exists(f.done())
}

func (f ipv6Forwarding) enable() error {
	isOff := ipv6Setting{allForwarding, "0"}.holds()
	if isOff && !osfile.Exists(f.pending()) {
		if err := f.plan(); err != nil {
			return err
		}
	}
	return f.finish()
}

func (f ipv6Forwarding) plan() error {
	steps, err := forwardingSteps()
	if err != nil {
		return err
	}
	text, err := json.Marshal(steps)
	if err != nil {
		return err
	}
	return osfile.Replace(f.pending(), text, 0o600)
}

// finish takes the pending steps, if there are any.
func (f ipv6Forwarding) finish() error {
	text, err := os.ReadFile(f.pending())
	if err != nil {
		return osfile.IgnoreMissing(err)
	}
	var steps []ipv6Setting
	if err := json.Unmarshal(text, &steps); err != nil {
		return fmt.Errorf("read %s: %w", f.pending(), err)
	}
	for _, s := range steps {
		if err := s.apply(); err != nil {
			return fmt.Errorf("enable IPv6 forwarding: %w", err)
		}
	}
	return os.Rename(f.pending(), f.done())
}

func (f ipv6Forwarding) disable() error {
	if err := f.finish(); err != nil {
		return err
	}
	if !osfile.Exists(f.done()) || f.othersWant() {
		return nil
	}
	return ipv6Setting{allForwarding, "0"}.apply()
}
