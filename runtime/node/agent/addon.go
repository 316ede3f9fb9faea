package agent

import (
	"context"

	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host/containers"
)

// Addon is what a feature runs beside the tasks of a node. It has those functions that it needs.
type Addon struct {
	// Daemons takes over processes that outlive this one. It comes before containerd, which may wait for a disk.
	// adopt is to be called with each process that runs.
	Daemons func(ctx context.Context, a *Agent, adopt func(pid int))
	// Controllers is called when the rest of the agent is open.
	Controllers func(context.Context, *Agent) []control.Controller
}

func (a *Agent) openDaemons(ctx context.Context, adopt func(pid int)) {
	for _, addon := range a.Addons {
		if addon.Daemons != nil {
			addon.Daemons(ctx, a, adopt)
		}
	}
}

func (a *Agent) openAddons(ctx context.Context) {
	for _, addon := range a.Addons {
		if addon.Controllers != nil {
			a.Controllers.Addons = append(a.Controllers.Addons, addon.Controllers(ctx, a)...)
		}
	}
}

// Host returns the containers of this machine, once they are open.
func (a *Agent) Host() *containers.Host { return a.host }

// Go calls f in the background. Stop waits for it.
func (a *Agent) Go(f func()) { a.work.Go(f) }

// OnWayOut has changed called when the name servers or the proxies of this node may have changed. It is for Addon.Daemons.
func (a *Agent) OnWayOut(changed func()) { a.onWayOut = append(a.onWayOut, changed) }

func (a *Agent) wayOutChanged() {
	for _, changed := range a.onWayOut {
		changed()
	}
}
