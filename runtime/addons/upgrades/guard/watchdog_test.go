package guard

import (
	"testing"

	"warren.io/warren/runtime/addons/upgrades/upgrade"
)

func TestPatience(t *testing.T) {
	cutOff := &message{Problem: "p", CutOff: true}
	for name, c := range map[string]struct {
		worked, busy, lease bool
		says                *message
		ticks               int
		blame, ifCured      upgrade.Blame
	}{
		"silent at its start":    {ticks: 10, blame: 3},
		"slow at its start":      {busy: true, ticks: 90, blame: 1, ifCured: 2},
		"silent":                 {worked: true, ticks: 6, blame: 3},
		"overloaded":             {worked: true, busy: true, ticks: 60, blame: 3},
		"never in contact":       {says: cutOff, ticks: 45, blame: 1, ifCured: 2},
		"slow to get ready":      {says: &message{Problem: "p"}, busy: true, ticks: 90, blame: 1, ifCured: 2},
		"busy without contact":   {says: cutOff, busy: true, lease: true, ticks: 45, blame: 1, ifCured: 2},
		"a lease is ending":      {says: cutOff, lease: true, ticks: 6, blame: 1, ifCured: 1},
		"cut off on probation":   {worked: true, says: cutOff, lease: true, ticks: 45, blame: 1, ifCured: 1},
		"cut off later":          {worked: true, says: &message{Problem: "p", CutOff: true, Passed: true}, ticks: 300, ifCured: 2},
		"its agent hangs, later": {worked: true, says: &message{Problem: "p", Passed: true}, ticks: 45, blame: 1, ifCured: 1},
	} {
		var w watchdog
		w.begin(upgrade.Trial{Program: upgrade.Program{Dir: "new"}}, defaultLimits)
		if c.worked {
			w.hear(message{})
		}
		var v *verdict
		ticks := 0
		for ; v == nil && ticks < 1000; ticks++ {
			if c.says != nil {
				w.hear(*c.says)
			}
			v = w.advance(c.busy, c.lease)
		}
		if ticks != c.ticks || v.blame != c.blame || v.ifCured != c.ifCured {
			t.Errorf("%s: %+v after %d ticks, want %+v", name, v, ticks, c)
		}
	}
}
