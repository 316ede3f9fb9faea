package agent

import (
	"cmp"
	"context"
	"sync"

	v1 "warren.io/warren/apis/v1"
	agentnetwork "warren.io/warren/controllers/agent/network"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/host/network/dns"
)

// namesHealth is what keeps the tasks of this node from resolving services.
type namesHealth struct {
	changed func()

	mu           sync.Mutex
	server, zone *v1.Blockage // nil: not known yet
}

// watchNames has the node report it when its tasks cannot resolve services.
func (a *Agent) watchNames(ctx context.Context, zone *dns.ZoneFile) {
	h := &namesHealth{changed: a.Waker(agentnetwork.BlockagesName), zone: &v1.Blockage{}}
	a.Controllers.Names = h.blockage
	zone.OnWrite = func(err error) {
		var b v1.Blockage
		if err != nil {
			b = network.NamesBlockage("the node cannot write them to "+a.RunDir, "df -h "+a.RunDir)
		}
		h.set(&h.zone, b)
	}
	a.work.Go(func() { a.network.WatchDNS(ctx, dns.Probe, func(b v1.Blockage) { h.set(&h.server, b) }) })
}

func (h *namesHealth) set(part **v1.Blockage, b v1.Blockage) {
	h.mu.Lock()
	was := *part
	*part = &b
	h.mu.Unlock()
	if was == nil || *was != b {
		h.changed()
	}
}

func (h *namesHealth) blockage() (b v1.Blockage, known bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.server == nil {
		return b, false
	}
	return cmp.Or(*h.server, *h.zone), true
}
