package sim

import (
	"warren.io/warren/controllers/addons/ingress"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// proxy is the ingress process of a node. It takes some time for each configuration.
type proxy struct {
	fakeIngress
	n    *node
	hung bool
}

type fakeIngress = fake.Ingress // names the field, since Ingress is a method

// controller returns the controller for a new run of the agent.
func (p *proxy) controller(n *node) *ingress.Controller {
	p.n = n
	p.Restart()
	return &ingress.Controller{Host: p, Listen: host.IngressListen{HTTPPort: 80, HTTPSPort: 443}, Wake: p.wake}
}

// SetIngress implements host.Ingress.
func (p *proxy) SetIngress(want host.IngressConfig) {
	w := p.n.w
	p.Slow = len(want.Routes)+len(p.Config.Routes) > 0
	if p.fakeIngress.SetIngress(want); p.Slow {
		w.timers.set(w.now.Add(w.upTo(w.StepTime)), p.apply)
	}
}

func (p *proxy) apply() {
	if !p.hung && p.Apply() {
		p.wake()
	}
}

func (p *proxy) wake() { p.n.trigger(ingress.Name, "") }
