package restore

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// LatestEpoch returns the highest epoch in which a cluster has made backups.
func (c Catalog) LatestEpoch(cluster string) (epoch int64) {
	for _, b := range c.Backups {
		if b.Site.Cluster() == cluster {
			epoch = max(epoch, b.Site.epoch())
		}
	}
	return epoch
}

// NewestFrom returns when a node made the newest of the volume backups that the plan uses, in Unix seconds, or 0.
func (p *Plan) NewestFrom(node string) (made int64) {
	for _, part := range p.Parts {
		if b := part.Backup; b.Node == node && b.Of.Volume() != "" {
			made = max(made, b.Time.Unix())
		}
	}
	return made
}

// FollowSuccession returns a choice in which a site that was replaced before is that of its successor. It leaves the
// choice to the user if there is a later epoch, which may be a rehearsal, or another cluster.
func (s *Source) FollowSuccession(ctx context.Context, all Catalog, w Choice) (Choice, error) {
	c, _ := all.Select(Choice{Site: w.Site, Of: State, At: w.At}) // NewPlan reports what is wrong
	if c.CheckOneSite() == nil {
		return w, nil
	}
	latest := c.Backups[0]
	for _, b := range c.Backups {
		if b.Site.Cluster() != latest.Site.Cluster() {
			return w, nil
		}
		if latest.Site.precedes(b.Site) {
			latest = b
		}
	}
	fence, err := latest.stored.Series.ReadFence(ctx, s.target, latest.Site.epoch())
	if fence != nil && latest.Of == State {
		w.Site = string(latest.Site)
	}
	return w, err
}

// SettleSurvivors decides about the machines that CheckSurvivors would ask the user about. The one that this machine
// replaces will stand down, and the others keep their volumes, even if they are silent. Call it before Complete.
func (p *Plan) SettleSurvivors(ctx context.Context, objects []meta.Object, self string,
	answers func(ctx context.Context, address string) bool) {
	o := &p.options
	p.isSuccession = true
	nodes := filter(objectsOf[*v1.Node](objects), func(n *v1.Node) bool {
		return !slices.Contains(o.LostNodes, n.Metadata.Name) && !slices.Contains(o.KeepNodes, n.Metadata.Name)
	})
	var probes sync.WaitGroup
	var alive sync.Map
	for _, n := range nodes {
		for _, address := range append([]string{n.Status.Address}, n.Status.Endpoints...) {
			probes.Go(func() {
				if address != "" && answers(ctx, address) {
					alive.Store(n.Metadata.Name, address)
				}
			})
		}
	}
	probes.Wait()
	for _, n := range nodes {
		name := n.Metadata.Name
		address, isAlive := alive.Load(name)
		switch {
		case !isAlive:
		case name == self:
			o.LostNodes = append(slices.Clip(o.LostNodes), name)
			p.warn("a machine answers at %s; if it is the old %s, it keeps what it has written since the backup, and "+
				"will stand down unless it has a newer authority than the backup", address, name)
		default:
			o.KeepNodes = append(slices.Clip(o.KeepNodes), name)
			p.warn("a machine answers at %s, so node %s counts as alive, and keeps its volumes; if it is lost: "+
				"warrenctl node rm %[2]s, and warrenctl volume restore", address, name)
		}
	}
}

// CheckSite refuses the state of another site than the one of a name at a relay, which a successor would take over,
// and make stand down. With isNamed, the user has chosen the cluster.
func CheckSite(objects []meta.Object, site, fingerprint string, isNamed bool) error {
	for _, r := range objectsOf[*v1.Relay](objects) {
		switch {
		case r.Spec.Site != site:
			return fmt.Errorf("this is a backup of site %s, not of %s; check --from", r.Spec.Site, site)
		case r.Spec.Fingerprint == fingerprint:
			return nil
		}
	}
	if isNamed {
		return nil
	}
	return fmt.Errorf("the cluster in this backup was not connected to this relay; if it really is %s, name it with --site, "+
		"as warrenctl backup list shows it", site)
}
