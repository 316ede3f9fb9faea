package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
	"warren.io/warren/runtime/store"
)

var clusterKey = meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}

// withClosedHosts adds the record of the hosts that pages for sites lose. It refuses an Ingress that asks for a closed one.
func (s Browsers) withClosedHosts(ctx context.Context, ops []store.Op, all pageChanges) ([]store.Op, error) {
	lost := all.lostHosts(sitesHost)
	if len(lost) == 0 && !slices.ContainsFunc(all, func(c pageChange) bool { return len(c.newHosts()) > 0 }) {
		return ops, nil
	}
	stored, err := store.Find(ctx, s.Store, clusterKey)
	if stored == nil || err != nil {
		return ops, err
	}
	write := store.UpdateOp(stored)
	at := slices.IndexFunc(ops, func(op store.Op) bool { return op.Key == clusterKey })
	if at >= 0 && ops[at].Verb == store.Put {
		write = ops[at]
	} else if at >= 0 && ops[at].Guard != store.Any {
		write.Guard = ops[at].Guard
	}
	cluster := meta.CloneOf(write.Object.(*v1.Cluster))
	closed := slices.Compact(slices.Sorted(slices.Values(append(routing.ClosedHosts(cluster), lost...))))
	if err := all.checkOpen(closed); err != nil || len(lost) == 0 {
		return ops, err
	}
	cluster.Metadata.Annotate(routing.AnnotationClosedHosts, strings.Join(closed, ","))
	write.Object, ops = cluster, slices.Clone(ops)
	if at < 0 {
		return append(ops, write), nil
	}
	ops[at] = write
	return ops, nil
}

// checkOpen only tells the author. Nodes keep all routes from a closed host, also those that do not name it.
func (all pageChanges) checkOpen(closed []string) error {
	for _, c := range all {
		for _, host := range c.newHosts() {
			at := slices.Index(closed, host)
			if at < 0 {
				continue
			}
			others := strings.Join(slices.Delete(slices.Clone(closed), at, at+1), ",")
			free := fmt.Sprintf("warrenctl annotate cluster %s --overwrite %s=%s", v1.ClusterName, routing.AnnotationClosedHosts, others)
			invalid := &store.InvalidError{Key: c.is.Key()}
			invalid.Add("spec", "browsers may still keep their keys for a page of sites at %s; choose another host. "+
				"Once that page is deleted, and its users are revoked at the relay, an admin can free the host: %s", host, free)
			return invalid
		}
	}
	return nil
}

// newHosts returns the hosts that an Ingress begins to use for something else than a page.
func (c pageChange) newHosts() []string {
	had := hostsOfServices(c.was)
	return slices.DeleteFunc(hostsOfServices(c.is), func(host string) bool { return slices.Contains(had, host) })
}

func hostsOfServices(i *v1.Ingress) []string {
	if i == nil || i.Spec.UIHost() != "" {
		return nil
	}
	hosts := i.Spec.Hosts()
	for _, t := range i.Spec.TLS {
		hosts = append(hosts, t.Hosts...)
	}
	return hosts
}
