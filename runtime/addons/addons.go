// Package addons has the list of the features beyond the core. Each has a file here that connects it to a node, and
// a folder with its code. Its controllers are in controllers/addons.
package addons

import (
	"warren.io/warren/runtime/addons/ingress/proxy"
	"warren.io/warren/runtime/node"
)

// All returns the add-ons that Warren ships with.
func All() []node.NewAddon {
	return []node.NewAddon{
		newUpgrades, // first, since others use the node's Program
		newAlerts,
		newBackups,
		newDockerAPI,
		newGitOps,
		newIngress,
		newLogShip,
		newSignOn,
		newSites,
		newTrials,
	}
}

// Daemons returns the processes that add-ons run beside a node. They have no Node.
func Daemons() node.Daemons { return node.Daemons{proxy.ProcessName: proxy.Serve} }
