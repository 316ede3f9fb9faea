package addons

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	controllers "warren.io/warren/controllers/addons/trials"
	"warren.io/warren/runtime/addons/trials"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/node"
)

// newTrials takes back the changes on trial that nobody confirms.
func newTrials(n *node.Node) node.Addon {
	return node.Addon{
		Contracts: control.ContractsOf(controllers.Controller{}),
		Leader: func(term leader.Term) []control.Controller {
			rollBack := func(ctx context.Context, t *v1.Trial) (string, error) {
				return trials.RollBack(ctx, n.ControlPlane.Admit(term.Store), t)
			}
			return []control.Controller{controllers.Controller{RollBack: rollBack, Ends: map[string]time.Time{}}}
		},
	}
}
