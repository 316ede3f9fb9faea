package stall

import (
	"errors"
	"testing"
)

func TestOtherDisk(t *testing.T) {
	Set(false)
	g, thaw := Guard{Other: new(Disk)}, make(chan struct{})
	err := g.Do(func() error {
		g.Other.Set(true)
		<-thaw
		return nil
	})
	if !errors.Is(err, ErrStalled) || IsStalled() {
		t.Errorf("error = %v, data directory stalled = %t, want ErrStalled and false", err, IsStalled())
	}
	close(thaw)
	g.Other.Set(false)
	if err := g.Do(func() error { return nil }); err != nil {
		t.Errorf("after the stall: %v", err)
	}
}
