package check

import (
	"errors"

	"warren.io/warren/runtime/internal/volumepool"
)

// volumePool examines the pool that the node has or is to get. It finds nothing if there is neither.
func (e *examination) volumePool() []Finding {
	const manual = "warrenctl help storage"
	pool := volumepool.At(e.DataDir)
	ignored := pool.Ignored(e.VolumePool)
	switch err := pool.Check(e.VolumePool); {
	case err != nil:
		return []Finding{warning("volume pool: %v", err).try(manual).failedIf(!errors.Is(err, volumepool.ErrInUse))}
	case pool.Exists() && !pool.Available() && e.running != nil:
		return []Finding{failed("the volume pool %s is not mounted", pool.Image()).try(manual)}
	case ignored != "":
		return []Finding{warning("%s", ignored).try(manual)}
	case pool.Exists():
		return []Finding{ok("the volumes are in a pool of %s", pool.Size())}
	case e.VolumePool > 0:
		return []Finding{ok("a volume pool of %s can be created", e.VolumePool)}
	}
	return nil
}
