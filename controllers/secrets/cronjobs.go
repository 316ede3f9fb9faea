package secrets

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/runtime/control"
)

// bindingChanged triggers a run if a node needs other Secrets, Configs or logins for a CronJob.
func bindingChanged(old, new *v1.CronJob) (nodes []string) {
	var was, is v1.CronBinding
	if old != nil {
		was = old.Status.Binding
	}
	if new != nil {
		is = new.Status.Binding
	}
	sameImages := old != nil && new != nil && slices.Equal(imagesOf(v1.TemplateOf(old)), imagesOf(v1.TemplateOf(new)))
	sameBinding := was.Node == is.Node && slices.Equal(was.Sources, is.Sources)
	if sameBinding && sameImages && bounds.SameRecord(old, new) {
		return nil
	}
	return slices.DeleteFunc([]string{was.Node, is.Node}, func(node string) bool { return node == "" })
}

// boundNodes returns the nodes to which a CronJob is bound that uses a Secret or Config.
func boundNodes(s *control.Snapshot, key meta.Key) (nodes []string) {
	s.Where(v1.CronJobKind.Name, v1.BySource, key.String(), func(o meta.Object) {
		if node := o.(*v1.CronJob).Status.Binding.Node; node != "" {
			nodes = append(nodes, node)
		}
	})
	return nodes
}

// deliverForRuns delivers what the CronJobs of a node need, ahead of their runs: the node may be cut off by then.
func (p *delivery) deliverForRuns() error {
	for _, c := range control.Where[v1.CronJob](p.tx, v1.ByNode, p.node.Metadata.Name) {
		for i, s := range c.Status.Binding.Sources {
			deliver := p.deliverPinned
			if s.Version == 0 {
				deliver = func(all []v1.Source) error { return p.deliverAll(all, false) }
			}
			if err := deliver(c.Status.Binding.Sources[i : i+1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// unpinnedOfRuns returns the sources that the binding of a CronJob has yet to pin. Until its controller has done that,
// the node gets no other version of them for anybody.
func (p *delivery) unpinnedOfRuns() map[meta.Key]bool {
	keys := map[meta.Key]bool{}
	for _, c := range control.Where[v1.CronJob](p.tx, v1.ByNode, p.node.Metadata.Name) {
		for _, s := range bounds.Withheld(p.tx, c) {
			keys[s.Key()] = keys[s.Key()] || s.Version == 0
		}
	}
	return keys
}
