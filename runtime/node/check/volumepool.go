package check

import (
	"errors"

	"warren.io/warren/runtime/host/volumes/pool"
)

// volumePool examines the pool that the node has or is to get. It finds nothing if there is neither.
func (e *examination) volumePool() []Finding {
	const manual = "warrenctl help storage"
	p := pool.At(e.DataDir)
	ignored, unreserved := p.Ignored(e.VolumePool), p.CheckReserved()
	switch err := p.Check(e.VolumePool); {
	case err != nil:
		return []Finding{warning("volume pool: %v", err).try(manual).failedIf(!errors.Is(err, pool.ErrInUse))}
	case p.Exists() && !p.Available() && e.running != nil:
		return []Finding{failed("the volume pool %s is not mounted", p.Image()).try(manual)}
	case p.UnreadableAutomatic() != "" && e.running != nil:
		return []Finding{failed("the volume pool %s cannot be used", p.UnreadableAutomatic()).try(manual)}
	case unreserved != nil:
		return []Finding{warning("%v", unreserved).try(manual)}
	case ignored != "":
		return []Finding{warning("%s", ignored).try(manual)}
	case p.Exists():
		return []Finding{ok("the volumes are in a pool of %s", p.Size())}
	case e.VolumePool == 0 && p.Automatic().IsMounted():
		return []Finding{ok("the automatic pool takes %s, and the disk has room for %s more", p.Automatic().Usable(), p.Automatic().Room())}
	case e.VolumePool > 0:
		return []Finding{ok("a volume pool of %s can be created", e.VolumePool)}
	}
	return nil
}
