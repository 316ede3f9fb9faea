package why

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// addBlockages adds the blockages of a node that are not the cause, and the remedies of all.
func (s *explainer) addBlockages(n *v1.Node) {
	for i, b := range slices.Concat(n.Status.Blocked, n.Status.Firewalled) {
		if i > 0 || !s.tells(b.Message) {
			s.addDetail("%s", b.Message)
		}
		if !slices.Contains(s.Try, b.Remedy) && b.Remedy != "" {
			s.addCommand("%s", b.Remedy)
		}
	}
}

// addServiceBlockages adds the first few blockages of a service, and where to learn the remedy.
func (s *explainer) addServiceBlockages(all []health.NodeBlockage) {
	for _, b := range all[:min(len(all), maxTasks)] {
		if !s.tells(b.Message) || !s.tells("on node "+b.Node+" ") {
			s.addDetail("on node %s %s", b.Node, b.Message)
		}
	}
	if len(all) > 0 {
		s.addCommand("warrenctl why node/%s   # shows how to fix it", all[0].Node)
	}
}

// addFirewalled adds the first few nodes whose firewalls close ports of a service, with the rules to add.
func (s *explainer) addFirewalled(svc *v1.Service) {
	closed, _ := s.Firewalled(svc)
	for _, b := range closed[:min(len(closed), maxTasks)] {
		if !s.tells("on node " + b.Node + " " + b.Message) {
			s.addDetail("%s", b.WithRemedy())
		}
	}
}
