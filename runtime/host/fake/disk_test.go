package fake

import (
	"testing"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/custody/custodytest"
)

func TestDiskConformance(t *testing.T) {
	custodytest.Run(t, func(*testing.T) custodytest.Node { return testNode{New(time.Now)} })
}

type testNode struct{ *Machine }

func (n testNode) Disk(v host.Volume) custody.Disk {
	n.Reboot()
	n.claimed = map[string]bool{v.ID(): true}
	return disk{&n.disks, &v}
}

func (n testNode) Read(at custody.Place) int64        { return n.dirs[at].data }
func (n testNode) Write(at custody.Place, data int64) { n.dirs[at].data = data }
