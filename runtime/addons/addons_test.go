package addons

import (
	"errors"
	"net/http"
	"slices"
	"testing"

	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/sim"
	"warren.io/warren/runtime/store"
)

// The simulation has its own list, since it gives the controllers other servers and machines.
func TestTheSimulationRunsAllControllers(t *testing.T) {
	simulated, n := sim.New(sim.Config{Nodes: 1}).Controllers(), node.New(t.Context(), node.Config{})
	for _, newAddon := range All() {
		for _, c := range newAddon(n).Contracts {
			if c.Runs != control.OnManagers && !slices.Contains(simulated, c.Name) {
				t.Errorf("add the controller %s to runtime/sim/addons.go", c.Name)
			}
		}
	}
}

// The API answers while the node starts, before it has a store or a link to its managers.
func TestWebhookBeforeTheStart(t *testing.T) {
	g := gitOps{Node: node.New(t.Context(), node.Config{})}
	if err := g.handleWebhook(t.Context(), "shop", nil, http.NoBody); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}
