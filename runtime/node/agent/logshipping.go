package agent

import (
	"context"

	"warren.io/warren/controllers/addons/logship"
)

func (a *Agent) openLogShipping(ctx context.Context) {
	shipping := a.host.OpenLogShipping(a.enqueue(logship.ShippersName))
	a.Controllers.LogShipping = shipping
	a.Metrics.CountLogShipping(shipping.Reports)
	a.work.Go(func() {
		<-ctx.Done()
		shipping.Close()
	})
}
