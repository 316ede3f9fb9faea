package kubernetes

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
)

// labelSelector selects the pods that meet all of its requirements, so an empty one selects all.
type labelSelector []requirement

// requirement is an entry of matchExpressions.
type requirement struct {
	Key      string   `json:"key"`
	Operator string   `json:"operator"`
	Values   []string `json:"values,omitempty"`
}

func (s labelSelector) matches(labels map[string]string) bool {
	return !slices.ContainsFunc(s, func(r requirement) bool { return !r.matches(labels) })
}

func (r requirement) matches(labels map[string]string) bool {
	value, exists := labels[r.Key]
	isIn := exists && slices.Contains(r.Values, value)
	switch r.Operator {
	case "In":
		return isIn
	case "NotIn":
		return !isIn
	case "Exists":
		return exists
	}
	return !exists
}

// labelSelector returns a handler that decodes a selector.
func (c *converter) labelSelector(to *labelSelector) handler {
	return c.exactly(fields{
		"matchLabels": func(n *yaml.Node, path string) {
			var labels map[string]string
			into(c, &labels)(n, path)
			for _, key := range meta.SortedKeys(labels) {
				*to = append(*to, requirement{key, "In", []string{labels[key]}})
			}
		},
		"matchExpressions": c.each(func(_ int, n *yaml.Node, path string) { *to = append(*to, c.requirement(n, path)) }),
	})
}

func (c *converter) requirement(n *yaml.Node, path string) (r requirement) {
	c.exactly(fields{"key": into(c, &r.Key), "operator": into(c, &r.Operator), "values": into(c, &r.Values)})(n, path)
	compares := r.Operator == "In" || r.Operator == "NotIn"
	switch {
	case r.Key == "":
		c.refuse(n, path+".key", "is required")
	case !slices.Contains([]string{"In", "NotIn", "Exists", "DoesNotExist"}, r.Operator):
		c.refuse(n, path+".operator", "%q is not allowed; use one of In, NotIn, Exists, DoesNotExist", r.Operator)
	case compares != (len(r.Values) > 0):
		c.refuse(n, path+".values", "are required with In and NotIn, and not allowed with other operators")
	}
	return r
}
