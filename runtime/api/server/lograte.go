package server

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"warren.io/warren/runtime/api/access"
)

// logLimiter logs each thing at most once a minute, so that repeated attempts do not fill the log.
type logLimiter struct {
	mu    sync.Mutex
	last  map[string]time.Time
	count map[string]int // since then
}

const (
	logInterval = time.Minute
	maxLogKeys  = 1000 // different things
)

// Do calls f with how often it was skipped since the last time.
func (s *logLimiter) Do(what string, f func(more int)) {
	s.mu.Lock()
	if s.last == nil || len(s.last) >= maxLogKeys {
		s.last, s.count = map[string]time.Time{}, map[string]int{}
	}
	now := time.Now()
	if last, known := s.last[what]; known && now.Sub(last) < logInterval {
		s.count[what]++
		s.mu.Unlock()
		return
	}
	more := s.count[what]
	s.last[what], s.count[what] = now, 0
	s.mu.Unlock()
	f(more)
}

// maxLogged is how many different things are logged per logInterval: attempts with ever new names do not fill the log either.
const maxLogged = 20

// logBudget counts what is logged.
type logBudget struct {
	mu    sync.Mutex
	since time.Time
	count int
}

// next returns the number of the next log line, from 1 to maxLogged, and then 0.
func (f *logBudget) next() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); now.Sub(f.since) >= logInterval {
		f.since, f.count = now, 0
	}
	if f.count == maxLogged {
		return 0
	}
	f.count++
	return f.count
}

// refusalLog logs what the server refuses.
type refusalLog struct {
	log     logr.Logger
	limiter logLimiter
	budget  logBudget
}

// broken logs connections that failed, but not each of them, and none that was just closed.
func (l *refusalLog) broken(from net.Addr, err error) {
	if errors.Is(err, io.EOF) {
		return
	}
	l.limiter.Do("connection", func(more int) {
		l.log.Info("refused a connection", "from", from.String(), "cause", err.Error(), "alsoBefore", more)
	})
}

// denied logs that a call was denied, but neither each try nor each thing that was tried.
func (l *refusalLog) denied(c access.Caller, err error) {
	l.limiter.Do(err.Error(), func(more int) {
		switch l.budget.next() {
		case maxLogged:
			l.log.Info("refused many different requests; further ones are not logged for a minute", "from", c.Address)
		case 0:
		default:
			l.log.Info("refused a request", "from", c.Address, "cause", err.Error(), "alsoBefore", more)
		}
	})
}
