//go:build e2e

package harness

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
)

// reader is a Node, or a type that embeds one.
type reader interface{ node() *Node }

func (n *Node) node() *Node { return n }

// Items returns the objects of a kind as a node lists them, or nil if it cannot.
func Items[T any](from reader, kind string) []T {
	n := from.node()
	answer := n.Get("/v1/" + kind)
	if answer.Code != http.StatusOK {
		return nil
	}
	var list struct{ Items []T }
	if err := json.Unmarshal([]byte(answer.Body), &list); err != nil {
		n.T.Errorf("read the %s of %s: %v", kind, n.Name, err)
	}
	return list.Items
}

// Find returns the object that has a name, or nil if the node lists none.
func Find[T any, P interface {
	*T
	meta.Object
}](from reader, kind, name string) P {
	for _, o := range Items[T](from, kind) {
		if P(&o).Meta().Name == name {
			return &o
		}
	}
	return nil
}

// Item is Find with an empty object in place of nil.
func Item[T any, P interface {
	*T
	meta.Object
}](from reader, kind, name string) (o T) {
	if found := Find[T, P](from, kind, name); found != nil {
		o = *found
	}
	return o
}

// First returns the first object of a kind, or an empty one if the node lists none.
func First[T any](from reader, kind string) (o T) {
	if all := Items[T](from, kind); len(all) > 0 {
		o = all[0]
	}
	return o
}

// Service returns a service, or an empty one.
func (n *Node) Service(name string) v1.Service { return Item[v1.Service](n, "services", name) }

// NodeStatus returns the status of a node, or an empty one.
func (n *Node) NodeStatus(name string) v1.NodeStatus { return Item[v1.Node](n, "nodes", name).Status }

// VolumeStatus returns the status of a volume, or an empty one.
func (n *Node) VolumeStatus(name string) v1.VolumeStatus {
	return Item[v1.Volume](n, "volumes", name).Status
}

// Events returns the events about an object, such as node/n1, that have a reason.
func (n *Node) Events(about, reason string) []v1.Event {
	return slices.DeleteFunc(Items[v1.Event](n, "events"), func(e v1.Event) bool {
		return !strings.EqualFold(e.Spec.About.String(), about) || e.Spec.Reason != reason
	})
}

// AwaitNodes waits until the node reports these nodes in a state.
func (n *Node) AwaitNodes(state v1.NodeState, names ...string) {
	n.T.Helper()
	n.Await(strings.Join(names, ", ")+": "+string(state), func() bool {
		isOther := func(x v1.Node) bool { return !slices.Contains(names, x.Metadata.Name) || x.Status.State != state }
		return len(slices.DeleteFunc(Items[v1.Node](n, "nodes"), isOther)) == len(names)
	})
}

// Check returns a line of /readyz.
func (n *Node) Check(name string) (ok bool, message string) {
	for line := range strings.Lines(n.Get("/readyz").Body) {
		var check struct {
			Name, Message string
			OK            bool
		}
		if json.Unmarshal([]byte(line), &check) == nil && check.Name == name {
			return check.OK, check.Message
		}
	}
	return false, "no check " + name
}

// Store returns a client of the node's socket, which the caller closes.
func (n *Node) Store() *client.Store {
	n.T.Helper()
	s, err := client.Dial("unix://"+n.Socket(), client.Options{})
	Must(n.T, err)
	return s
}

// Revision returns the number of commits so far.
func (n *Node) Revision() int64 {
	n.T.Helper()
	s := n.Store()
	defer s.Close()
	_, revision, err := s.List(n.T.Context())
	Must(n.T, err)
	return revision
}

// Managers returns what the node knows of the managers, or nil if it cannot say.
func (n *Node) Managers() []rpc.MemberStatus {
	n.T.Helper()
	s := n.Store()
	defer s.Close()
	ctx, cancel := context.WithTimeout(context.Background(), n.limit()/3)
	defer cancel()
	all, err := s.Membership.Managers(ctx, false)
	if err != nil {
		return nil
	}
	return all
}

// AwaitQuorum waits until the node reaches exactly these voters, and returns the leader.
func (n *Node) AwaitQuorum(voters ...*Node) (leader *Node) {
	n.T.Helper()
	want := slices.Sorted(slices.Values(names(voters)))
	n.Await("the managers are "+strings.Join(want, ", "), func() bool {
		leader = nil
		var got []string
		for _, m := range n.Managers() {
			if m.Voter && m.Reachable {
				got = append(got, m.Name)
			}
			if m.Leader {
				leader = n.Cluster.find(m.Name)
			}
		}
		slices.Sort(got)
		return leader != nil && slices.Equal(got, want)
	})
	return leader
}
