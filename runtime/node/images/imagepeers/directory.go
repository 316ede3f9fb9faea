package imagepeers

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// maxNodes is how many nodes of one rank are named to one that asks, beside a manager.
const maxNodes = 3

// Directory is a manager's part: it knows from the status of all nodes which images they have.
type Directory struct {
	Store store.Store
	Peers *Peers
	Pulls *Pulls // may be nil
	// CallsFrom, if set, returns the IP address from which a node is connected, or "".
	CallsFrom func(node string) string
}

// Locate returns routes to nodes that have an image, or are fetching it, for another node. They are chosen so that the image crosses the link
// of each site once, and inward.
func (d Directory) Locate(ctx context.Context, node, image string) (*rpc.LocateImageResponse, error) {
	q, err := d.newQuery(ctx, node, image)
	if err == nil {
		err = q.plan(ctx)
	}
	if err != nil {
		return nil, err
	}
	found := &rpc.LocateImageResponse{Peers: rpc.ToImagePeers(q.routes)}
	if len(q.routes) == 0 {
		return found, nil
	}
	keys, _, err := d.Peers.keys()
	if err == nil {
		found.Permit, err = keys.SignPermit(node, image)
	}
	return found, err
}

// query is one call of Locate.
type query struct {
	Directory
	image   string
	asker   *v1.Node
	network string
	ready   map[string]*v1.Node // by name, with the asker
	sites   map[string]string   // by node
	routes  []host.ImagePeer    // the result
}

func (d Directory) newQuery(ctx context.Context, node, image string) (*query, error) {
	q := &query{Directory: d, image: image, asker: meta.New[v1.Node](node), ready: map[string]*v1.Node{}}
	var nodes []*v1.Node
	err := d.each(ctx, func(o meta.Object) {
		switch o := o.(type) {
		case *v1.Cluster:
			q.network = o.Spec.TaskNetwork
		case *v1.Node:
			if nodes = append(nodes, o); o.Metadata.Name == node {
				q.asker = o
			}
			if o.Status.State == v1.NodeReady {
				q.ready[o.Metadata.Name] = o
			}
		}
	}, v1.ClusterKind.Name, v1.NodeKind.Name)
	q.sites = sitesOf(nodes, d.CallsFrom)
	return q, err
}

func (d Directory) each(ctx context.Context, visit func(meta.Object), kinds ...string) error {
	all, _, err := store.ListRaw(ctx, d.Store, kinds...)
	for _, raw := range all {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return err
		}
		visit(o)
	}
	return err
}

// isNear reports whether a node is at the asker's site, and isRemote whether it is at another one.
func (q *query) isNear(n *v1.Node) bool {
	site := q.sites[n.Metadata.Name]
	return site != "" && site == q.sites[q.asker.Metadata.Name]
}

func (q *query) isRemote(n *v1.Node) bool { return q.sites[n.Metadata.Name] != "" && !q.isNear(n) }

// plan sets the routes.
func (q *query) plan(ctx context.Context) error {
	near, open, remote := q.holders()
	if len(remote) > 0 {
		imported, err := q.isImported(ctx)
		if err != nil {
			return err
		}
		if imported { // no registry has it
			open, remote = append(open, remote...), nil
		}
	}
	if atSite := q.sites[q.asker.Metadata.Name] != ""; len(near) == 0 && (atSite || len(open) == 0) {
		fetchers, err := q.fetchers(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(fetchers, func(f fetcher) bool { return q.isNear(f.node) })
		if i < 0 && len(open) == 0 {
			i = slices.IndexFunc(fetchers, func(f fetcher) bool { return !q.isRemote(f.node) })
		}
		switch {
		case i >= 0 && fetchers[i].started: // it is no use to wait: it has the image, and has not listed it, or it runs another one
			open = slices.Insert(open, 0, fetchers[i].node)
		case i >= 0:
			near = []*v1.Node{fetchers[i].node}
		case len(fetchers) > 0 && len(open)+len(remote) == 0: // it may be the only one that reaches the registry
			remote = []*v1.Node{fetchers[0].node}
		}
	}
	q.route(best(near), best(open), best(remote))
	q.markCompressed()
	return q.markRemote(ctx)
}

// markCompressed marks the routes that cross the link of any site. On the others, compression would only cost time.
func (q *query) markCompressed() {
	own := q.sites[q.asker.Metadata.Name]
	for i, r := range q.routes {
		leavesSite := own != "" && r.Address == "" && !isManager(q.ready[r.Node]) // it leads through a manager
		q.routes[i].Compress = q.sites[r.Node] != own || leavesSite
	}
}

// markRemote marks the routes that cross the link of the asker's site, if a registry has the image, too.
func (q *query) markRemote(ctx context.Context) error {
	if q.sites[q.asker.Metadata.Name] == "" || len(q.routes) == 0 {
		return nil
	}
	imported, err := q.isImported(ctx)
	for i, r := range q.routes {
		q.routes[i].Remote = !imported && !q.isNear(q.ready[r.Node])
	}
	return err
}

// holders returns the nodes that have the image, the most useful first: those that can serve the asker at its site, those at other sites, and
// the rest.
func (q *query) holders() (near, open, remote []*v1.Node) {
	var all []*v1.Node
	for name, n := range q.ready {
		if name != q.asker.Metadata.Name && has(n, q.image) {
			all = append(all, n)
		}
	}
	// Not all turn to the same node, and who has got nothing from it, or something damaged, finds another one the next time.
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	slices.SortStableFunc(all, func(a, b *v1.Node) int { return q.usefulness(b) - q.usefulness(a) })
	for _, n := range all {
		switch {
		case q.isRemote(n):
			remote = append(remote, n)
		case q.isNear(n) && q.usefulness(n) > 0:
			near = append(near, n)
		default:
			open = append(open, n)
		}
	}
	return near, open, remote
}

// usefulness ranks nodes that have an image. Managers keep copies for all machines, and want them; workers may have the image for themselves
// only. Across the link of a site a manager comes first: it is reached even without the mesh, and a worker is not to upload what it can send.
func (q *query) usefulness(n *v1.Node) int {
	switch {
	case isManager(n) && (isManager(q.asker) || q.sites[n.Metadata.Name] != q.sites[q.asker.Metadata.Name]):
		return 3
	case n.Status.Arch == q.asker.Status.Arch:
		return 2
	case isManager(n):
		return 1
	}
	return 0
}

func isManager(n *v1.Node) bool { return n.Status.Role == v1.RoleManager }

// best returns the first few of some nodes, with a manager if there is one: a worker without a mesh still reaches that.
func best(nodes []*v1.Node) []*v1.Node {
	first := slices.Clone(nodes[:min(len(nodes), maxNodes)])
	if i := slices.IndexFunc(nodes, isManager); i >= maxNodes {
		return append(first, nodes[i])
	}
	return first
}

// route adds two routes to each node: in the mesh, and through a manager's port. The second one to a worker crosses the links of both nodes,
// even if they are at one site, so the registry comes before it.
func (q *query) route(near, open, remote []*v1.Node) {
	add := func(rank host.PeerRank, nodes []*v1.Node, relayedRank host.PeerRank) {
		for _, n := range nodes {
			at := v1.MeshAddress(q.network, n.Status.Subnet)
			if !at.IsValid() {
				continue
			}
			relayed := host.ImagePeer{Node: n.Metadata.Name, Rank: host.PeerLastResort}
			if isManager(n) {
				relayed.Rank = relayedRank
			}
			q.routes = append(q.routes, host.ImagePeer{Node: n.Metadata.Name, Address: addressIn(at), Rank: rank}, relayed)
		}
	}
	add(host.PeerPreferred, near, host.PeerOrdinary)
	add(host.PeerOrdinary, open, host.PeerOrdinary)
	add(host.PeerLastResort, remote, host.PeerLastResort)
}

// isImported reports whether the image was pushed to the cluster or imported.
func (q *query) isImported(ctx context.Context) (is bool, err error) {
	err = q.each(ctx, func(o meta.Object) {
		record := o.(*v1.ImageCopy).Spec
		is = is || record.Imported && (record.Digest == q.image || record.Name == q.image)
	}, v1.ImageCopyKind.Name)
	return is, err
}

// fetcher is a node that needs an image which it does not list.
type fetcher struct {
	node    *v1.Node
	started bool // its task has
}

// fetchers returns the nodes that began to fetch the image for the asker's architecture before it did, the earliest first, so that no two wait
// for each other. They follow from the tasks that name the image: nothing has to be agreed on or remembered, since all managers know those. A
// node that has failed to fetch it does not count.
func (q *query) fetchers(ctx context.Context) (all []fetcher, err error) {
	var tasks []*v1.Task
	err = q.each(ctx, func(o meta.Object) {
		t := o.(*v1.Task)
		if t.Status.Reason != host.ReasonImagePull && !t.Status.Phase.Terminal() && (t.Status.ImageDigest == q.image || v1.NamesImage(t, q.image)) {
			tasks = append(tasks, t)
		}
	}, v1.TaskKind.Name)
	slices.SortStableFunc(tasks, func(a, b *v1.Task) int { return cmp.Compare(a.Metadata.UID, b.Metadata.UID) })
	add := func(node string, started bool) {
		if n := q.ready[node]; n != nil && n.Status.Arch == q.asker.Status.Arch && n.Status.DiskFull == "" {
			all = append(all, fetcher{n, started})
		}
	}
	for _, t := range tasks {
		if t.Spec.Node == q.asker.Metadata.Name {
			return all, err
		}
		add(t.Spec.Node, !t.Status.StartedAt.IsZero())
	}
	for _, node := range slices.Concat(q.Pulls.before(q.asker.Metadata.Name, q.image), q.upgradersBefore(), q.downloadersBefore()) {
		add(node, false)
	}
	return all, err
}

func has(n *v1.Node, image string) bool {
	if !strings.HasPrefix(image, "sha256:") {
		image = v1.ImageName(image)
	}
	_, there := slices.BinarySearch(n.Status.Images, image)
	return there
}
