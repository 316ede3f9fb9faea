package rollouts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Gateways are the nodes through which registries are asked. Only some of them may have a way there, or the login.
type Gateways struct {
	// Nodes are in the order in which they are tried.
	Nodes []string
	tasks []*v1.Task
}

// NewGateways returns the nodes that are up, beginning with here unless that is "". objects include the tasks.
func NewGateways(here string, nodes []host.NodeImages, objects []meta.Object) Gateways {
	r := Gateways{tasks: only[*v1.Task](objects)}
	if here != "" {
		r.Nodes = []string{here}
	}
	for _, n := range nodes {
		if n.Node == here && n.Role == v1.RoleWorker { // it does not reach the others
			r.Nodes = r.Nodes[:1]
			break
		}
		if n.Err == nil && n.Node != here {
			r.Nodes = append(r.Nodes, n.Node)
		}
	}
	return r
}

// maxPullNodes limits how long a pull takes to fail in a large cluster without a registry.
const maxPullNodes = 8

// For returns the nodes to try. Those that run the image come first: they need it next, and have the login of its service.
func (r Gateways) For(image string) []string {
	var first, rest []string
	for _, node := range r.Nodes {
		if slices.ContainsFunc(r.tasks, func(t *v1.Task) bool { return t.Spec.Node == node && v1.NamesImage(t, image) }) {
			first = append(first, node)
		} else {
			rest = append(rest, node)
		}
	}
	return slices.Concat(first[:min(len(first), maxPullNodes)], rest[:min(len(rest), maxPullNodes)])
}

// Pull calls pullOn with one node after the other, and returns the first digest.
func (r Gateways) Pull(ctx context.Context, image string, pullOn func(node string) (string, error)) (string, error) {
	var causes []string
	for _, node := range r.For(image) {
		digest, err := pullOn(node)
		if err == nil || ctx.Err() != nil {
			return digest, err
		}
		cause, _, _ := strings.Cut(err.Error(), "\n")
		causes = append(causes, fmt.Sprintf("node %s: %s", node, cause))
	}
	return "", fmt.Errorf("cannot pull %s: %s", image, cmp.Or(strings.Join(causes, "; "), "no node is up"))
}
