// Package ui runs the process `warren ui`, which serves the published page behind the ingress of a manager. Like the
// ingress it outlives warren, and then uses the other managers. hack/design/ui.md has the design.
package ui

import (
	"context"
	"net"
	"reflect"
	"sync"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// Supervisor implements host.Ingress. It adds the process of the page to a Proxy.
type Supervisor struct {
	Proxy  host.Ingress
	RunDir string
	// KeysDir has the certificate of the authority.
	KeysDir string
	Log     logr.Logger
	// ServeAPI serves the API to users until the listener is closed.
	ServeAPI func(context.Context, net.Listener) error
	// OnChange is called when the result of Ingress has changed.
	OnChange func()
	// OnRunning is called with the ID of the process.
	OnRunning func(pid int)

	mu      sync.Mutex
	isSet   bool // until then, what an earlier warren has started goes on
	want    *host.IngressUI
	problem string // as in v1.NodeIngress.UI
	wake    chan struct{}
}

// SetIngress implements host.Ingress.
func (s *Supervisor) SetIngress(want host.IngressConfig) {
	s.mu.Lock()
	changed := !s.isSet || !reflect.DeepEqual(want.UI, s.want)
	if changed {
		s.isSet, s.want, s.problem = true, want.UI, ""
		if want.UI != nil {
			s.problem = v1.UIStarting
		}
	}
	s.mu.Unlock()
	if changed {
		s.Refresh()
	}
	s.Proxy.SetIngress(want)
}

// Ingress implements host.Ingress.
func (s *Supervisor) Ingress() host.IngressState {
	state := s.Proxy.Ingress()
	s.mu.Lock()
	defer s.mu.Unlock()
	state.UI = s.problem
	return state
}

// Refresh passes the machine's present name servers and proxy on to the process.
func (s *Supervisor) Refresh() { chans.Notify(s.changed()) }

func (s *Supervisor) changed() chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wake == nil {
		s.wake = make(chan struct{}, 1)
	}
	return s.wake
}

// maxImmediateRestarts is the number of failures, each within a minute of the last, after which the process is started
// with a pause.
const maxImmediateRestarts = 3

// Run makes the process do what was set, until ctx ends. The process outlives that.
func (s *Supervisor) Run(ctx context.Context) {
	p := &process{Supervisor: s}
	defer p.release()
	var retry <-chan time.Time
	failures, failedAt := 0, time.Time{}
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case <-s.changed():
		case <-retry:
		case <-p.exited:
			err = p.exitError()
		}
		s.mu.Lock()
		isSet, want := s.isSet, s.want
		s.mu.Unlock()
		if err == nil && isSet {
			err = p.reconcile(ctx, want)
		}
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			retry = nil
			s.report(want, p.refusal)
			continue
		}
		if time.Since(failedAt) > time.Minute {
			failures = 0
		}
		failures, failedAt, retry = failures+1, time.Now(), time.After(0)
		s.Log.Error(err, "the published page has failed; starting it again")
		p.forget()
		if failures > maxImmediateRestarts {
			retry = time.After(delay.Backoff(failures-maxImmediateRestarts, time.Second, 15*time.Second))
			s.report(want, err.Error())
			p.release() // so that requests fail instead of waiting
		}
	}
}

// report sets the problem, unless another configuration is wanted meanwhile.
func (s *Supervisor) report(of *host.IngressUI, problem string) {
	s.mu.Lock()
	changed := of != nil && of == s.want && problem != s.problem
	if changed {
		s.problem = problem
	}
	s.mu.Unlock()
	if changed {
		s.OnChange()
	}
}
