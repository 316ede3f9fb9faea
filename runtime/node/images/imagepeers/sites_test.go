package imagepeers

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// TestRoutesBetweenSites has the manager m, and workers at three sites: the mesh shows the router of a1 and a2, their connections that of b1 and
// b2, and c1 and c2 have a label. In the routes ! is preferred, ? a last resort, and ~ through a manager.
func TestRoutesBetweenSites(t *testing.T) {
	p := newPeers(t)
	for name, x := range map[string]struct {
		have, tasks, told string
		imported          bool
		want              map[string]string
	}{
		"one node fetches for each site": {have: "m", tasks: "a1 b1 c1 a2 b2 c2", want: map[string]string{
			"a1": "m ~m", "b1": "m ~m", "a2": "!a1 ?~a1 m ~m", "b2": "!b1 ?~b1 m ~m", "c2": "!c1 ?~c1 m ~m"}},
		"the registry comes before other sites": {have: "a1", want: map[string]string{"a2": "!a1 ?~a1", "b1": "?a1 ?~a1", "m": "?a1 ?~a1"}},
		"no registry has what was imported":     {have: "a1", imported: true, want: map[string]string{"b1": "a1 ?~a1", "m": "a1 ?~a1"}},
		"nobody has it":                         {tasks: "a1 m b1", want: map[string]string{"a1": "", "m": "?a1 ?~a1", "b1": "!m ~m"}},
		"import --all":                          {have: "m", told: "a2 b1 a1", want: map[string]string{"a2": "m ~m", "b1": "m ~m", "a1": "!a2 ?~a2 m ~m"}},
	} {
		d := Directory{Store: memstore.New(), Peers: p, Pulls: &Pulls{}, CallsFrom: func(node string) string {
			return map[string]string{"b1": "198.51.100.2", "b2": "198.51.100.2", "m": "192.168.1.1"}[node]
		}}
		create := func(o meta.Object) {
			if _, err := d.Store.Commit(t.Context(), store.CreateOp(o)); err != nil {
				t.Fatal(err)
			}
		}
		cluster, record := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.ImageCopy]("web")
		cluster.Spec.TaskNetwork, record.Spec.Digest, record.Spec.Imported = "10.0.0.0/16", digest, x.imported
		create(cluster)
		create(record)
		for i, node := range strings.Fields("m a1 a2 b1 b2 c1 c2") {
			n := meta.New[v1.Node](node)
			n.Status = v1.NodeStatus{State: v1.NodeReady, Subnet: fmt.Sprintf("10.0.%d.0/24", i+1), Endpoints: []string{fmt.Sprintf("192.168.1.%d:7071", i+1)}}
			switch node[0] {
			case 'm':
				n.Status.Role, n.Status.Sees = v1.RoleManager, []v1.Sighting{{Node: "a1", Endpoint: "198.51.100.1:1"}, {Node: "a2", Endpoint: "198.51.100.1:2"}}
			case 'c':
				n.Metadata.Labels = map[string]string{SiteLabel: "c"}
			}
			if node == x.have {
				n.Status.Images = []string{digest}
			}
			create(n)
		}
		for node := range strings.FieldsSeq(x.tasks) {
			task := meta.New[v1.Task]("web-" + node)
			task.Spec.Node, task.Spec.ImageDigest = node, digest
			create(task)
		}
		for node := range strings.FieldsSeq(x.told) {
			d.Pulls.Add(node, digest)
		}
		for node, want := range x.want {
			found, err := d.Locate(t.Context(), node, digest)
			if got := describe(found.Source(digest).Peers); err != nil || got != want {
				t.Errorf("%s: %s is sent to %q, want %q; %v", name, node, got, want, err)
			}
		}
	}
}

func describe(routes []host.ImagePeer) string {
	var words []string
	for _, r := range routes {
		word := map[host.PeerRank]string{host.PeerPreferred: "!", host.PeerLastResort: "?"}[r.Rank]
		if r.Address == "" {
			word += "~"
		}
		words = append(words, word+r.Node)
	}
	return strings.Join(words, " ")
}
