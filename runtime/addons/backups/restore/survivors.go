package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// CheckSurvivors fails if a machine answers at the address of a node that the plan replaces. A node runs its tasks
// without managers, so it would be a second writer, with newer data. Silence proves nothing: see CheckLosses.
// The same goes for all managers, whose state is newer.
func (p *Plan) CheckSurvivors(ctx context.Context, answers func(ctx context.Context, address string) bool) error {
	replaced := p.replaced()
	var probes sync.WaitGroup
	var alive sync.Map
	names := append([]string{p.machine.Node}, replaced...)
	managers := p.otherManagers()
	for _, name := range managers {
		if !slices.Contains(names, name) && !slices.Contains(p.options.KeepNodes, name) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		n := p.node(name)
		if n == nil || slices.Contains(p.options.LostNodes, name) {
			continue
		}
		for _, address := range append([]string{n.Status.Address}, n.Status.Endpoints...) {
			probes.Go(func() {
				if address != "" && answers(ctx, address) {
					alive.Store(name, address)
				}
			})
		}
	}
	probes.Wait()
	var problems []error
	for _, name := range names {
		address, ok := alive.Load(name)
		if !ok {
			continue
		}
		keep := when(name != p.machine.Node, "--keep-node "+name+" to leave it its volumes, ")
		if slices.Contains(managers, name) {
			keep = "warrenctl get nodes on that manager, since a cluster that works needs no recovery; or " + keep
		}
		problems = append(problems, fmt.Errorf("a machine answers at %s, so node %s may still run with newer data\n"+
			"try: %s--lost-node %[2]s if that is another machine, or switch it off", address, name, keep))
	}
	if len(replaced) > 0 && !p.isRehearsal {
		p.warn("the volumes of %s come to this machine; a node that has survived keeps its data, but runs its tasks "+
			"until it reaches this manager", strings.Join(replaced, ", "))
	}
	return errors.Join(append(problems, ctx.Err())...)
}

// LeaveNodesAlone makes the plan of a rehearsal. It takes all volumes from the backups, and nothing from any node.
func (p *Plan) LeaveNodesAlone(objects []meta.Object) {
	p.isRehearsal, p.options.KeepNodes, p.options.LostNodes = true, nil, nil
	for _, n := range objectsOf[*v1.Node](objects) {
		p.options.LostNodes = append(p.options.LostNodes, n.Metadata.Name)
	}
}

func (p *Plan) otherManagers() (names []string) {
	for _, n := range objectsOf[*v1.Node](p.objects) {
		if n.Status.Role == v1.RoleManager && n.Metadata.Name != p.machine.Node {
			names = append(names, n.Metadata.Name)
		}
	}
	return names
}
