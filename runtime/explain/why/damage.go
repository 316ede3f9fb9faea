package why

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// addDamage names the ways out for damaged data, other than a promotion.
func (s *explainer) addDamage(x *v1.Volume) {
	if health.DamageOf(x) == "" {
		return
	}
	name := x.Metadata.Name
	s.addDetail("until you decide, no other node gets this data, and retention spares the last backup and snapshot from before")
	s.addCommand("warrenctl help troubleshooting   # to repair the disk, or to restore")
	s.addCommand("warrenctl volume adopt %s %s   # to go on with the data as it is", name, v1.DataID(name, x.Metadata.UID))
}
