package part

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/rpc"
)

// Parts start in their order, are drained and stopped in reverse order, and one that does not start is stopped, too.
func TestSupervisor(t *testing.T) {
	s := &Supervisor{Log: logr.Discard()}
	var calls []string
	broken := errors.New("broken")
	newPart := func(name string, err error) Part {
		call := func(what string, err error) func(context.Context) error {
			return func(context.Context) error { calls = append(calls, what+" "+name); return err }
		}
		return Part{Name: name, Start: call("start", err), Drain: call("drain", nil), Stop: call("stop", nil)}
	}
	ctx, cancel := context.WithCancel(t.Context())
	loops := Part{Name: "loop", Run: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}
	if err := s.Start(ctx, newPart("a", nil), loops); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(ctx, newPart("b", broken), newPart("c", nil)); !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
	s.Stop(t.Context(), func() { calls = append(calls, "cancel"); cancel() })
	if want := []string{"start a", "start b", "drain b", "drain a", "cancel", "stop b", "stop a"}; !slices.Equal(calls, want) {
		t.Errorf("got %q, want %q", calls, want)
	}
}

// A part's own line of /readyz replaces what was noted about it, in the same place.
func TestSupervisorChecks(t *testing.T) {
	s := &Supervisor{Log: logr.Discard()}
	s.Health.Set("store", errors.New("is starting"))
	s.Health.Set("manifests", nil)
	s.parts = []Part{{Checks: func(context.Context) []rpc.Check {
		return []rpc.Check{Warned("disk", []string{"nearly full"}), Check("store", nil)}
	}}}
	want := []rpc.Check{{Name: "store", OK: true}, {Name: "manifests", OK: true}, {Name: "disk", OK: true, Message: "warning: nearly full"}}
	if got := s.Checks(t.Context()); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
