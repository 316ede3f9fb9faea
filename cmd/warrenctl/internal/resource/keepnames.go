package resource

import (
	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/kubernetes"
)

// KeepNames gives objects from Kubernetes manifests the names that they already have in the cluster.
func KeepNames(p *ctl.Program, c *cli.Context, objects []meta.Object) ([]meta.Object, error) {
	s, err := p.Client(c)
	if err != nil {
		return nil, err
	}
	objects, notes, err := kubernetes.KeepNames(c.Context, s, objects)
	if err != nil {
		return nil, err
	}
	for _, note := range notes {
		p.Note("%s", note)
	}
	return objects, nil
}
