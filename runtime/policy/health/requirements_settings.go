package health

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/nodesettings"
)

// WithSettings returns a node with the host paths and devices that it will report once the cluster declares other
// settings for it. Only the machine knows how many devices a pattern matches, so in doubt their number stays.
func WithSettings(n *v1.Node, before, after []v1.NodeSetting) *v1.Node {
	n = meta.CloneOf(n)
	st := &n.Status
	isIgnored := func(v v1.NodeSetting) bool { return nodesettings.Obstacle(n, v) != "" }
	after = slices.DeleteFunc(slices.Clone(after), isIgnored)
	for _, v := range before {
		isSame := func(other v1.NodeSetting) bool { return other.Name == v.Name && other.Value == v.Value }
		if isIgnored(v) || slices.ContainsFunc(after, isSame) {
			continue
		}
		st.Settings.Values = slices.DeleteFunc(st.Settings.Values, isSame)
		switch v.Name {
		case nodesettings.HostPath:
			st.HostPaths = slices.DeleteFunc(st.HostPaths, func(path string) bool { return path == v.Value })
		case nodesettings.Device:
			limitDevices(st.Devices, v, after)
		}
	}
	st.HostPaths = append(st.HostPaths, nodesettings.From(after).HostPaths...)
	return n
}

// limitDevices lowers the number of devices in the class of one that is withdrawn.
func limitDevices(counts map[string]int, withdrawn v1.NodeSetting, declared []v1.NodeSetting) {
	left := 0
	for _, v := range declared {
		if !nodesettings.Compete(v, withdrawn) {
			continue
		}
		if strings.ContainsAny(v.Value, "*?[") {
			return
		}
		left++
	}
	switch class, _, _ := strings.Cut(withdrawn.Value, "="); {
	case left == 0:
		delete(counts, class)
	case left < counts[class]:
		counts[class] = left
	}
}
