package manifest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/nodesettings"
)

// unknownPath stands for the path of a device that the files name only by its class. The command refuses it.
const unknownPath = "PATH"

// lack is a permission or a setting that objects need and do not have.
type lack struct {
	v1.NodeSetting
	users []meta.Key
	// nodes need the setting. There are none for a permission.
	nodes []string
	// everywhere is set if nodes that join later need it, too.
	everywhere bool
	// obstacle says why the command cannot give it.
	obstacle string
}

type lacks []lack

func (all *lacks) add(user meta.Key, l lack) {
	i := slices.IndexFunc(*all, func(o lack) bool { return o.NodeSetting == l.NodeSetting && o.obstacle == l.obstacle })
	if i < 0 {
		i, *all = len(*all), append(*all, l)
	}
	known := &(*all)[i]
	known.nodes = slices.Compact(slices.Sorted(slices.Values(slices.Concat(known.nodes, l.nodes))))
	known.everywhere = known.everywhere || l.everywhere
	if !slices.Contains(known.users, user) {
		known.users = append(known.users, user)
	}
}

// grants finds all the permissions and settings that a plan lacks, and the one command that gives them.
func (c *checker) grants(asked []Grant) {
	var missing lacks
	for _, o := range c.planned() {
		for _, permission := range c.missingPermissions(o, asked) {
			l := lack{NodeSetting: permission}
			if c.plans(clusterKey) {
				l.obstacle = howToList(permission)
			}
			missing.add(o.Key(), l)
		}
		for _, l := range c.missingSettings(demandOf(o, asked)) {
			missing.add(o.Key(), l)
		}
	}
	if len(missing) == 0 {
		return
	}
	reason, about := GrantMissing, missing[0].users[0]
	lines := []string{"permissions or settings are missing:"}
	for _, l := range missing {
		if l.Name == nodesettings.HostPath {
			reason = HostPathRefused
		}
		if !slices.Equal(l.users, []meta.Key{about}) {
			about = meta.Key{}
		}
		lines = append(lines, "  "+l.String())
	}
	if set := c.setThatRevokes(missing); set != "" {
		lines = append(lines, "add the permissions to the Cluster's file in set "+set+", too, or it will revoke them")
	}
	if args := missing.arguments(); len(args) > 0 {
		lines = append(lines, "an administrator can grant them:", "  "+nodesettings.Command+" "+strings.Join(args, " "))
	}
	c.add(reason, about, "%s", strings.Join(lines, "\n"))
}

// setThatRevokes returns the set whose file of the Cluster would undo what the command grants, or "".
func (c *checker) setThatRevokes(missing lacks) string {
	grantsPermission := slices.ContainsFunc(missing, func(l lack) bool {
		return l.obstacle == "" && (l.Name == nodesettings.Allow || l.Name == nodesettings.ACMEDirectory)
	})
	if cluster, ok := c.after(v1.ClusterKind, v1.ClusterName).(*v1.Cluster); ok && grantsPermission {
		return cluster.Metadata.Labels[SetLabel]
	}
	return ""
}

func (l lack) userNames() string {
	var users []string
	for _, key := range l.users {
		users = append(users, refName(key))
	}
	return Enumerate(users)
}

func (l lack) String() string {
	text := nodesettings.Argument(l.Name, l.Value)
	if len(l.nodes) > 0 {
		text += " on " + Enumerate(l.nodes)
	}
	text += fmt.Sprintf(" (for %s)", l.userNames())
	switch {
	case l.obstacle != "":
		return text + ": " + l.obstacle
	case l.Name == nodesettings.Allow:
		return text + ": lets every operator control the nodes"
	case l.Name == nodesettings.Device && strings.HasSuffix(l.Value, "="+unknownPath):
		return text + ": replace " + unknownPath + " with that of the device"
	}
	return text
}

// arguments returns those of the command: first what is for all nodes, then each group of nodes with its settings.
func (all lacks) arguments() (args []string) {
	byNodes := map[string][]string{}
	for _, l := range all {
		argument := nodesettings.Argument(l.Name, l.Value)
		switch {
		case l.obstacle != "":
		case l.everywhere || len(l.nodes) == 0:
			args = append(args, argument)
		default:
			nodes := "node/" + strings.Join(l.nodes, " node/")
			byNodes[nodes] = append(byNodes[nodes], argument)
		}
	}
	for _, nodes := range meta.SortedKeys(byNodes) {
		args = append(append(args, nodes), byNodes[nodes]...)
	}
	return args
}

// clusterAfter returns the spec of the cluster after the plan, or nil if it cannot be read.
func (c *checker) clusterAfter() *v1.ClusterSpec {
	if cluster, ok := c.after(v1.ClusterKind, v1.ClusterName).(*v1.Cluster); ok {
		return &cluster.Spec
	}
	return nil
}

func (c *checker) missingPermissions(o meta.Object, asked []Grant) []v1.NodeSetting {
	return slices.DeleteFunc(permissionsOf(o, asked), func(v v1.NodeSetting) bool {
		cluster := c.clusterAfter()
		return cluster == nil || permits(cluster, v)
	})
}

func permits(cluster *v1.ClusterSpec, permission v1.NodeSetting) bool {
	if permission.Name == nodesettings.ACMEDirectory {
		return cluster.CheckACMEDirectory(permission.Value) == ""
	}
	return slices.Contains(cluster.Allow, v1.Permission(permission.Value))
}

// missingSettings returns what the nodes lack for a demand. If one node is enough, it takes those that lack the least.
func (c *checker) missingSettings(d demand) []lack {
	if len(d.settings) == 0 {
		return nil
	}
	nodes := c.nodesAfter()
	var byNode [][]lack
	for _, n := range nodes {
		if d.selects(n) {
			byNode = append(byNode, c.missingOn(n, d))
		}
	}
	if len(byNode) == 0 {
		return c.missingAnywhere(d, nodes)
	}
	candidates := len(byNode)
	if !d.needsAllNodes {
		least := slices.MinFunc(byNode, byEffort)
		byNode = slices.DeleteFunc(byNode, func(some []lack) bool { return byEffort(some, least) > 0 })
	}
	all, count := slices.Concat(byNode...), map[v1.NodeSetting]int{}
	for _, l := range all {
		count[l.NodeSetting]++
	}
	for i, l := range all {
		all[i].everywhere = d.runsAnywhere() && count[l.NodeSetting] == candidates
	}
	return all
}

// byEffort orders nodes by what they lack. Anything is easier than a login.
func byEffort(a, b []lack) int {
	logins := func(all []lack) int {
		return len(slices.DeleteFunc(slices.Clone(all), func(l lack) bool { return l.obstacle == "" }))
	}
	return cmp.Or(cmp.Compare(logins(a), logins(b)), cmp.Compare(len(a), len(b)))
}

// nodesAfter returns the nodes that have said what they give, with their labels and settings after the plan.
func (c *checker) nodesAfter() (nodes []*v1.Node) {
	for _, o := range c.before(v1.NodeKind) {
		if step, ok := c.byKey[o.Key()]; ok {
			o = step.To
		}
		if n, ok := o.(*v1.Node); ok && cmp.Or(n.Status.OS, n.Status.Version) != "" {
			nodes = append(nodes, c.withSettingsAfter(n))
		}
	}
	return nodes
}

func (c *checker) missingOn(n *v1.Node, d demand) (all []lack) {
	for _, v := range d.settings {
		if gives(n, c.clusterAfter(), v) {
			continue
		}
		l := lack{NodeSetting: v, nodes: []string{n.Metadata.Name}}
		if obstacle := nodesettings.Obstacle(n, v); obstacle != "" {
			l.obstacle = "set it in /etc/warren/config.yaml there, since " + obstacle
		}
		all = append(all, l)
	}
	return all
}

// missingAnywhere returns what no node gives, for a demand whose own nodes are not known.
func (c *checker) missingAnywhere(d demand, nodes []*v1.Node) (all []lack) {
	for _, v := range d.settings {
		isGiven := slices.ContainsFunc(nodes, func(n *v1.Node) bool { return gives(n, c.clusterAfter(), v) })
		if len(nodes) > 0 && !isGiven {
			all = append(all, lack{NodeSetting: v, obstacle: "no node matches its placement yet"})
		}
	}
	return all
}

// gives reports whether a node has a host path or a class of devices, or is about to get it from the cluster, which may be nil.
func gives(n *v1.Node, cluster *v1.ClusterSpec, v v1.NodeSetting) bool {
	var coming []v1.NodeSetting
	if cluster != nil && nodesettings.Obstacle(n, v) == "" {
		coming = nodesettings.Declared(cluster.NodeSettings, n)
	}
	if v.Name == nodesettings.HostPath {
		return isBelowAny(v.Value, slices.Concat(n.Status.HostPaths, nodesettings.From(coming).HostPaths))
	}
	class, _, _ := strings.Cut(v.Value, "=")
	_, isOffered := n.Status.Devices[class]
	isSameClass := func(other v1.NodeSetting) bool { return nodesettings.Compete(v, other) }
	return isOffered || slices.ContainsFunc(slices.Concat(n.Status.Settings.Values, coming), isSameClass)
}

func isBelowAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/") })
}
