package membership

import "testing"

// A node that reboots has two machines for a moment: the connection of the old one ends while the new one is probed.
func TestRebootedNodeIsNoDuplicate(t *testing.T) {
	tunnels := newTunnels()
	present := &machine{}
	tunnels.nodes["n"] = []*machine{present}
	for reboot := range 3 {
		next := &machine{}
		tunnels.nodes["n"] = append(tunnels.nodes["n"], next)
		early := reboot%2 == 0
		if early {
			tunnels.forget("n", present)
		}
		tunnels.noteAnswer("n", next)
		if all, _ := tunnels.Machines("n"); len(all) > 1 {
			t.Fatalf("after reboot %d the node has %d machines", reboot+1, len(all))
		}
		if !early {
			tunnels.forget("n", present)
		}
		present = next
	}
}
