package devices

import (
	"slices"

	"warren.io/warren/apis/meta"
)

// claims has the numbers, paths and names of the devices of a task. The value is true if the task shares the device.
type claims map[string]bool

// sharedPrefix marks a shared claim in the result of Held.
const sharedPrefix = "shared "

func (c claims) add(keys []string, shared bool) {
	for _, key := range keys {
		c[key] = shared
	}
}

func (c claims) hasAny(keys []string) bool { return c.excludes(keys, false) }

// excludes reports whether another task cannot have these. Two tasks use a device only if both share it.
func (c claims) excludes(keys []string, shared bool) bool {
	return slices.ContainsFunc(keys, func(key string) bool {
		sharedHere, has := c[key]
		bothShare := shared && sharedHere
		return has && !bothShare
	})
}

// holder returns another task that keeps a task from having one of these, or "". The caller holds the lock.
func (p *Pool) holder(task string, keys []string, shared bool) string {
	for _, other := range meta.SortedKeys(p.held) {
		if other != task && p.held[other].excludes(keys, shared) {
			return other
		}
	}
	return ""
}

// hold replaces the claims of a task. The caller holds the lock.
func (p *Pool) hold(task string, c claims) {
	meta.SetEntry(&p.held, task, c)
}

// usedFirst puts the devices first that some task has. The scheduler relies on it that shared requests leave the
// others free. The caller holds the lock.
func (p *Pool) usedFirst(all []Device) []Device {
	var used, unused []Device
	for _, d := range all {
		if p.holder("", []string{d.ID}, false) != "" {
			used = append(used, d)
		} else {
			unused = append(unused, d)
		}
	}
	return append(used, unused...)
}
