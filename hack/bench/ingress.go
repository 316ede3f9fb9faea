package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/addons/ingress/proxy"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
)

const manyHosts = 1000

// measureIngress compares the ingress with Caddy and nginx. They take turns in front of the same nginx, on the loopback of one host.
func measureIngress(ctx context.Context, b *bench) {
	bed := b.network()
	idle := b.startNode(ctx, bed, "node") // shares its program with the ingress, as on any node
	site := newProxySite(ctx, must(bed.AddHost("proxies")))
	program := filepath.Join(filepath.Dir(idle.host.DataDir), "warren")
	one := site.startIngress(ctx, program, 8080, 1)
	caddy, nginx := site.startCaddy(ctx, 8082), site.startNginx(ctx, 8084)
	b.report.add(idleIngress(ctx, "an idle ingress", one.pid, 15), privateMemory("an idle Caddy", caddy.pid, 0),
		row{Name: "PSS of an idle ingress", Value: float64(memory(one.pid).Pss) / mib, Unit: "MiB", Goal: 15,
			Note: "with half of the pages of the program that the node has mapped anyway"})

	many := site.startIngress(ctx, program, 8086, manyHosts)
	for _, scheme := range []string{"http", "https"} {
		rounds := make([][]wrkResult, 4)
		for range b.rounds(7, 3) {
			for i, p := range []*proxyProcess{&one.proxyProcess, caddy, nginx, &many.proxyProcess} {
				rounds[i] = append(rounds[i], site.wrk(ctx, p, scheme, b.rounds(4, 2)))
			}
		}
		reportProxies(b, scheme, rounds[0], rounds[1], rounds[2], rounds[3])
	}
	changes := repeat(b.rounds(50, 10), func(i int) { many.set(ctx, i%2 == 0) })
	b.report.add(row{Name: fmt.Sprintf("a change of backends with %d hosts and certificates", manyHosts), Value: milliseconds(changes.median()), Unit: "ms", Samples: len(changes)})
	b.report.add(idleIngress(ctx, fmt.Sprintf("an idle ingress with %d hosts and certificates, after the load", manyHosts), many.pid, 0))
	many.stop(ctx) // or it would take a share of the program
	b.report.add(idleIngress(ctx, "an idle ingress after the load", one.pid, 15))
}

// idleIngress waits until the process has returned its unused memory.
func idleIngress(ctx context.Context, what string, pid int, limit float64) row {
	sleep(ctx, 7*time.Second)
	return privateMemory(what, pid, limit)
}

// privateMemory is what a process adds to the machine: its data, and the pages of its program that no other process has mapped.
func privateMemory(what string, pid int, limit float64) row {
	m := memory(pid)
	return row{Name: "private memory of " + what, Value: float64(m.PrivateClean+m.PrivateDirty) / mib, Unit: "MiB", Max: limit, Hard: limit > 0,
		Note: fmt.Sprintf("%s MiB anonymous, %s PSS, %s resident", figure(float64(m.Anonymous)/mib), figure(float64(m.Pss)/mib), figure(float64(m.Rss)/mib))}
}

// reportProxies compares the runs of each round, which are close in time.
func reportProxies(b *bench, scheme string, warren, caddy, nginx, many []wrkResult) {
	rate, p99 := func(r wrkResult) float64 { return r.rate }, func(r wrkResult) float64 { return r.p99 }
	ratio := func(f func(wrkResult) float64, x, y []wrkResult) float64 {
		var all []float64
		for i := range x {
			all = append(all, f(x[i])/f(y[i]))
		}
		return median(all)
	}
	note := func(f func(wrkResult) float64, unit string) string {
		of := func(runs []wrkResult) string {
			var all []float64
			for _, r := range runs {
				all = append(all, f(r))
			}
			return figure(median(all))
		}
		return fmt.Sprintf("Warren %s, Caddy %s, nginx %s %s", of(warren), of(caddy), of(nginx), unit)
	}
	n, cpu := len(warren), func(r wrkResult) float64 { return r.cpu }
	b.report.add(
		row{Name: scheme + ": requests a second, to Caddy's", Value: ratio(rate, warren, caddy), Unit: "times", Samples: n, Min: 1, Hard: true, Note: note(rate, "a second")},
		row{Name: scheme + ": p99, to Caddy's", Value: ratio(p99, warren, caddy), Unit: "times", Samples: n, Max: 1, Hard: true, Note: note(p99, "ms")},
		row{Name: scheme + ": processor time for a request, to Caddy's", Value: ratio(cpu, warren, caddy), Unit: "times", Samples: n},
		row{Name: fmt.Sprintf("%s: processor time for a request with %d hosts, to one host", scheme, manyHosts), Value: ratio(cpu, many, warren), Unit: "times", Samples: n},
		row{Name: fmt.Sprintf("%s: requests a second with %d hosts, to one host", scheme, manyHosts), Value: ratio(rate, many, warren), Unit: "times", Samples: n, Min: 0.85, Hard: true})
}

// ingressProcess is `warren ingress` with a Supervisor in this program.
type ingressProcess struct {
	proxyProcess
	supervisor *proxy.Supervisor
	config     host.IngressConfig
	changed    chan struct{}
}

// startIngress serves some hosts, each with a certificate. The Supervisor adopts the process; it would start this program instead of warren.
func (s *proxySite) startIngress(ctx context.Context, program string, port, hosts int) *ingressProcess {
	runDir := filepath.Join(s.dir, fmt.Sprint(port))
	dir := filepath.Dir(daemon.SocketPath(runDir, proxy.ProcessName))
	check(os.MkdirAll(dir, 0o700))
	lock := must(os.Create(filepath.Join(dir, proxy.ProcessName)))
	defer lock.Close()
	check(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	cmd := s.host.Command(ctx, program, proxy.ProcessName, runDir, "bench")
	cmd.Env, cmd.ExtraFiles = append(append(cmd.Env, proxy.ProcessEnv...), "WARREN_COMPANION_VERSION="), []*os.File{lock}
	p := &ingressProcess{proxyProcess: proxyProcess{startProcess(cmd), port, hosts}, changed: make(chan struct{}, 1)}
	check(await(ctx, 10*time.Millisecond, func() error {
		if must(lock.Stat()).Size() == 0 {
			return errors.New("warren ingress is not ready")
		}
		return nil
	}))
	keys := map[string]map[string][]byte{}
	for i := range hosts {
		name := fmt.Sprintf("h%d.test", i)
		p.config.Routes = append(p.config.Routes, host.Route{Ingress: name, Host: name, Path: "/", Backends: []netip.AddrPort{proxyBackend}})
		if i == 0 {
			name = wrkServerName
		}
		chain, key := selfSigned(name)
		keys[string(chain)] = map[string][]byte{"tls.crt": chain, "tls.key": key}
		p.config.Certificates = append(p.config.Certificates, host.Certificate{Hosts: []string{name}, Source: host.Source{Sealed: string(chain)}})
	}
	p.supervisor = &proxy.Supervisor{RunDir: runDir, Version: "bench", Address: proxyBackend.Addr(), HTTPPort: port, HTTPSPort: port + 1, Log: logr.Discard(),
		Decrypt: func(s host.Source) (map[string][]byte, error) { return keys[s.Sealed], nil },
		OnChange: func() {
			select {
			case p.changed <- struct{}{}:
			default:
			}
		}}
	go runIn(ctx, s.host, p.supervisor.Run)
	p.set(ctx, false)
	return p
}

func runIn(ctx context.Context, h *testbed.Host, f func(context.Context)) {
	_ = h.Do(func() error {
		f(ctx)
		return nil
	})
}

// set applies the config, perhaps with one more route.
func (p *ingressProcess) set(ctx context.Context, more bool) {
	p.config.Revision++
	c := p.config
	if more {
		c.Routes = append([]host.Route{{Host: "other.test", Path: "/", Backends: []netip.AddrPort{netip.AddrPortFrom(proxyBackend.Addr(), 9)}}}, c.Routes...)
	}
	for p.supervisor.SetIngress(c); p.supervisor.Ingress().Applied != c.Revision; {
		select {
		case <-p.changed:
		case <-ctx.Done():
			check(ctx.Err())
		case <-time.After(patience):
			check(fmt.Errorf("the config is not applied: %+v", p.supervisor.Ingress()))
		}
	}
	if s := p.supervisor.Ingress(); s.Error != "" || len(s.BadCertificates) > 0 {
		check(fmt.Errorf("the ingress does not serve: %+v", s))
	}
}

func (p *ingressProcess) stop(ctx context.Context) {
	p.config = host.IngressConfig{Revision: p.config.Revision}
	p.set(ctx, false)
}
