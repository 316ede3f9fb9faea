package manifest

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// hostPaths finds the host paths that no node allows, with the line that allows them.
func (c *checker) hostPaths() {
	var wanted []string
	for _, step := range c.steps {
		o := step.To
		if step.Action == Unchanged {
			o = step.From
		}
		if t := v1.LiveTemplateOf(o); t != nil {
			for m := range t.AllMounts() {
				if m.HostPath != "" && !m.ReadsTimeZone() {
					wanted = append(wanted, path.Clean(m.HostPath))
				}
			}
		}
	}
	if len(wanted) == 0 {
		return
	}
	var nodes []*v1.Node
	for _, o := range c.before(v1.NodeKind) {
		nodes = append(nodes, o.(*v1.Node))
	}
	if text := hostPathWarning(wanted, nodes); text != "" {
		c.add(HostPathRefused, meta.Key{}, "%s", text)
	}
}

// hostPathWarning returns what to say about the paths that no node allows, or "". Nodes of release 0.2 do not report what they allow,
// and none does beside a manager of that release.
func hostPathWarning(wanted []string, nodes []*v1.Node) string {
	var allowed []string
	for _, n := range nodes {
		allowed = append(allowed, n.Status.HostPaths...)
	}
	refused := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(wanted))), func(name string) bool { return isBelowAny(name, allowed) })
	if len(refused) == 0 || len(nodes) == 0 {
		return ""
	}
	var line []string
	if len(nodes) == 1 { // the line replaces the one that is there
		line = slices.Clone(allowed)
	}
	for _, name := range refused {
		if !isBelowAny(name, line) {
			line = append(line, name)
		}
	}
	for i, name := range line {
		if !regexp.MustCompile(`^[-\w/.]+$`).MatchString(name) {
			line[i] = strconv.Quote(name)
		}
	}
	text := "no node allows these host paths, so tasks that mount them do not start: "
	if slices.ContainsFunc(nodes, func(n *v1.Node) bool { return !v1.Supports(n, v1.FeatureHostPaths) }) {
		text = "tasks start only on a node that allows these host paths, which cannot be checked before all nodes are upgraded: "
	}
	text += strings.Join(refused, ", ") + "\nto allow them, "
	if len(nodes) > 1 {
		text += "add them to the paths that a node already allows: "
	}
	return text + "write this line into /etc/warren/config.yaml on the node, and restart warren there:\n" +
		"  allow-host-path: [" + strings.Join(line, ", ") + "]"
}

func isBelowAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/") })
}
