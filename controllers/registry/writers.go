package registry

import "warren.io/warren/runtime/control"

// otherWriters are the contracts of what writes to the store in the background and cannot be a controller. No engine enforces them;
// hack/arch lists their files.
var otherWriters = []control.Contract{
	// No engine runs before there is a Cluster, and the leader's needs the Authority to read secrets.
	{
		Name: "bootstrap", Runs: control.OnManagers,
		Reads: []control.Input{{Kind: "Cluster"}, {Kind: "Authority"}}, Commits: []string{"Cluster", "Authority"},
	},
	// A manager registers its key once, at its start. The contract of an agent's controller would let workers write the field, too.
	{
		Name: "identity", Runs: control.OnManagers,
		Reads: []control.Input{{Kind: "Node"}}, Commits: []string{"Node.status.identity"},
	},
	// Only the manager itself knows that its directory cannot be read, or that its backups fail.
	{
		Name: "manager-conditions", Runs: control.OnManagers,
		Reads: []control.Input{{Kind: "Node"}}, Commits: []string{"Node.status.conditions"},
	},
	// What the machine reports about itself follows from no resource: a killed process, a full disk, a failed backup of the cluster.
	// It announces its stop when its controllers have ended.
	{
		Name: "machine", Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "Event"}, {Kind: "Node"}}, Commits: []string{"Event", "Node.status.stopped"},
	},
}
