package ingress

import (
	"cmp"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// selection is the nodes that an Ingress selects.
type selection struct {
	live []*v1.Node
	// chosen are the names of all, if there are constraints. A node that begins to match has reported turns before, so a new one is needed.
	chosen []string
	fault  problem
}

func selectNodes(tx *control.Tx, ing *v1.Ingress) (s selection) {
	constraints, matches := ing.Spec.Nodes.Parse(), 0
	for _, n := range control.List[v1.Node](tx) {
		if constraints.FirstUnmet(n) != "" {
			continue
		}
		if matches++; len(constraints) > 0 {
			s.chosen = append(s.chosen, n.Metadata.Name)
		}
		if n.Status.State == v1.NodeReady {
			s.live = append(s.live, n)
		}
	}
	switch {
	case matches == 0:
		s.fault = problemf(v1.IngressNoNodes, "no node matches %s", cmp.Or(strings.Join(ing.Spec.Nodes.Constraints, " and "), "it"))
	case len(s.live) == 0:
		s.fault = problemf(v1.IngressNodesDown, "none of the selected nodes is Ready")
	}
	return s
}

// maxAddresses keeps the nodes of a large cluster from rewriting each Ingress as they come and go.
const maxAddresses = 8

func (s selection) addresses() (all []string) {
	for _, n := range s.live {
		if a := addressOf(n); a != "" && len(all) < maxAddresses && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

// addressOf returns the address by which other nodes know a node, or "".
func addressOf(n *v1.Node) string {
	for _, endpoint := range append([]string{n.Status.Address}, n.Status.Endpoints...) {
		if colon := strings.LastIndexByte(endpoint, ':'); colon > 0 {
			return strings.Trim(endpoint[:colon], "[]")
		}
	}
	return ""
}

// progress compares the reports of the nodes with a status. served is as in v1.IngressStatus.
func (s selection) progress(ing *v1.Ingress, st *v1.IngressStatus) (fault, pending problem, served bool) {
	fault = s.fault
	serving, behind := 0, 0
	for _, n := range s.live {
		name, report := n.Metadata.Name, cmp.Or(n.Status.Ingress, &v1.NodeIngress{})
		switch {
		case report.Error != "":
			fault = cmp.Or(fault, problemf(v1.IngressNodeError, "node %s: %s", name, report.Error))
		case report.Turn < st.Turn:
			behind++
			pending = cmp.Or(pending, problemf(v1.IngressPending, "node %s does not serve its latest change yet", name))
		default:
			serving++
			switch {
			case ing.Spec.UIHost() == "", report.UI == "":
			case report.UI == v1.UIStarting:
				pending = cmp.Or(pending, problemf(v1.IngressPending, "node %s is starting the page", name))
			default:
				fault = cmp.Or(fault, problemf(v1.IngressNodeError, "node %s cannot serve the page: %s", name, report.UI))
			}
			fault = cmp.Or(fault, badPasswords(ing, report))
			for _, c := range st.Certificates {
				if why := report.BadCertificates[c.Source.Name]; why != "" {
					fault = cmp.Or(fault, problemf(v1.IngressNodeError, "node %s cannot use %s: %s", name, describe(c.Source.Key()), why))
				}
			}
		}
	}
	return fault, pending, serving > 0 && behind == 0
}
