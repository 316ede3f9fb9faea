package manifest

import (
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// plainStorage says what the standby of a volume costs where the node cannot tell which blocks have changed.
func (c *checker) plainStorage(to *v1.Volume) {
	name, every, hasData := to.Metadata.Name, to.Spec.Standby.Every, false
	for _, o := range c.before(v1.VolumeKind) {
		v := o.(*v1.Volume)
		if v.Metadata.Name != name && v.Spec.SlotOf != name {
			continue
		}
		hasData = hasData || v.Status.Made
		storage, obstacle := v.Status.Storage(), ""
		if n, ok := c.after(v1.NodeKind, v.Status.Node).(*v1.Node); ok {
			obstacle = n.Status.PoolObstacle
		}
		if storage == "" && obstacle != "" && v.Status.Made { // its node has not reported it yet
			storage = v1.StoragePlain
		}
		hasOwnDisk := storage == v1.StorageOwnDisk
		if storage != v1.StoragePlain && !hasOwnDisk {
			continue
		}
		remedy := "to read only what has changed: warrenctl volume convert " + v.Metadata.Name
		if hasOwnDisk {
			remedy = "a volume on a disk of its own cannot be converted"
		} else if obstacle != "" {
			remedy = fmt.Sprintf("node %s cannot convert it: %s", v.Status.Node, obstacle)
		}
		most := "all of its data"
		if v.Status.Used >= 64<<20 { // a small figure may be from before the volume was filled
			most = v1.Size(v.Status.Used)
		}
		c.add(PlainStorage, to.Key(), "each copy of volume %s reads every changed file whole, up to %s every %s, "+
			"and fails if that pauses its tasks for 5s; %s", v.Metadata.Name, most, every, remedy)
	}
	if hasData {
		return
	}
	for _, o := range c.before(v1.NodeKind) {
		n := o.(*v1.Node)
		isExcluded := to.Spec.Node != "" && !slices.Contains([]string{to.Spec.Node, to.Spec.Standby.Node}, n.Metadata.Name)
		if why := n.Status.PoolObstacle; why != "" && !isExcluded && !v1.IsWitness(n) {
			c.add(PlainStorage, to.Key(), "on node %s, each copy of volume %s will read every changed file whole, every %s, "+
				"so a busy database has to fit in memory: %s", n.Metadata.Name, name, every, why)
			return
		}
	}
}
