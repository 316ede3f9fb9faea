//go:build e2e

package containers

import (
	"runtime"
	"strings"
	"testing"

	"warren.io/warren/runtime/host"
)

// A task fetches its image with the login that its Secret has, and one without is refused by the registry all the same.
func TestImageCredentials(t *testing.T) {
	w := newHarness(t)
	r := newRegistry(t, "joe", "secret")
	r.push("own:1", variant(t, runtime.GOARCH, "own"))
	none, with := r.task("none", "own:1", "sleep"), r.task("with", "own:1", "sleep")
	with.Template.ImageCredentials = "registry"
	refused := func(s host.State) bool {
		return s.Reason == host.ReasonImagePull && strings.Contains(s.Message, "authorization failed")
	}
	w.set(none, with)
	w.await("one is refused, and the other waits for its Secret", func(all []host.State) bool {
		return len(all) == 2 && refused(all[0]) && all[1].Reason == "" && strings.Contains(all[1].Message, "has not reached node")
	})
	with.Sources = []host.Source{delivered("Secret", "registry", 1, "username", "joe")}
	w.set(none, with)
	w.await("it is told what the Secret lacks", func(all []host.State) bool {
		return all[1].Reason == host.ReasonImagePull && strings.Contains(all[1].Message, "it has no key registry")
	})
	with.Sources = []host.Source{delivered("Secret", "registry", 2, "registry", "other.example", "username", "joe", "password", "secret")}
	w.set(none, with)
	w.await("it is told whose login the Secret lacks", func(all []host.State) bool {
		return refused(all[1]) && strings.Contains(all[1].Message, "Secret/registry has no login for "+r.address)
	})
	with.Sources = []host.Source{delivered("Secret", "registry", 3, "registry", r.address, "username", "joe", "password", "secret")}
	w.set(none, with)
	w.awaitPhase("with", host.Running)
}
