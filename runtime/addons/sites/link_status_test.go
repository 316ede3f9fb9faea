package sites

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestStatusIsWrittenOnlyOnChanges(t *testing.T) {
	r := meta.New[v1.Relay](v1.RelayName)
	r.Spec.Address, r.Status.Address = "new:443", "old:443"
	r.Status.Links = []v1.RelayLink{{Node: "down", State: v1.RelayConnected}}
	s := newLinkStatus(&connector{Node: "a"}, r)
	s.setLive("a", true)
	s.setSynced()
	expectWrites := func(want int, step func(i int)) {
		t.Helper()
		got := 0
		for i := range 100 {
			step(i)
			if next := s.next(); next != nil {
				got++
				s.setRelay(next)
			}
		}
		if got != want {
			t.Errorf("%d writes, want %d; status = %+v", got, want, s.relay.Status)
		}
	}
	expectWrites(1+freeRewordings, func(i int) { s.setAttempt("", fmt.Errorf("from port %d: timeout", i)) })
	expectWrites(1, func(int) { s.setAttempt("", errors.New("no such host")) })
	expectWrites(1, func(int) { s.setAttempt("old:443", errors.New("no such host")) })
	if got := s.addresses(); !slices.Equal(got, []string{"new:443", "old:443"}) {
		t.Errorf("addresses = %v, want both", got)
	}
	expectWrites(1, func(int) { s.setAttempt("new:443", nil) })
	if len(s.addresses()) != 1 || len(s.relay.Status.Links) != 1 {
		t.Errorf("status = %+v, want only the new address and the link of a", s.relay.Status)
	}
	expectWrites(1, func(int) { s.setLive("a", false) })
}
