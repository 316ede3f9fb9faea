package netif

import (
	"errors"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestAll(t *testing.T) {
	calls := 0
	all, err := List(func() ([]int, error) {
		if calls++; calls < 3 {
			return []int{1}, netlink.ErrDumpInterrupted
		}
		return []int{1, 2}, nil
	})
	if len(all) != 2 || err != nil {
		t.Errorf("a list that changed meanwhile is %v, %v", all, err)
	}
	broken := errors.New("broken")
	calls = 0
	if _, err = List(func() ([]int, error) { calls++; return nil, broken }); !errors.Is(err, broken) || calls != 1 {
		t.Errorf("after %d calls: %v", calls, err)
	}
}

func TestOutward(t *testing.T) {
	for name, want := range map[string]bool{"eth0": true, "wlan0": true, "enp3s0": true, "lo": false, "warren0": false, "docker0": false, "br-1a2b": false} {
		if IsUplink(name) != want {
			t.Errorf("%s leads out: %t", name, !want)
		}
	}
}
