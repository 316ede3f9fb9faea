package v1

import "warren.io/warren/apis/meta"

// NodeSelector selects nodes by their labels and attributes.
type NodeSelector struct {
	// Constraints are expressions that a node must all match, such as node.labels.edge == true. The syntax is that of a service's constraints; see
	// warrenctl help placement.
	Constraints []string `json:"constraints,omitempty" project:"confined"`
}

// Parse parses the constraints.
func (s *NodeSelector) Parse() Constraints {
	return (&Placement{Constraints: s.Constraints}).ParseConstraints()
}

func (s *NodeSelector) check(p *meta.Problems, at string) {
	checkConstraints(p, at+".constraints", s.Constraints)
}
