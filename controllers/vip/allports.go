package vip

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// assignAddress gives a VIP the virtual IP that it had, or a new one, if the service wants any.
func assignAddress(tx *control.Tx, svc *v1.Service, had, want *v1.VIPSpec) (err error) {
	allPorts := v1.HasAllPorts(svc)
	address := had.VirtualIP()
	if (address == "" || isStale(tx, address)) && (allPorts || wantsAddress(svc)) {
		address, err = freeAddress(tx, svc)
	}
	if wantsAddress(svc) {
		want.Address = address
	}
	if allPorts {
		want.AllPortsAddress = address
	}
	want.SourceNAT = sourceNAT(svc, had, want)
	return err
}

// unready returns the tasks that get connections while none is ready. Those that are about to start come last: their address is known
// before their process runs, so that a client which starts right after it is not refused.
func unready(tasks []placed) (out []v1.Backend) {
	for _, started := range []bool{true, false} {
		for _, state := range []v1.NodeState{v1.NodeReady, v1.NodeSuspect} {
			for _, t := range tasks {
				runs := t.Status.Phase == v1.TaskRunning
				if t.node == state && runs == started && t.Metadata.Deleted.IsZero() && len(out) < v1.MaxBackends {
					out = append(out, t.backend())
				}
			}
			if len(out) > 0 {
				return out
			}
		}
	}
	return nil
}
