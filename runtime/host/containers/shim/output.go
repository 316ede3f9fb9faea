package main

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	runc "github.com/containerd/go-runc"

	"warren.io/warren/runtime/host/containers/tasklog"
)

const scheme = "warrenlog://"

// drainLimit is how long the end of a task waits for its last lines, in case another process holds the pipe.
const drainLimit = 5 * time.Second

// output writes a task's output to its log. The task writes into pipes, and this process reads their other ends, without another process or copy in
// between.
type output struct {
	mu      sync.Mutex
	pending *pipes // for the next runc create
	done    sync.WaitGroup
	stdin   *os.File      // end of the task's input at which nobody writes; it stays open as long as the container
	drained chan struct{} // closed when everything was read; nil without a log
}

type pipes struct {
	outR, outW, errR, errW *os.File
	inR                    *os.File // nil if there is no input
}

func isLog(uri string) bool { return strings.HasPrefix(uri, scheme) }

// prepare opens the log in uri and begins to read.
func (o *output) prepare(uri string) error {
	log, err := openLog(uri)
	if err != nil {
		return err
	}
	p, err := newPipes()
	if err != nil {
		return err
	}
	if strings.Contains(uri, "stdin=open") {
		if p.inR, o.stdin, err = os.Pipe(); err != nil {
			return fmt.Errorf("create input pipe: %w", err)
		}
	}
	drained := make(chan struct{})
	o.mu.Lock()
	o.pending, o.drained = p, drained
	o.mu.Unlock()
	o.done.Go(func() { log.Copy("stdout", p.outR); _ = p.outR.Close() })
	o.done.Go(func() { log.Copy("stderr", p.errR); _ = p.errR.Close() })
	go func() {
		o.done.Wait()
		log.Close()
		close(drained)
	}()
	return nil
}

func openLog(uri string) (*tasklog.Log, error) {
	u, err := url.Parse(uri)
	if err != nil {
		return nil, fmt.Errorf("read log address: %w", err)
	}
	limit, _ := strconv.ParseInt(u.Query().Get("max"), 10, 64) // zero means the default
	keep, _ := strconv.Atoi(u.Query().Get("keep"))
	log := tasklog.New(u.Path, limit, keep)
	if rate, _ := strconv.ParseInt(u.Query().Get("rate"), 10, 64); rate > 0 {
		burst, _ := strconv.ParseInt(u.Query().Get("burst"), 10, 64)
		log.LimitRate(rate, burst, u.Query().Get("meter"))
	}
	if u.Query().Get("discard") == "true" {
		log.Discard()
	}
	return log, nil
}

func newPipes() (*pipes, error) {
	outR, outW, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create output pipe: %w", err)
	}
	errR, errW, err := os.Pipe()
	if err != nil {
		_, _ = outR.Close(), outW.Close()
		return nil, fmt.Errorf("create output pipe: %w", err)
	}
	return &pipes{outR: outR, outW: outW, errR: errR, errW: errW}, nil
}

// started closes our copies of the writing ends, so that reading ends with the last process of the task.
func (o *output) started() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pending != nil {
		_, _ = o.pending.outW.Close(), o.pending.errW.Close()
		if o.pending.inR != nil {
			_ = o.pending.inR.Close()
		}
	}
	o.pending = nil
}

// drain waits until everything that the task has written is in the log.
func (o *output) drain() {
	o.mu.Lock()
	drained := o.drained
	o.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(drainLimit):
	}
}

// intercept replaces runc's output by our pipes when it creates the task. The library that runs runc has no other way to pass files; its own ways
// copy everything once more.
func (s *service) intercept() { runc.Monitor = &monitor{runc.Monitor, s} }

type monitor struct {
	runc.ProcessMonitor
	service *service
}

func (m *monitor) Start(c *exec.Cmd) (chan runc.Exit, error) {
	m.attach(c)
	return m.ProcessMonitor.Start(c)
}

func (m *monitor) StartLocked(c *exec.Cmd) (chan runc.Exit, error) {
	m.attach(c)
	return m.ProcessMonitor.StartLocked(c)
}

// attach passes a container's pipes to the runc that creates it. Only that command names a bundle.
func (m *monitor) attach(cmd *exec.Cmd) {
	if c := m.service.container(cmd.Args[len(cmd.Args)-1]); c != nil && slices.Contains(cmd.Args, "--bundle") {
		c.out.attach(cmd)
	}
}

func (o *output) attach(c *exec.Cmd) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pending != nil {
		c.Stdout, c.Stderr = o.pending.outW, o.pending.errW
		if o.pending.inR != nil {
			c.Stdin = o.pending.inR
		}
	}
}
