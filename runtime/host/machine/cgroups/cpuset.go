package cgroups

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// CheckCPUSet fails if tasks cannot have all processors of a list like 0-2,5.
// The kernel would give an error without a reason or, in version 2, choose other processors.
func (t *Tree) CheckCPUSet(list string) error {
	if list == "" {
		return nil
	}
	all, _ := hierarchies() // without them, runc fails
	return checkCPUSet(list, effectiveCPUs(all, t.parent))
}

func checkCPUSet(list, available string) error {
	if available == "" { // Support.Ignored reports that
		return nil
	}
	has := parseCPUs(available)
	for cpu := range parseCPUs(list) {
		if !has[cpu] {
			return fmt.Errorf("resources.cpuset is %s, but this node has only these processors: %s", list, available)
		}
	}
	return nil
}

// effectiveCPUs returns the processors that a group has or will inherit, or "" without the cpuset controller.
func effectiveCPUs(all []hierarchy, group string) string {
	for _, h := range all {
		file := "cpuset.effective_cpus"
		if h.unified {
			file = "cpuset.cpus.effective"
		}
		text, _ := os.ReadFile(filepath.Join(h.dir, group, file))
		if list := strings.TrimSpace(string(text)); list != "" {
			return list
		}
	}
	if parent := filepath.Dir(group); parent != group {
		return effectiveCPUs(all, parent)
	}
	return ""
}

// parseCPUs returns the processors of a valid list.
func parseCPUs(list string) map[int]bool {
	all := map[int]bool{}
	for part := range strings.SplitSeq(list, ",") {
		from, to, _ := strings.Cut(part, "-")
		first, _ := strconv.Atoi(from)
		last, _ := strconv.Atoi(to)
		for cpu := first; cpu <= max(first, last); cpu++ {
			all[cpu] = true
		}
	}
	return all
}
