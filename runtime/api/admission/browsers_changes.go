package admission

import (
	"context"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// pageChange is an Ingress before and after a commit. Either may be nil.
type pageChange struct{ was, is *v1.Ingress }

type pageChanges []pageChange

func (s Browsers) changesOf(ctx context.Context, ops []store.Op) (all pageChanges, _ error) {
	for _, op := range ops {
		if op.Key.Kind != v1.IngressKind.Name || op.Verb == store.Check {
			continue
		}
		var c pageChange
		if op.Verb == store.Put {
			c.is, _ = op.Object.(*v1.Ingress)
		}
		if op.Guard != store.Absent {
			old, err := store.Find(ctx, s.Store, op.Key)
			if err != nil {
				return nil, err
			}
			c.was, _ = old.(*v1.Ingress)
		}
		all = append(all, c)
	}
	return all, nil
}

// lostHosts returns the hosts that have a page of one sort, and would not have it after the commit.
func (all pageChanges) lostHosts(hostOf func(*v1.Ingress) string) (lost []string) {
	for _, c := range all {
		host := hostOf(c.was)
		if host != "" && !slices.ContainsFunc(all, func(other pageChange) bool { return hostOf(other.is) == host }) {
			lost = append(lost, host)
		}
	}
	return lost
}

// clusterHost returns the host at which an Ingress, which may be nil, serves the page of this cluster, or "".
func clusterHost(i *v1.Ingress) string { return pageHost(i, false) }

// sitesHost is the same for a page with the sites of a relay.
func sitesHost(i *v1.Ingress) string { return pageHost(i, true) }

func pageHost(i *v1.Ingress, ofSites bool) string {
	if i == nil || !i.Metadata.Deleted.IsZero() {
		return ""
	}
	for _, r := range i.Spec.Rules {
		if r.UI != nil && (r.UI.Relay != "") == ofSites {
			return r.Host
		}
	}
	return ""
}
