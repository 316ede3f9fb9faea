package proxy

import (
	"context"
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// Supervisor implements host.Ingress. It runs the process while there are routes. It holds the sockets of the process, too: when that is killed or
// replaced, connections wait in them for the next one.
type Supervisor struct {
	RunDir  string
	Version string // of this program; a process of another version is replaced
	// HTTPPort and HTTPSPort are where it listens, or 0 for nowhere. The second is opened only while there is a certificate.
	HTTPPort, HTTPSPort int
	Address             netip.Addr // to listen at; by default all
	Log                 logr.Logger
	// Decrypt returns the values of a certificate's source.
	Decrypt func(host.Source) (map[string][]byte, error)
	// OnChange is called when the result of Ingress has changed.
	OnChange func()
	// OnRunning, if set, is called with the ID of the process.
	OnRunning func(pid int)

	mu      sync.Mutex
	want    *host.IngressConfig // nil until the first SetIngress
	state   host.IngressState
	serving bool
	wake    chan struct{}
}

// SetIngress implements host.Ingress.
func (s *Supervisor) SetIngress(want host.IngressConfig) {
	s.mu.Lock()
	s.want = &want
	s.mu.Unlock()
	chans.Notify(s.changed())
}

// Ingress implements host.Ingress.
func (s *Supervisor) Ingress() host.IngressState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// Stats asks the process. It returns host.ErrNotReady if there is none.
func (s *Supervisor) Stats(ctx context.Context) (Stats, error) {
	s.mu.Lock()
	serving := s.serving
	s.mu.Unlock()
	if !serving {
		return Stats{}, host.ErrNotReady
	}
	reply, err := call(ctx, s.RunDir, ProcessName, message{Op: opStats})
	if err != nil || reply.Stats == nil {
		return Stats{}, errors.Join(host.ErrNotReady, err)
	}
	return *reply.Stats, nil
}

func (s *Supervisor) changed() chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wake == nil {
		s.wake = make(chan struct{}, 1)
	}
	return s.wake
}

// Run makes the process do what was set, until ctx ends. The process outlives that.
func (s *Supervisor) Run(ctx context.Context) {
	r := &runner{Supervisor: s, sockets: sockets{}}
	defer r.sockets.close()
	defer r.forget()
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.changed():
		case <-retry:
		case <-r.checked():
			if reply, err := call(ctx, s.RunDir, ProcessName, message{Op: opProtocols}); err == nil {
				r.current.wrongProtocols, r.current.closedPorts = reply.WrongProtocols, reply.ClosedPorts
			}
		case <-r.exited():
			r.failed(errors.New("warren ingress has exited"))
		}
		s.mu.Lock()
		want, state := s.want, s.state
		s.mu.Unlock()
		err := r.reconcile(ctx, want)
		if ctx.Err() != nil {
			return
		}
		retry, state = nil, host.IngressState{Applied: state.Applied}
		if err != nil {
			retry, state.Error = time.After(retryInterval), strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		if r.current != nil {
			state.BadCertificates, state.WrongProtocols = r.current.bad, r.current.wrongProtocols
			state.ClosedPorts = r.current.closedPorts
		}
		if r.current != nil || r.stopped || !r.anyRunning() {
			state.Applied = want.Revision
		}
		s.publish(state, r.current != nil)
	}
}

func (s *Supervisor) publish(state host.IngressState, serving bool) {
	s.mu.Lock()
	before := s.state
	s.state, s.serving = state, serving
	s.mu.Unlock()
	if state.Error != "" && state.Error != before.Error {
		s.Log.Error(errors.New(state.Error), "the ingress cannot serve; retrying")
	}
	if !reflect.DeepEqual(state, before) {
		s.OnChange()
	}
}

const (
	retryInterval = time.Second
	// maxImmediateRestarts is the number of failures, each within a minute of the last, after which the process is started with a pause.
	maxImmediateRestarts = 3
)

// failed records a failure of the process. Before a pause it closes the sockets, so that clients fail at once instead of waiting.
func (r *runner) failed(err error) {
	r.forget()
	if time.Since(r.failedAt) > time.Minute {
		r.failures = 0
	}
	r.failures, r.failedAt, r.failure = r.failures+1, time.Now(), err
	if r.failures > maxImmediateRestarts {
		r.sockets.close()
		return
	}
	r.Log.Info("restarting warren ingress while connections wait", "cause", err.Error())
}

func (r *runner) pausing() bool {
	return r.failures > maxImmediateRestarts && time.Since(r.failedAt) < delay.Backoff(r.failures-maxImmediateRestarts, retryInterval, 15*time.Second)
}
