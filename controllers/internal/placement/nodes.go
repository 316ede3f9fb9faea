package placement

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file keeps the list of nodes between reconciles, so that one of a small service costs the same in a
// cluster of any size.

// Nodes has the nodes of a snapshot, sorted by name. It is shared, and must not be changed.
type Nodes struct {
	All, Managers, Witnesses []*v1.Node
	ByName                   map[string]*v1.Node
	Live                     []string // the names of those that are not Down
}

// NodeCache has the last Nodes of one engine. The zero value is ready to use; a nil NodeCache keeps nothing.
type NodeCache struct {
	set    *Nodes
	cursor control.Cursor
}

// Get returns the nodes that a transaction sees.
func (c *NodeCache) Get(tx *control.Tx) *Nodes {
	if c == nil {
		return listNodes(tx)
	}
	if changed, known := control.ChangedSince[v1.Node](tx, c.cursor); !known || len(changed) > 0 {
		c.set = listNodes(tx)
	}
	c.cursor = tx.Cursor()
	return c.set
}

func listNodes(tx *control.Tx) *Nodes {
	s := &Nodes{All: control.List[v1.Node](tx)}
	s.ByName = make(map[string]*v1.Node, len(s.All))
	for _, n := range s.All {
		s.ByName[n.Metadata.Name] = n
		if n.Status.Role == v1.RoleManager {
			s.Managers = append(s.Managers, n)
		}
		if v1.IsWitness(n) {
			s.Witnesses = append(s.Witnesses, n)
		}
		if n.Status.State != v1.NodeDown {
			s.Live = append(s.Live, n.Metadata.Name)
		}
	}
	return s
}
