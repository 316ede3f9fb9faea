package access

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
	"warren.io/warren/runtime/store"
)

// checkUI keeps operators from a published page, from the Secrets of its certificate, and from the ports in front of
// it. Whoever could answer in its place would get the keys of the admins who open it.
func (p person) checkUI(ctx context.Context, ops ...store.Op) error {
	ops = slices.DeleteFunc(slices.Clone(ops), func(op store.Op) bool {
		touches := op.Key.Kind == v1.IngressKind.Name || len(secretsTouchedBy(op.Object)) > 0 || len(publishers(op.Object)) > 0
		return op.Verb == store.Check || !touches
	})
	if len(ops) == 0 {
		return nil
	}
	pages, err := p.pages(ctx)
	if err != nil {
		return err
	}
	for _, op := range ops {
		if ing, ok := op.Object.(*v1.Ingress); ok && ing.Spec.UIHost() != "" {
			return p.denied("to publish the page with ingress/"+op.Key.Name, v1.RoleAdmin)
		}
		for _, page := range pages {
			if op.Key == page.Key() {
				return p.denied("to change or remove ingress/"+op.Key.Name+", which publishes the page", v1.RoleAdmin)
			}
			for _, secret := range secretsTouchedBy(op.Object) {
				if slices.Contains(page.Spec.References(), secret) {
					what := fmt.Sprintf("to change or use secret/%s with the certificate of the page", secret.Name)
					return p.denied(what, v1.RoleAdmin)
				}
			}
		}
	}
	return p.checkIngressPorts(ctx, ops, len(pages) > 0)
}

// pages returns the Ingresses with ui.
func (p person) pages(ctx context.Context) (pages []*v1.Ingress, _ error) {
	all, _, err := store.ListRaw(ctx, p.Store, v1.IngressKind.Name)
	for _, raw := range all {
		if !bytes.Contains(raw.JSON, []byte(`"ui"`)) { // which spares decoding the others
			continue
		}
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return nil, err
		}
		if ing := o.(*v1.Ingress); ing.Spec.UIHost() != "" {
			pages = append(pages, ing)
		}
	}
	return pages, err
}

// checkIngressPorts denies a service a port of the ingress of a manager, unless it has that already. The port for HTTP
// counts too, since it is enough to get a certificate from an ACME server.
func (p person) checkIngressPorts(ctx context.Context, ops []store.Op, hasPage bool) error {
	var services []*v1.Service
	for _, op := range ops {
		services = append(services, publishers(op.Object)...)
	}
	if len(services) == 0 {
		return nil
	}
	ports, err := p.guardedPorts(ctx, hasPage)
	for _, port := range ports {
		for _, s := range services {
			if !publishesTCP(s, port) {
				continue
			}
			stored, err := store.Find(ctx, p.Store, s.Key())
			if err != nil {
				return err
			}
			if was, ok := stored.(*v1.Service); !ok || !publishesTCP(was, port) {
				return p.denied(fmt.Sprintf("to publish port %d, which leads to the page or its former host, in service/%s", port, s.Metadata.Name),
					v1.RoleAdmin)
			}
		}
	}
	return err
}

// guardedPorts returns the ports that lead to a page or to a closed host.
func (p person) guardedPorts(ctx context.Context, hasPage bool) ([]int, error) {
	if hasPage {
		return p.ingressPorts(ctx)
	}
	o, err := store.Find(ctx, p.Store, clusterKey)
	if cluster, _ := o.(*v1.Cluster); len(routing.ClosedHosts(cluster)) == 0 {
		return nil, err
	}
	ports, err := p.ingressPorts(ctx)
	return append(ports, 80, 443), err // a manager without Ingresses reports none
}

func (p person) ingressPorts(ctx context.Context) (ports []int, _ error) {
	nodes, _, err := store.ListRaw(ctx, p.Store, v1.NodeKind.Name)
	for _, raw := range nodes {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return nil, err
		}
		if st := &o.(*v1.Node).Status; st.Role == v1.RoleManager && st.Ingress != nil {
			ports = append(ports, st.Ingress.Ports...)
		}
	}
	return ports, err
}

// publishers returns the services with published ports that an object is, or that its rollback would write.
func publishers(o meta.Object) (all []*v1.Service) {
	switch o := o.(type) {
	case *v1.Service:
		if len(o.Spec.Published()) > 0 {
			return []*v1.Service{o}
		}
	case *v1.Trial:
		changes, _ := o.Spec.Changes() // what cannot be read is not written either
		for _, c := range changes {
			if s, ok := c.Was.(*v1.Service); ok {
				all = append(all, publishers(s)...)
			}
		}
	}
	return all
}

func publishesTCP(s *v1.Service, port int) bool {
	s = meta.CloneOf(s)
	s.SetDefaults() // such as the protocol, and hostPort
	return slices.ContainsFunc(s.Spec.Published(), func(n v1.NodePort) bool {
		inRange := n.HostPort != 0 && port >= n.HostPort && port < n.HostPort+n.Count
		return inRange && n.Protocol == v1.TCP
	})
}
