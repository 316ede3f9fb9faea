package check

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/pool"
)

// volumeData finds data that is damaged, or that only takes space.
func volumeData(dataDir string) (out []Finding) {
	for _, d := range volumes.Damaged(dataDir) {
		if d.IsKept {
			out = append(out, warning("the disk may have damaged the kept data %s: %s", d.ID, d.Sign).
				try("repair or replace the disk, and then run warrenctl volume rm --kept %s", d.ID))
			continue
		}
		name, _ := v1.ParseDataID(d.ID)
		out = append(out, failed("the disk may have damaged volume %s: %s", name, d.Sign).try("warrenctl why volume/%s", name))
	}
	for _, dir := range pool.At(dataDir).StaleCopies() {
		size := v1.Size(meta.Bytes(volumes.DiskUsage(dir)))
		out = append(out, warning("copying the data directory has left an unused second copy of the pool's files, which takes %s", size).
			try("once the volumes work, run rm -r %q", dir))
	}
	return out
}
