// Package secrets delivers Secrets, Configs and Certificates to the nodes whose tasks or ingress use them, encrypted for each node, and
// keeps earlier versions for rollbacks.
package secrets

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// Controller works on one Node at a time. It creates the deliveries that its tasks need, and deletes the others.
type Controller struct {
	// Seal encrypts for the key of a node; about is the associated data.
	Seal func(key string, plain, about []byte) (string, error)
	// Intact reports whether a text was produced by Seal and is undamaged. If it is nil, all texts count as intact.
	Intact func(sealed string, about []byte) bool
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "secrets", Kind: "Node", Runs: control.OnLeader,
		Reads: bounds.Reads([]control.Input{
			{Kind: "Node", Same: control.Same(sameNode), Items: trigger.Itself},
			{Kind: "Node", Same: control.Same(sameLogins), Items: trigger.Itself},
			control.On(taskChanged),
			control.On(volumeChanged),
			control.On(bindingChanged),
			control.On(deliveryRemoved),
			control.On(trialEnded),
			{Kind: "Secret", Dependents: nodesOf},
			{Kind: "Secret", Dependents: downloadingNodes},
			{Kind: "Config", Dependents: nodesOf},
			{Kind: "Certificate", Dependents: ingressNodes},
			control.On(ingressChanged),
			control.On(rulesChanged),
			{Kind: "ContentRevision", Items: control.NoItems},
			{Kind: "Project", Items: trigger.All},
			{Kind: "Service", Same: bounds.SameRecord, Dependents: pinnedNodes},
			{Kind: "Job", Same: bounds.SameRecord, Dependents: pinnedNodes},
		}),
		Writes: []string{"Delivery", "Task.spec.{sources,earlier.sources}", "Task.metadata.annotations[" + v1.AnnotationExactSources + "]"},
	}
}

// trialEnded triggers a run when a trial ends: the Secrets and Configs of earlier templates are not needed any more.
func trialEnded(old, new *v1.Trial) []string {
	if old != nil && (new == nil || v1.TrialPending(old) != v1.TrialPending(new)) {
		return control.All
	}
	return nil
}

// sourcesOf returns the Secrets and Configs of a task, including those of its earlier template during a trial.
func sourcesOf(tx *control.Tx, t *v1.Task) []v1.Source {
	if e := t.Spec.Earlier; e != nil {
		if x, ok := control.Get[v1.Trial](tx, e.Trial); ok && x.Status.Phase != v1.TrialConfirmed && x.Spec.Decision != v1.TrialKeep {
			return t.Spec.AllSources()
		}
	}
	return t.Spec.Sources
}

// sameNode is false if a node has another key, may serve other Ingresses, or is no longer Down.
func sameNode(a, b *v1.Node) bool {
	if a.Status.State == v1.NodeDown && b.Status.State != v1.NodeDown {
		return false
	}
	return a.Status.SealKey == b.Status.SealKey && v1.SamePlacementAttributes(a, b)
}

// taskChanged triggers a run when a task gets a node, and when it has ended. Even a task without sources may need the
// login for its registry.
func taskChanged(old, new *v1.Task) []string {
	t := cmp.Or(new, old)
	if t.Spec.Node == "" {
		return nil
	}
	isUpdate := old != nil && new != nil
	if isUpdate && uses(old) == uses(new) {
		return nil
	}
	return []string{t.Spec.Node}
}

func uses(t *v1.Task) bool { return t.Spec.Node != "" && !t.Status.Phase.Terminal() }

func deliveryRemoved(old, new *v1.Delivery) []string {
	if new != nil {
		return nil
	}
	return []string{old.Spec.Node}
}

// volumeChanged triggers a run if the passphrase for the backups of a volume is needed on another node.
func volumeChanged(old, new *v1.Volume) (nodes []string) {
	was, is := "", ""
	if old != nil {
		was = old.Status.Node + passphrase(old).Name
	}
	if new != nil {
		is = new.Status.Node + passphrase(new).Name
	}
	if was == is {
		return nil
	}
	for _, v := range []*v1.Volume{old, new} { // also for the old node
		if v != nil && v.Status.Node != "" {
			nodes = append(nodes, v.Status.Node)
		}
	}
	return nodes
}

// passphrase returns the Secret for backups of a volume, if any.
func passphrase(v *v1.Volume) v1.Source {
	if s, wanted := v.Spec.Backup.Source(); wanted && v.Status.Node != "" {
		return s
	}
	return v1.Source{}
}

// nodesOf returns the nodes with a task, a volume, an ingress or a setting that uses a Secret or Config.
func nodesOf(s *control.Snapshot, key meta.Key) (nodes []string) {
	if isInSettings(s, key) {
		return control.All
	}
	nodes = boundNodes(s, key)
	s.Where("Task", v1.BySource, key.String(), func(o meta.Object) {
		if t := o.(*v1.Task); uses(t) {
			nodes = append(nodes, t.Spec.Node)
		}
	})
	s.Each(v1.VolumeKind.Name, func(o meta.Object) bool {
		if v := o.(*v1.Volume); passphrase(v).Key() == key {
			nodes = append(nodes, v.Status.Node)
		}
		return true
	})
	return append(nodes, ingressNodes(s, key)...)
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	all := control.Where[v1.Delivery](tx, v1.ByNode, name)
	used := map[string]bool{}
	if n, ok := control.Get[v1.Node](tx, name); ok {
		p := &delivery{Controller: c, tx: tx, node: n, used: used, readable: map[meta.Key][]*v1.Delivery{}}
		for _, d := range all {
			switch {
			case c.Intact != nil && !c.Intact(d.Spec.Sealed, d.Spec.Source.AssociatedData(name)): // it is deleted, and delivered again in the next run
				p.damaged = append(p.damaged, d.Spec.Source)
				tx.Warn(n, "DeliveryDamaged", "the delivered copy of %s was damaged in the cluster's store; delivering it again", d.Spec.Source.Key())
			case n.Status.SealKey == "" || d.Metadata.Name == deliveryName(n, d.Spec.Source):
				p.readable[d.Spec.Source.Key()] = append(p.readable[d.Spec.Source.Key()], d)
			}
		}
		free, pinned, ok := p.withhold()
		if !ok {
			tx.Requeue() // nothing is delivered until all are pinned
			return tx.Result(), nil
		}
		p.awaited = p.unpinnedOfRuns()
		if err := p.deliverForTasks(free, pinned); err != nil {
			return control.Result{}, err
		}
		for _, v := range control.Where[v1.Volume](tx, v1.ByNode, name) {
			if s := passphrase(v); s.Name != "" && v.Status.Node == name {
				if err := p.deliverAll([]v1.Source{s}, false); err != nil {
					return control.Result{}, err
				}
			}
		}
		if err := p.deliverAll(append(ingressSources(tx, n), settingSources(tx, n)...), false); err != nil {
			return control.Result{}, err
		}
		if err := p.deliverAll(orderLogins(n), false); err != nil {
			return control.Result{}, err
		}
		if err := p.deliverForRuns(); err != nil {
			return control.Result{}, err
		}
		if n.Status.State == v1.NodeDown {
			p.keepLatest()
		}
	}
	for _, d := range all {
		if tx.Room() == 0 {
			tx.Requeue() // the rest with the next commit
			return tx.Result(), nil
		}
		if !used[d.Metadata.Name] {
			tx.Delete(d)
		}
	}
	return tx.Result(), nil
}

// delivery collects the deliveries for a node.
type delivery struct {
	Controller
	tx       *control.Tx
	node     *v1.Node
	readable map[meta.Key][]*v1.Delivery // deliveries that the node can decrypt, by source
	damaged  []v1.Source                 // sources of damaged deliveries
	used     map[string]bool             // by name
	awaited  map[meta.Key]bool           // see unpinnedOfRuns
}

func (p *delivery) deliverForTasks(free, pinned []*v1.Task) error {
	for _, t := range free {
		if err := p.deliverAll(sourcesOf(p.tx, t), isExact(t)); err != nil {
			return err
		}
	}
	for _, t := range pinned {
		if err := p.deliverPinned(sourcesOf(p.tx, t)); err != nil {
			return err
		}
	}
	return nil
}

// deliverAll delivers the sources of a task, of an ingress, or of the backups of a volume. If they are exact, kept versions go before present ones.
func (p *delivery) deliverAll(sources []v1.Source, exact bool) error {
	for _, s := range sources {
		d := v1.DeliveryFor(s, p.readable[s.Key()])
		o, ok := presentOf(p.tx, s.Key())
		if r, kept := control.Get[v1.ContentRevision](p.tx, v1.ContentRevisionName(s)); exact && kept {
			if o, ok = r.Spec.Object(), true; d != nil && d.Spec.Source.Version != s.Version {
				d = nil
			}
		}
		if secret, is := o.(*v1.Secret); ok && is && secret.Spec.Content.DecryptError != "" {
			p.reportUnreadable(secret, d != nil)
			ok = false
		}
		if ok && (d == nil || s.Version == 0 && d.Spec.Source.Version < v1.ContentVersion(o)) {
			made, err := p.deliver(o)
			if err != nil {
				return err
			}
			if made != nil {
				d = made
			}
		}
		if d != nil {
			p.used[d.Metadata.Name] = true
		}
	}
	return nil
}

// keepLatest keeps a delivery of each secret. A node that is Down erases nothing, and they tell what is on its disk.
func (p *delivery) keepLatest() {
	for key, all := range p.readable {
		if key.Kind != v1.ConfigKind.Name {
			p.used[v1.DeliveryFor(v1.Source{Kind: key.Kind, Name: key.Name}, all).Metadata.Name] = true
		}
	}
}

// reportUnreadable reports a secret that cannot be decrypted. A locked secret only matters if the node does not have it yet.
func (p *delivery) reportUnreadable(s *v1.Secret, has bool) {
	switch c := s.Spec.Content; {
	case !c.Locked:
		p.tx.Warn(s, "Unreadable", "its content cannot be read: %s; node %s keeps its copy and gets no updates; write its values again", c.DecryptError, p.node.Metadata.Name)
	case !has:
		p.tx.Warn(s, "Locked", "cannot be delivered to node %s yet: %s", p.node.Metadata.Name, c.DecryptError)
	}
}

func presentOf(tx *control.Tx, key meta.Key) (meta.Object, bool) {
	if key.Kind == v1.ConfigKind.Name {
		o, ok := control.Get[v1.Config](tx, key.Name)
		return o, ok
	}
	if key.Kind == v1.CertificateKind.Name {
		o, ok := control.Get[v1.Certificate](tx, key.Name)
		return o, ok
	}
	o, ok := control.Get[v1.Secret](tx, key.Name)
	return o, ok
}

// deliver creates a delivery of a version, or returns nil if that is not possible now.
func (p *delivery) deliver(o meta.Object) (*v1.Delivery, error) {
	if p.tx.Room() == 0 {
		p.tx.Requeue() // the rest with the next commit
		return nil, nil
	}
	s := v1.Source{Kind: o.Key().Kind, Name: o.Key().Name, Version: v1.ContentVersion(o)}
	if p.node.Status.SealKey == "" || slices.Contains(p.damaged, s) || p.awaited[o.Key()] {
		return nil, nil
	}
	values, err := v1.ValuesOf(o)
	if err != nil {
		p.tx.Warn(o, "Unreadable", "cannot be delivered to node %s: %v; write its values again", p.node.Metadata.Name, err)
		return nil, nil
	}
	d := meta.New[v1.Delivery](deliveryName(p.node, s))
	d.Metadata.Owner = meta.OwnerOf(p.node)
	d.Spec = v1.DeliverySpec{Node: p.node.Metadata.Name, Source: s}
	if d.Spec.Sealed, err = p.Seal(p.node.Status.SealKey, values.Encode(), s.AssociatedData(d.Spec.Node)); err != nil {
		return nil, fmt.Errorf("%s for node %s: %w", o.Key(), d.Spec.Node, err)
	}
	p.tx.Create(d)
	p.readable[d.Spec.Source.Key()] = append(p.readable[d.Spec.Source.Key()], d)
	return d, nil
}

// deliveryName returns a name that is unique for node, key, source and version. It reveals nothing about them, since all nodes see the
// names of deleted objects.
func deliveryName(n *v1.Node, s v1.Source) string {
	sum := sha256.Sum256(append(s.AssociatedData(n.Metadata.Name), n.Status.SealKey...))
	return hex.EncodeToString(sum[:10])
}
