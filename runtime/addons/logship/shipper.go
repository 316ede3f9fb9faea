package logship

import (
	"context"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

const (
	countDelay    = time.Second      // after a change of the files
	pollInterval  = 10 * time.Second // while they cannot be watched or read
	saveDelay     = time.Minute
	exportTimeout = time.Minute
	stopTimeout   = 2 * time.Second // for a batch that is under way, which would otherwise be sent twice
	maxBackoff    = 2 * time.Minute
	maxRetryAfter = time.Hour
	maxLinger     = time.Minute
)

// shipper sends to one target with one spec. Only its own goroutine uses the fields from state on.
type shipper struct {
	Config
	node          *Node
	object        *v1.LogShipper
	stop          context.CancelFunc
	done          chan struct{}
	countRequests chan chan struct{}
	report        atomic.Pointer[v1.LogShipperStatus]
	traffic       atomic.Int64 // that is not charged yet

	state
	saved    []byte
	watcher  watcher
	exporter exporter // nil with setupErr

	inFlight *batch
	// batchSize starts again with one line after a failure, so that retries cost little, and grows to batchLimit.
	batchSize, batchLimit int64
	reached               bool // the last attempt has succeeded
	failures              int  // in a row
	throttled             bool // the receiver has asked for a long pause

	setupErr, readErr, sendErr, saveErr error
}

func (s *shipper) limit() int64 { return int64(s.object.Spec.Settings.DailyBudget) }

func (s *shipper) after(d time.Duration) <-chan time.Time {
	return time.After(d / (time.Second / s.node.second))
}

func (s *shipper) run(ctx context.Context) {
	s.begin()
	defer s.end()
	exportCtx, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	results := make(chan exportResult)
	var countDue, sendDue, saveDue <-chan time.Time
	justSaved := false
	for {
		s.advanceClock()
		if s.inFlight == nil {
			s.sweep()
			if sendDue == nil {
				s.send(exportCtx, results)
			}
		}
		changed := s.publish()
		mayBeUnsaved := changed || !justSaved || s.saveErr != nil // no report shows that a log has ended
		if saveDue == nil && mayBeUnsaved {
			saveDue = s.after(saveDelay)
		}
		justSaved = false
		if countDue == nil && (s.watcher.incomplete || s.readErr != nil) {
			countDue = s.after(pollInterval)
		}
		select {
		case <-s.watcher.changed:
			if countDue == nil {
				countDue = s.after(countDelay)
			}
		case <-countDue:
			countDue = nil
			s.count()
		case counted := <-s.countRequests:
			s.count()
			close(counted)
		case result := <-results:
			sendDue = s.after(s.finish(result))
		case <-sendDue:
			sendDue = nil
		case <-saveDue:
			saveDue = nil
			s.save()
			justSaved = true
		case <-s.after(s.untilExpiry()):
		case <-ctx.Done():
			if s.inFlight != nil {
				time.AfterFunc(stopTimeout, abort)
				s.finish(<-results)
			}
			return
		}
	}
}

func (s *shipper) begin() {
	s.watcher.changed = make(chan struct{}, 1)
	s.batchSize, s.batchLimit = maxBatch, maxBatch
	if !reflect.DeepEqual(s.Settings, &s.object.Spec.Settings) {
		clear(s.Losses) // the change may be their cure
	}
	s.exporter, s.setupErr = s.openExporter()
	s.count()
	s.save()
}

func (s *shipper) openExporter() (_ exporter, err error) {
	spec := &s.object.Spec
	config := exportConfig{URL: spec.Settings.URL, Site: spec.Settings.Site, Node: spec.Node, Traffic: &s.traffic}
	if spec.Settings.Credentials != "" {
		if config.Credentials, err = s.Decrypt(host.Source{Source: spec.Source(), Sealed: spec.Sealed}); err != nil {
			return nil, err
		}
	}
	return s.node.newExporter(config)
}

func (s *shipper) end() {
	s.watcher.close()
	if s.exporter != nil {
		s.exporter.Close()
	}
	s.advanceClock()
	s.Budget.Used += s.traffic.Swap(0)
	s.Budget.Reserved = 0
	s.saved = nil // for the sake of the clock
	s.save()
}

func (s *shipper) advanceClock() {
	s.Clock.advance(s.node.uptime())
	if s.Clock.Now-s.Budget.Began >= day {
		s.Budget = budget{Began: s.Clock.Now}
		s.batchLimit = maxBatch // the receiver may take more by now, and small batches waste the budget
	}
	for reason, at := range s.Losses {
		if s.Clock.Now-at >= lossMemory {
			delete(s.Losses, reason)
		}
	}
}

// untilExpiry returns when time alone changes the report.
func (s *shipper) untilExpiry() time.Duration {
	next := s.Budget.Began + day
	for _, at := range s.Losses {
		next = min(next, at+lossMemory)
	}
	return next - s.Clock.Now
}

// send starts the export of a batch, if there are lines or the receiver is not known to work.
func (s *shipper) send(ctx context.Context, results chan<- exportResult) {
	if s.setupErr != nil || s.Budget.isSpent(s.limit()) {
		return
	}
	b := s.nextBatch()
	if len(b.records) == 0 && s.reached {
		s.sweep()
		return
	}
	if needed := s.Budget.Used + b.size + connectionCost; needed > s.Budget.Reserved {
		s.Budget.Reserved = needed + s.limit()/reservations
		s.save()
	}
	s.inFlight = b
	go func() {
		ctx, cancel := context.WithTimeout(ctx, exportTimeout)
		defer cancel()
		results <- s.exporter.Export(ctx, b.records)
	}()
}

// finish takes the result of the batch that was under way, and returns the pause before the next.
func (s *shipper) finish(r exportResult) time.Duration {
	b := s.inFlight
	s.inFlight = nil
	traffic := s.traffic.Swap(0)
	s.Budget.Used += traffic
	if r.TooLarge {
		s.batchLimit = b.size / 2
		s.batchSize = s.batchLimit
		return 0
	}
	if _, isKnown := s.Losses[lossRejected]; r.Rejected > 0 && !isKnown {
		s.Log.Info("the receiver rejects lines", "answer", fmt.Sprintf("%.300s", r.Detail))
	}
	if r.Err == nil || r.Rejected > 0 {
		s.commit(b, r.Rejected, traffic)
	}
	s.sendErr = r.Err
	s.reached = r.Err == nil
	s.throttled = r.RetryAfter > maxLinger
	if r.Err != nil {
		s.failures++
		s.batchSize = 0
		return max(delay.JitteredBackoff(s.failures, time.Second, maxBackoff), min(r.RetryAfter, maxRetryAfter))
	}
	s.failures = 0
	s.batchSize = min(max(s.batchSize, 4*b.size), s.batchLimit)
	if b.full || len(b.records) == 0 {
		return 0
	}
	return s.linger()
}

// linger returns how long lines are collected, so that the overhead of batches takes a tenth of the budget at most.
func (s *shipper) linger() time.Duration {
	return min(day*time.Duration(10*s.exporter.Overhead())/time.Duration(s.limit()), maxLinger)
}
