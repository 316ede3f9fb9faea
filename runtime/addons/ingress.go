package addons

import (
	"context"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/controllers/addons/ingress"
	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/addons/ingress/issuers"
	"warren.io/warren/runtime/addons/ingress/proxy"
	"warren.io/warren/runtime/addons/ingress/ui"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/pki"
)

// newIngress carries out Ingresses: with a reverse proxy on each node, their certificates, and the published page.
func newIngress(n *node.Node) node.Addon {
	n.AccessLog = func(ctx context.Context, r *rpc.NodeLogRequest, send func(*rpc.NodeLogResponse) error) error {
		return proxy.ReadAccessLog(ctx, n.RunDir, r, send)
	}
	local := &ingress.Controller{Listen: n.Ingress}
	return node.Addon{
		Contracts: control.ContractsOf(ingress.Ingresses{}, ingress.History{}, certificates.Planner{}, certificates.Renewer{}, local),
		Leader: func(leader.Term) []control.Controller {
			keys := issuers.Keys{Open: n.Secrets.PrepareKeyring, Now: pki.Now}
			renewer := certificates.Renewer{Keys: keys, ACME: &issuers.ACME{}}
			if n.Self.IsRehearsal() {
				renewer.ACME = offlineACME{}
			}
			return []control.Controller{ingress.Ingresses{Memory: &ingress.Memory{}}, ingress.History{}, certificates.Planner{Keys: keys}, renewer}
		},
		Agent: agent.Addon{
			Daemons: func(ctx context.Context, a *agent.Agent, adopt func(pid int)) {
				local.Node, local.Wake = n.Self.Name, a.Waker(ingress.Name)
				local.Host = startProxy(ctx, n, a, adopt)
			},
			Controllers: func(_ context.Context, a *agent.Agent) []control.Controller {
				c := &a.Controllers
				c.Services, c.Applied = local.Follow(c.Services, c.Applied)
				return []control.Controller{local}
			},
		},
	}
}

// startProxy takes over the processes of the proxy and of the page, if there are any.
func startProxy(ctx context.Context, n *node.Node, a *agent.Agent, adopt func(pid int)) *ui.Supervisor {
	wake := a.Waker(ingress.Name)
	s := &proxy.Supervisor{RunDir: n.RunDir, Version: node.Version, Address: n.Ingress.Address, HTTPPort: n.Ingress.HTTPPort,
		HTTPSPort: n.Ingress.HTTPSPort, Log: n.Log.WithName("ingress"), Decrypt: a.Decrypt, OnChange: wake, OnRunning: adopt}
	page := &ui.Supervisor{Proxy: s, RunDir: n.RunDir, KeysDir: n.Self.KeysDir(), Log: n.Log.WithName("ui"), ServeAPI: n.API.ServeUsers,
		OnChange: wake, OnRunning: adopt}
	n.Metrics.Registry.MustRegister(&proxy.Collector{Supervisor: s})
	a.OnWayOut(page.Refresh)
	a.Go(func() { s.Run(ctx) })
	a.Go(func() { page.Run(ctx) })
	return page
}

// offlineACME keeps a rehearsal from ordering certificates, which would count against the limits of the real site.
type offlineACME struct{}

// Order implements certificates.ACME.
func (offlineACME) Order(context.Context, certificates.Account, string) (certificates.Order, error) {
	return certificates.Order{}, membership.ErrRehearsal
}

// Complete implements certificates.ACME.
func (offlineACME) Complete(context.Context, certificates.Account, string, certificates.Order) ([]byte, error) {
	return nil, membership.ErrRehearsal
}
