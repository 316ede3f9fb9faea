package tasklog

import (
	"bytes"
	"fmt"
	"slices"
	"time"
)

const (
	// maxTail is how much of each stream is held back while the log has no credit.
	maxTail = 256 << 10
	// minHold limits the notices of a flood.
	minHold = time.Second
)

// limiter is a token bucket that can be overdrawn. The lock of its Log guards it.
type limiter struct {
	rate, burst, credit float64   // bytes
	at                  time.Time // of credit
	tail                int       // bytes
	streams             map[string]*heldStream
	release             *time.Timer // nil unless records are held back
	dropped             int64
	meter               *countsWriter
}

// heldStream has the latest records of a stream that are not written yet.
type heldStream struct {
	records []byte
	dropped int  // records before these
	midLine bool // the last record that was written is partial
}

// LimitRate lets the log take burst bytes at once, and rate bytes per second in the long run. Beyond that it keeps only
// the latest lines. It goes on with the credit that an earlier Log has left in meterDir. Call it before Copy.
func (l *Log) LimitRate(rate, burst int64, meterDir string) {
	l.limit = &limiter{
		rate: float64(rate), burst: float64(burst), credit: float64(burst), at: l.now(),
		tail:    int(min(max(rate, maxBatch), maxTail)),
		streams: map[string]*heldStream{},
		meter:   newCountsWriter(meterDir),
	}
	if last := ReadCounts(meterDir); last.Rate != 0 {
		l.limit.credit, l.limit.at = float64(last.Credit), time.Unix(0, last.At)
	}
	l.publish()
}

// admit writes the records of a stream, or holds them back.
func (l *Log) admit(stream string, batch []byte, lines int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.limit
	if b == nil {
		l.append(batch, lines)
		return
	}
	s := b.streams[stream]
	if s == nil {
		s = &heldStream{}
		b.streams[stream] = s
	}
	b.refill(l.now())
	if b.release == nil && b.credit > 0 {
		s.midLine = endsMidLine(batch)
		l.spend(batch, lines)
		return
	}
	if s.records = append(s.records, batch...); len(s.records) > 2*b.tail { // trimming copies, so it is done seldom
		s.trim(b.tail)
	}
	if b.release == nil {
		repaid := time.Duration(-b.credit / b.rate * float64(time.Second))
		b.release = time.AfterFunc(max(repaid, minHold), func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.writeHeld()
		})
	}
}

func (b *limiter) refill(now time.Time) {
	b.credit = min(b.credit+max(now.Sub(b.at), 0).Seconds()*b.rate, b.burst)
	b.at = now
}

// spend writes records, and charges for what the disk has taken.
func (l *Log) spend(batch []byte, lines int) {
	before := l.written
	l.append(batch, lines)
	// The last lines of each attempt are written on credit. Those of a crash loop must not delay a later run for long.
	maxDebt := float64(3 * l.limit.tail)
	l.limit.credit = max(l.limit.credit-float64(l.written-before), -maxDebt)
	l.publish()
}

func (l *Log) publish() {
	b := l.limit
	b.meter.Write(Counts{
		Written: l.written, Dropped: b.dropped, Rate: int64(b.rate), Credit: int64(b.credit), At: b.at.UnixNano(),
	})
}

// writeHeld writes what all streams have held back, in the order of time.
func (l *Log) writeHeld() {
	b := l.limit
	if b.release == nil {
		return
	}
	b.release.Stop()
	b.release = nil
	var records [][]byte
	for name, s := range b.streams {
		if len(s.records) == 0 {
			continue
		}
		s.trim(b.tail)
		records = slices.AppendSeq(append(records, s.notice(name)...), bytes.Lines(s.records))
		b.dropped += int64(s.dropped)
		*s = heldStream{midLine: endsMidLine(s.records)}
	}
	slices.SortStableFunc(records, func(x, y []byte) int { return bytes.Compare(stampOf(x), stampOf(y)) })
	b.refill(l.now())
	l.spend(bytes.Join(records, nil), len(records))
}

// trim drops the oldest records, until at most size bytes are left.
func (s *heldStream) trim(size int) {
	excess := len(s.records) - size
	if excess <= 0 {
		return
	}
	cut := excess + bytes.IndexByte(s.records[excess-1:], '\n')
	s.dropped += bytes.Count(s.records[:cut], []byte{'\n'})
	s.records = s.records[:copy(s.records, s.records[cut:])]
}

// notice returns the records that take the place of the dropped ones.
func (s *heldStream) notice(stream string) (records [][]byte) {
	if s.dropped == 0 {
		return nil
	}
	at := stampOf(s.records)
	if s.midLine { // readers would join what is on both sides of the gap
		records = append(records, fmt.Appendf(nil, "%s %s F \n", at, stream))
	}
	return append(records, fmt.Appendf(nil, dropNotice, at, stream, s.dropped, "they exceeded logging.maxRate"))
}

func stampOf(record []byte) []byte { return record[:bytes.IndexByte(record, ' ')] }

func endsMidLine(records []byte) bool {
	last, _ := parse(records[bytes.LastIndexByte(records[:len(records)-1], '\n')+1:])
	return !last.endsLine()
}
