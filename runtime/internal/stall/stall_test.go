package stall

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func TestDo(t *testing.T) {
	var g Guard
	var calls []string
	thawed := make(chan struct{})
	call := func(name string, stalls bool) error {
		return g.Do(func() error {
			if stalls {
				Set(true)
				<-thawed
			}
			calls = append(calls, name)
			return nil
		})
	}
	for _, err := range []error{call("left behind", true), call("refused", false)} {
		if !errors.Is(err, ErrStalled) {
			t.Errorf("error = %v, want ErrStalled", err)
		}
	}
	Set(false)
	close(thawed)
	if err := call("later", false); err != nil {
		t.Fatal(err)
	}
	if want := []string{"left behind", "later"}; !slices.Equal(calls, want) {
		t.Errorf("calls = %q, want %q", calls, want)
	}
}

func TestWithin(t *testing.T) {
	var g Guard
	hang := func() error {
		<-t.Context().Done()
		return nil
	}
	for _, timeout := range []time.Duration{time.Millisecond, time.Hour} {
		if err := g.Within(timeout, hang); !errors.Is(err, ErrStalled) {
			t.Errorf("within %s: error = %v, want ErrStalled", timeout, err)
		}
	}
}

func TestWaitOutlastsAStall(t *testing.T) {
	Set(true)
	defer Set(false)
	called := false
	err := new(Guard).Wait(func() error {
		called = true
		return nil
	})
	if err != nil || !called {
		t.Errorf("error = %v, called = %t, want a call without an error", err, called)
	}
}
