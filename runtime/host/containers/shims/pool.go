package shims

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
)

const (
	// shimCapacity limits the tasks that the death of one shim restarts.
	shimCapacity = 10
	// shimStarts limits the starts in the life of a shim, and so whatever each of them may leak.
	shimStarts = 500
	// joinTimeout is how long a start waits for an answer of a shared shim, before it takes a shim of its own.
	joinTimeout = 5 * time.Second
)

// shimPool has the shared shims that this run has started. Those of an earlier run get no new containers: they may be
// of another release, or see other mounts.
type shimPool struct {
	mu  sync.Mutex
	all []*sharedShim
}

// sharedShim is a shim for several containers.
type sharedShim struct {
	socket  string
	hold    *os.File // the shim accepts containers until this is closed
	exited  chan struct{}
	members map[string]shimMember // by container
	starts  int
	retired bool // it gets no more containers
}

// shimMember says what a container belongs to.
type shimMember struct {
	task, service string
	slot          int
}

// Assign names a shared shim in the specification of a container, if one works. A new shim runs program.
func (s *Set) Assign(want host.Task, spec *specs.Spec, program string) {
	member := shimMember{task: cmp.Or(want.Within, want.Name), service: want.Service, slot: want.Slot}
	socket, err := s.pool.join(want.Name, member, func() (*sharedShim, error) { return s.startSharedShim(program) })
	if err == nil {
		err = pingShim(socket, joinTimeout)
	}
	if err != nil {
		s.Log.Info("cannot use a shared shim; the task gets its own", "task", want.Name, "cause", err.Error())
		s.Retire(want.Name)
		s.pool.leave(want.Name)
		return
	}
	meta.SetEntry(&spec.Annotations, layout.SharedShimAnnotation, socket)
}

// join adds a container to a shim, which it starts if none is suitable, and returns its socket.
func (p *shimPool) join(name string, m shimMember, start func() (*sharedShim, error)) (_ string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.choose(m)
	if s == nil {
		if s, err = start(); err != nil {
			return "", err
		}
		s.members = map[string]shimMember{}
		p.all = append(p.all, s)
	}
	s.members[name] = m
	s.starts++
	return s.socket, nil
}

// choose keeps the containers of a task together, and spreads the replicas of a service over at least two shims.
// It returns nil if that takes a new one.
func (p *shimPool) choose(m shimMember) (best *sharedShim) {
	fewest, total := 0, 0
	for _, s := range p.all {
		tasks, replicas := map[string]bool{}, 0
		for _, other := range s.members {
			if !tasks[other.task] && other.service == m.service && other.slot != m.slot {
				replicas++
			}
			tasks[other.task] = true
		}
		total += replicas
		if s.retired || s.starts >= shimStarts {
			continue
		}
		if tasks[m.task] {
			return s
		}
		if len(tasks) < shimCapacity && (best == nil || replicas < fewest) {
			best, fewest = s, replicas
		}
	}
	if total > 0 && fewest == total {
		return nil
	}
	return best
}

// find returns the shim of a container, or nil. The caller holds the lock.
func (p *shimPool) find(name string) *sharedShim {
	for _, s := range p.all {
		if _, ok := s.members[name]; ok {
			return s
		}
	}
	return nil
}

// Retire keeps new containers away from the shim of this one.
func (s *Set) Retire(name string) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if shim := s.pool.find(name); shim != nil {
		shim.retired = true
	}
}

// leave takes a container out of its shim. After the last one, it lets the shim exit and waits a moment for that.
func (p *shimPool) leave(name string) {
	p.mu.Lock()
	s := p.find(name)
	if s != nil {
		delete(s.members, name)
	}
	wasLast := s != nil && len(s.members) == 0
	p.all = slices.DeleteFunc(p.all, func(s *sharedShim) bool { return len(s.members) == 0 })
	p.mu.Unlock()
	if !wasLast {
		return
	}
	_ = s.hold.Close()
	select {
	case <-s.exited:
	case <-time.After(2 * time.Second):
	}
}

// Close lets each shim exit with its last container.
func (s *Set) Close() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	for _, shim := range s.pool.all {
		_ = shim.hold.Close()
	}
	s.pool.all = nil
}

// removeDeadSockets removes the sockets that killed shims have left in dir.
func (p *shimPool) removeDeadSockets(dir string) {
	p.mu.Lock() // a new socket refuses connections for a moment, too
	defer p.mu.Unlock()
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if socket := filepath.Join(dir, e.Name()); isDeadSocket(socket) {
			_ = os.Remove(socket)
		}
	}
}

// startSharedShim starts a shim without containers. It inherits this process's protection from the OOM killer.
func (s *Set) startSharedShim(program string) (*sharedShim, error) {
	shim := &sharedShim{socket: filepath.Join(s.Paths.SharedSockets, rand.Text()), exited: make(chan struct{})}
	if err := os.MkdirAll(s.Paths.SharedSockets, 0o700); err != nil {
		return nil, err
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: shim.socket})
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	input, hold, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer input.Close()
	cmd := exec.Command(program, layout.SharedShimFlag, shim.socket, "-namespace", s.Namespace, "-address", s.Paths.Socket)
	// With a second processor, neither a flood of output nor the start of runc holds up the other containers.
	cmd.Env = append(os.Environ(), "GOMAXPROCS=2", "TTRPC_ADDRESS="+s.Paths.Socket+".ttrpc")
	cmd.Dir = "/"
	cmd.Stdin = input
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // signals from warren's terminal are not for it
	if err := cmd.Start(); err != nil {
		_ = hold.Close()
		return nil, fmt.Errorf("start shim: %w", err)
	}
	listener.SetUnlinkOnClose(false)
	shim.hold = hold
	s.keepSharedShim(cmd.Process.Pid)
	go func() {
		if err := cmd.Wait(); err != nil && s.Ctx.Err() == nil {
			s.Log.Info("a shared shim has died", "pid", cmd.Process.Pid, "cause", err.Error())
		}
		_ = os.Remove(shim.socket)
		close(shim.exited)
	}()
	return shim, nil
}
