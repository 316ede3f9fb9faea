package loadbalancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/delay"
)

// restartPause keeps a proxy that crashes from taking the CPU.
const restartPause = time.Second

// errNoProxy has no details, which could change the node's status at each retry.
var errNoProxy = errors.New("warren ipv6 does not start or answer; see the node's log")

// IPv6Process describes the process that serves published ports on IPv6. Like the packet rules, it outlives warren.
type IPv6Process struct {
	RunDir    string
	Version   string        // of this program; a process of another version is replaced
	OnRunning func(pid int) // may be nil
}

// Stop closes the ports, if an earlier warren has published any.
func (p IPv6Process) Stop(ctx context.Context) error { return daemon.Stop(ctx, p.RunDir, ProcessName) }

// ipv6Publisher is what a Balancer knows of that process.
type ipv6Publisher struct {
	ctx     context.Context
	cancel  context.CancelFunc
	program daemon.Program
	running bool
	ports   map[frontend]pool // nil until the services are known
	failed  map[frontend]bool // ports that could not be opened, and whether another program has them
	retry   *time.Timer
}

// PublishOnIPv6 makes ports that are published at all addresses answer on IPv6, too. They follow the services until ctx
// ends, and then stay as they are.
func (b *Balancer) PublishOnIPv6(ctx context.Context, p IPv6Process) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ipv6 != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	b.ipv6 = &ipv6Publisher{ctx: ctx, cancel: cancel, program: daemon.Program{
		Name: ProcessName, RunDir: p.RunDir, Args: []string{p.RunDir}, Version: p.Version, OnRunning: p.OnRunning,
	}}
	if b.installed != nil {
		b.updateIPv6(nil)
	}
}

// CloseIPv6 undoes PublishOnIPv6, also that of an earlier warren.
func (b *Balancer) CloseIPv6(ctx context.Context, p IPv6Process) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ipv6 != nil {
		b.ipv6.cancel()
		b.ipv6 = nil
		b.setIPv6Failure(nil)
	}
	if b.installed != nil {
		b.updateHeld()
	}
	return p.Stop(ctx)
}

// updateIPv6 makes the proxy follow what is installed, after a change of these frontends; nil means all.
func (b *Balancer) updateIPv6(touched map[frontend]bool) {
	p := b.ipv6
	if p == nil {
		return
	}
	changed, frontends := false, maps.Keys(touched)
	if touched == nil || p.ports == nil {
		p.ports = map[frontend]pool{}
		all := b.onlyIPv6.winners(nil)
		maps.Copy(all, b.installed)
		changed, frontends = true, maps.Keys(all)
	}
	for f := range frontends {
		w := b.installed[f]
		if claims := b.onlyIPv6.claims[f]; len(claims) > 0 {
			w = claims[0].pool
		}
		if f.scope() != published || w.equal(p.ports[f]) {
			continue
		}
		changed = true
		if len(w.backends) == 0 || slices.ContainsFunc(w.backends, f.isBoundBy) {
			delete(p.ports, f)
		} else {
			p.ports[f] = w
		}
	}
	if changed || len(p.failed) > 0 {
		b.syncIPv6()
	}
}

// ipv6OnlyPartOf returns a service that publishes, at all addresses, just those ports that are closed on IPv4.
func ipv6OnlyPartOf(s host.Service) (part host.Service) {
	part.Affinity, part.Backends = s.Affinity, s.Backends
	for _, n := range s.NodePorts {
		if n.IsIPv6Only() {
			n.HostIP = ""
			part.NodePorts = append(part.NodePorts, n)
		}
	}
	return part
}

// isBoundBy reports whether a task needs the port itself, since it uses the network of its machine. Such a task has the
// address of a bridge.
func (f frontend) isBoundBy(t backend) bool { return t.address[3] == 1 && t.port == f.port }

// syncIPv6 only reports a failure, which must not hold up IPv4. The caller holds mu.
func (b *Balancer) syncIPv6() {
	p := b.ipv6
	if p == nil { // closed while a retry was due
		return
	}
	if p.retry != nil {
		p.retry.Stop()
	}
	if p.ctx.Err() != nil {
		return
	}
	err := b.sendIPv6()
	b.updateHeld()
	if err != nil {
		b.Log.Error(err, "cannot publish ports on IPv6; retrying")
		b.setIPv6Failure(errNoProxy)
	}
	if err != nil || len(p.failed) > 0 {
		p.retry = time.AfterFunc(recheckInterval, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.syncIPv6()
		})
	}
}

// sendIPv6 gives the proxy its ports, and starts it for the first one.
func (b *Balancer) sendIPv6() error {
	p := b.ipv6
	if !p.running {
		if len(p.ports) == 0 && !daemon.Running(p.program.RunDir, ProcessName) {
			p.failed = nil
			b.setIPv6Failure(nil)
			return nil
		}
		if _, err := p.program.Ensure(p.ctx); err != nil {
			return err
		}
		p.running = true
		go b.restartIPv6AfterExit(p)
	}
	failures, err := sendPorts(p.ctx, p.program.RunDir, p.ports)
	if err != nil {
		return err
	}
	failed, events := map[frontend]bool{}, 0
	for _, f := range failures {
		failed[f.frontend()] = f.InUse
		if _, known := p.failed[f.frontend()]; !known && events < maxPortEvents {
			events++
			b.reportIPv6(f)
		}
	}
	p.failed = failed
	b.setIPv6Failure(lowestFailure(failures))
	return nil
}

// lowestFailure returns that of the lowest port that no other program holds, or nil.
func lowestFailure(all []portFailure) error {
	all = slices.DeleteFunc(slices.Clone(all), func(f portFailure) bool { return f.InUse })
	if len(all) == 0 {
		return nil
	}
	f := slices.MinFunc(all, func(a, b portFailure) int {
		return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.Cause, b.Cause))
	})
	return fmt.Errorf("port %d: %s", f.Port, f.Cause)
}

func (b *Balancer) setIPv6Failure(err error) {
	if b.OnIPv6 != nil {
		b.OnIPv6(err)
	}
}

func (b *Balancer) restartIPv6AfterExit(p *ipv6Publisher) {
	err := daemon.Wait(p.ctx, p.program.RunDir, ProcessName)
	if !delay.Sleep(p.ctx, restartPause) {
		return
	}
	b.Log.Error(err, "warren ipv6 has exited; restarting it")
	b.mu.Lock()
	defer b.mu.Unlock()
	p.running = false
	b.syncIPv6()
}

func (b *Balancer) reportIPv6(f portFailure) {
	if b.OnEvent == nil || !f.InUse {
		b.Log.Error(nil, "cannot publish a port on IPv6; retrying", "port", f.Port, "cause", f.Cause)
		return
	}
	b.OnEvent(host.Event{Warning: true, Reason: ReasonPortInUse, Message: fmt.Sprintf(
		"another program on this machine listens on IPv6 port %d: on this node it is published on IPv4 only", f.Port)})
}
