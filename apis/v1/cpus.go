package v1

import (
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
)

// The kernel's limits.
const (
	minCPUShares = 2
	maxCPUShares = 1 << 18
	maxCPUs      = 8192
)

func (r *Resources) checkCPUs(p *meta.Problems, at string) {
	if r.CPUSet != "" && !isCPUList(r.CPUSet) {
		p.Add(at+".cpuset", "%q is not a list of processors; write it like \"0-2,5\"", r.CPUSet)
	}
	if n := r.CPUShares; n != 0 && (n < minCPUShares || n > maxCPUShares) {
		p.Add(at+".cpuShares", "%d is out of range; %d to %d are allowed", n, minCPUShares, maxCPUShares)
	}
}

func isCPUList(text string) bool {
	for part := range strings.SplitSeq(text, ",") {
		var previous uint64
		for _, bound := range strings.SplitN(part, "-", 2) {
			n, err := strconv.ParseUint(bound, 10, 16)
			if err != nil || n < previous || n >= maxCPUs {
				return false
			}
			previous = n
		}
	}
	return true
}
