package ingress

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// withoutIntruders removes the routes of other Ingresses from the host of each page. Admission lets them pass only if
// they are written at the same moment as the page. A closed host without a page gets a route that leads nowhere, so
// that no wildcard takes it.
func withoutIntruders(routes []host.Route, all []*v1.Ingress, closed []string) []host.Route {
	owners := map[string]*v1.Ingress{}
	for _, ing := range all {
		name := ing.Spec.UIHost()
		if name != "" && (owners[name] == nil || v1.CompareIngresses(ing, owners[name]) < 0) {
			owners[name] = ing
		}
	}
	routes = slices.DeleteFunc(routes, func(r host.Route) bool {
		if owner := owners[r.Host]; owner != nil {
			return owner.Metadata.Name != r.Ingress
		}
		return slices.Contains(closed, r.Host)
	})
	for _, name := range closed {
		if owners[name] == nil {
			routes = append(routes, host.Route{Ingress: "(closed)", Host: name, Path: "/", Steps: closedSteps()})
		}
	}
	return routes
}

// ui returns what the pages among the selected Ingresses need, or nil if there are none.
func (c *Controller) ui(tx *control.Tx, selected []*v1.Ingress) *host.IngressUI {
	ui := &host.IngressUI{Relays: map[string]string{}}
	for _, ing := range slices.Backward(selected) { // of two for one host the first counts
		for _, r := range ing.Spec.Rules {
			if r.UI != nil {
				ui.Relays[r.Host] = r.UI.Relay
			}
		}
	}
	if len(ui.Relays) == 0 {
		return nil
	}
	for _, n := range control.List[v1.Node](tx) {
		isOther := n.Status.Role == v1.RoleManager && n.Metadata.Name != c.Node
		if isOther && n.Status.Address != "" {
			ui.Managers = append(ui.Managers, n.Status.Address)
		}
	}
	if cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName); ok {
		ui.Authorities = cluster.Status.Authorities
	}
	return ui
}
