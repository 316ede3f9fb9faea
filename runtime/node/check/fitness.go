package check

import (
	"cmp"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
)

// affected are the tasks that a failure is certain to keep from starting.
type affected int

const (
	noTasks       affected = iota
	isolatedTasks          // all but those in the network of the node
	allTasks
)

func (f Finding) stopping(t affected) Finding {
	f.stops = t
	return f
}

// Fitness is the part of Run that a node does for itself. The node learns the rest from its own work: it has monitors
// for its disks and its firewall, and notices when it cannot open a port or reach another node.
func Fitness(c Config) host.Fitness {
	found := taskKernel()
	if c.Containerd == "" { // another one has its own directories, and may see other mounts
		found = append(found, controlGroups("/")...)
		if stat, err := statDataDir(c.DataDir); err == nil {
			isMonitored := func(f Finding) bool { return f.stops == noTasks }
			found = append(found, slices.DeleteFunc(judgeDisk(c.DataDir, &stat, true), isMonitored)...)
		}
	}
	if predates(time.Now(), c.Built) { // without the time, which would cost a write at each look
		found = append(found, failed("its clock shows a date before this program was built").try("set the clock"))
	}
	return fitnessOf(found)
}

// fitnessOf sorts failures by their effect.
func fitnessOf(found []Finding) (fit host.Fitness) {
	for _, f := range found {
		text := f.Message + " (try: " + f.Remedy + ")"
		switch {
		case f.Result != Failed:
		case f.stops == allTasks:
			fit.Unfit = cmp.Or(fit.Unfit, text)
		case f.stops == isolatedTasks:
			fit.HostNetworkOnly = cmp.Or(fit.HostNetworkOnly, text)
		default:
			fit.Problems = append(fit.Problems, text)
		}
	}
	return fit
}
