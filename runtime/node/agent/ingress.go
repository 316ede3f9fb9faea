package agent

import (
	"context"

	"warren.io/warren/controllers/addons/ingress"
	"warren.io/warren/runtime/addons/ingress/proxy"
	"warren.io/warren/runtime/addons/ingress/ui"
	"warren.io/warren/runtime/node/metrics"
)

// openIngress takes over the ingress process, if there is one. adopt is called with each that runs.
func (a *Agent) openIngress(ctx context.Context, adopt func(pid int)) {
	wake := a.enqueue(ingress.Name)
	s := &proxy.Supervisor{RunDir: a.RunDir, Version: a.Version, Address: a.Ingress.Address, HTTPPort: a.Ingress.HTTPPort, HTTPSPort: a.Ingress.HTTPSPort,
		Log: a.Log.WithName("ingress"), Decrypt: a.decrypt, OnChange: wake, OnRunning: adopt}
	a.ui = &ui.Supervisor{Proxy: s, RunDir: a.RunDir, KeysDir: a.KeysDir, Log: a.Log.WithName("ui"), ServeAPI: a.ServeUsers,
		OnChange: wake, OnRunning: adopt}
	a.Controllers.Ingress = &ingress.Controller{Host: a.ui, Listen: a.Ingress, Wake: wake}
	a.Metrics.Registry.MustRegister(&metrics.Ingress{Supervisor: s})
	a.work.Go(func() { s.Run(ctx) })
	a.work.Go(func() { a.ui.Run(ctx) })
}
