package pages

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/health"
)

type nodeCard struct {
	link
	Health               health.Health
	State, Detail, Cause string
	Count, Disk          string
	Tasks                []square
	More                 int
}

// mesh is a drawing of the nodes on a circle, in a box of 400 by 300.
type mesh struct {
	Nodes []meshNode
	Lines []meshLine
}

type meshNode struct {
	link
	Health               health.Health
	X, Y, LabelX, LabelY int
	Anchor               string
}

type meshLine struct {
	Class, Title   string
	X1, Y1, X2, Y2 int
}

const (
	// maxDrawn is the number of nodes up to which a drawing of their tunnels can be read.
	maxDrawn = 12
	// pageSquares limits the squares of all nodes together.
	pageSquares = 1200
)

// tunnel is the worse of what the two ends of a tunnel say.
type tunnel struct {
	from, to string
	state    host.PeerState
}

func (t tunnel) health() health.Health {
	switch {
	case t.state.Silent:
		return health.Failing
	case t.state.Relayed:
		return health.Progressing
	case t.state.Handshake.IsZero():
		return health.Paused
	}
	return health.Healthy
}

func (t tunnel) way() string {
	return map[health.Health]string{health.Failing: "silent", health.Progressing: "relayed", health.Paused: "unused", health.Healthy: "direct"}[t.health()]
}

func (v *view) upgradeSections() []section {
	declared := v.all(v1.UpgradeKind)
	if len(declared) == 0 {
		return nil
	}
	return []section{{ID: "upgrade", Title: "Upgrade", Table: v.fullTable(v1.UpgradeKind, declared)}}
}

func (v *view) nodeSections() []section {
	nodes := v.all(v1.NodeKind)
	cards := section{ID: "nodes"}
	for _, o := range nodes {
		n, name := o.(*v1.Node), o.Meta().Name
		tasks := slices.DeleteFunc(v.where(v1.TaskKind, v1.ByNode, name), hasEnded)
		c := nodeCard{link: link{name, v.urlOf(v1.NodeKind.Name, name)}, Health: *v.health(n), State: strings.ReplaceAll(v1.NodeSummary(n), ",", ", "), Cause: v.cause(n),
			Detail: fmt.Sprintf("%s · %s cores · %s · %s", n.Status.Role, n.Status.Capacity.CPU, v1.Size(n.Status.Capacity.Memory), n.Status.Version),
			Count:  ctl.Plural(len(tasks), "task")}
		c.Disk = v.disk(n, listInterval(nodes))
		c.Tasks, c.More = v.squares(tasks, min(maxSquares, pageSquares/len(nodes)))
		cards.Nodes = append(cards.Nodes, c)
	}
	if len(nodes) < 2 {
		return []section{cards}
	}
	tunnels, waiting := v.tunnels(nodes)
	list := v.tunnelsSection(tunnels, len(nodes) <= maxDrawn)
	if len(waiting) > 0 {
		list.Note = strings.TrimSpace(list.Note + " No answer yet from " + ctl.Plural(len(waiting), "node") + ": " + strings.Join(waiting[:min(len(waiting), shortList)], ", "))
	}
	if len(nodes) > maxDrawn {
		return []section{cards, list}
	}
	list.Half = true
	return []section{cards, {ID: "mesh", Title: "Mesh", Half: true, Mesh: v.mesh(nodes, tunnels)}, list}
}

// listInterval is the time between two measurements of each node on the list of nodes.
func listInterval(nodes []meta.Object) time.Duration { return 2 * site.Interval(len(nodes)) }

// disk says how full the disk with a node's data directory is, or returns "" unless that is known now.
func (v *view) disk(n *v1.Node, interval time.Duration) string {
	if v.in.Stale || n.Status.State == v1.NodeDown {
		return ""
	}
	used, size := v.site.Disk(n.Metadata.Name, interval)
	if size == 0 {
		return ""
	}
	return fmt.Sprintf("%s of %s (%d%%)", v1.Size(used), v1.Size(size), int64(100*used/size))
}

// tunnels returns one tunnel for each pair of nodes, the worst first, and the nodes that are up but have not answered.
func (v *view) tunnels(nodes []meta.Object) (out []tunnel, waiting []string) {
	byEnds := map[string]tunnel{}
	for _, o := range nodes {
		name := o.Meta().Name
		if o.(*v1.Node).Status.State == v1.NodeDown {
			continue
		}
		peers, known := v.site.Peers(name, listInterval(nodes))
		if !known {
			waiting = append(waiting, name)
		}
		for _, p := range peers {
			t := tunnel{min(name, p.Name), max(name, p.Name), p}
			if n, ok := v.get(v1.NodeKind, p.Name).(*v1.Node); ok && n.Status.State == v1.NodeDown {
				t.state.Silent = true
			}
			if other, seen := byEnds[t.from+" "+t.to]; !seen || t.health() > other.health() {
				byEnds[t.from+" "+t.to] = t
			}
		}
	}
	out = ctl.Collect(meta.SortedKeys(byEnds), func(ends string) tunnel { return byEnds[ends] })
	slices.SortStableFunc(out, func(a, b tunnel) int { return int(b.health() - a.health()) })
	return out, waiting
}

// tunnelsSection lists all tunnels, or only those that are relayed or silent.
func (v *view) tunnelsSection(tunnels []tunnel, all bool) section {
	t := &table{Head: []string{"Between", "And", "Way", "RTT", "Handshake"}}
	ways := map[string]int{}
	for _, x := range tunnels {
		if ways[x.way()]++; len(t.Rows) < pageSize && (all || x.health() > health.Paused) {
			t.Rows = append(t.Rows, row{Key: x.from + " " + x.to, Health: new(x.health()), Cells: []cell{{Text: x.from, URL: v.urlOf(v1.NodeKind.Name, x.from)},
				{Text: x.to, URL: v.urlOf(v1.NodeKind.Name, x.to)}, {Text: x.way()},
				{Text: ctl.When(x.state.RTT > 0 && !x.state.Silent, x.state.RTT.Round(10*time.Microsecond).String())}, {Text: v.ago(x.state.Handshake)}}})
		}
	}
	s := section{ID: "tunnels", Title: "Tunnels", Table: t.hideMinor(), Empty: "No tunnel is known to be relayed or silent."}
	if len(t.Rows) < len(tunnels) {
		s.Note = ctl.CommaList(meta.SortedKeys(ways), func(way string) string { return fmt.Sprint(ways[way], " ", way) }) + "."
	}
	return s
}

func (v *view) mesh(nodes []meta.Object, tunnels []tunnel) *mesh {
	m, at := &mesh{}, map[string]meshNode{}
	for i, o := range nodes {
		sin, cos := math.Sincos(2*math.Pi*float64(i)/float64(len(nodes)) - math.Pi/2)
		n := meshNode{link: link{o.Meta().Name, v.urlOf(v1.NodeKind.Name, o.Meta().Name)}, Health: *v.health(o), Anchor: "middle",
			X: int(200 + 110*cos), Y: int(150 + 110*sin), LabelX: int(200 + 126*cos), LabelY: int(154 + 130*sin)}
		if cos > 0.3 {
			n.Anchor = "start"
		} else if cos < -0.3 {
			n.Anchor = "end"
		}
		m.Nodes, at[n.Text] = append(m.Nodes, n), n
	}
	for _, t := range slices.Backward(tunnels) { // the worst on top
		if a, b := at[t.from], at[t.to]; a.Text != "" && b.Text != "" {
			m.Lines = append(m.Lines, meshLine{t.way(), fmt.Sprintf("%s and %s: %s", t.from, t.to, t.way()), a.X, a.Y, b.X, b.Y})
		}
	}
	return m
}

// peersSection lists the tunnels of one node as warrenctl describe does, if it has any.
func (v *view) peersSection(n *v1.Node) []section {
	if n.Status.State == v1.NodeDown {
		return nil
	}
	peers, _ := v.site.Peers(n.Metadata.Name, site.Interval(1))
	if len(peers) == 0 {
		return nil
	}
	t := &table{Head: append([]string{"Peer"}, ctl.Collect(get.PeerColumns, heading)...)}
	for _, p := range peers {
		cells := ctl.Collect(get.PeerCells(p, v.in.Now), func(text string) cell { return cell{Text: text} })
		t.Rows = append(t.Rows, row{Key: p.Name, Health: new(tunnel{state: p}.health()),
			Cells: append([]cell{{Text: p.Name, URL: v.urlOf(v1.NodeKind.Name, p.Name)}}, cells...)})
	}
	return []section{{ID: "tunnels", Title: "Tunnels", Table: t.hideMinor()}}
}
