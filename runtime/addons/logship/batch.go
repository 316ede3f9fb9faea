package logship

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// maxBatch bounds the memory of a shipper, in bytes before compression.
const maxBatch = 256 << 10

// batch is the lines that are under way. Their cursors move when the receiver has answered.
type batch struct {
	records    []logRecord
	progress   map[*segment]progress
	free       map[*cursor]time.Time // the next value of Free
	size       int64
	byWorkload map[string]int64
	full       bool // more lines were waiting
}

// progress is what a batch has of one file.
type progress struct{ end, lines int64 }

// workload returns the name under which a log is charged.
func (c *cursor) workload() string {
	key := cmp.Or(c.source.Workload, meta.Key{Kind: "Task", Name: c.source.Container})
	return strings.ToLower(key.Kind) + "/" + key.Name
}

// nextBatch reads waiting lines, first those of the workloads that have used the least of the budget.
func (s *shipper) nextBatch() *batch {
	var ids []string
	for id, c := range s.Cursors {
		isListed := c.source.Container != ""
		if isListed && c.waiting() > 0 {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b string) int {
		x, y := s.Cursors[a], s.Cursors[b]
		used := s.Budget.ByWorkload
		return cmp.Or(cmp.Compare(used[x.workload()], used[y.workload()]), cmp.Compare(x.waiting(), y.waiting()))
	})
	b := &batch{progress: map[*segment]progress{}, free: map[*cursor]time.Time{}, byWorkload: map[string]int64{}}
	for i := 0; i < len(ids) && !b.full; i++ {
		id := ids[(i+s.failures)%len(ids)] // in case one log is the cause of the failures
		s.withFiles(id, func(open map[*segment]*os.File) error {
			c := s.Cursors[id]
			for _, file := range c.Files {
				if b.full || file.gone || file.Waiting == 0 {
					continue
				}
				if err := s.fill(b, c, file, open[file]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return b
}

// fill adds the waiting lines of one file to a batch, or drops them if their workload has used its share.
func (s *shipper) fill(b *batch, c *cursor, file *segment, f *os.File) error {
	if file.Sent < file.Cut {
		missing, err := file.recount(f, c.parse)
		if err != nil {
			return err
		}
		s.lose(lossDeleted, missing)
	}
	workload := c.workload()
	err := file.read(f, c.parse, func(r logRecord, end int64) bool {
		r.Source = c.source
		if !r.Partial {
			r.Text = strings.TrimSuffix(r.Text, "\r") // of a terminal
		}
		size := s.exporter.Size(r)
		own := b.byWorkload[workload]
		if own == 0 && !s.Budget.allows(s.limit(), workload, size, size) {
			s.lose(lossOverBudget, file.skip())
			return false
		}
		fits := b.size == 0 || b.size+size <= s.batchSize
		if !fits || !s.Budget.allows(s.limit(), workload, own+size, b.size+size) {
			b.full = true // compression may leave room for more
			return false
		}
		b.free[c] = r.Stamp(cmp.Or(b.free[c], c.Free))
		b.records = append(b.records, r)
		b.progress[file] = progress{end: end, lines: b.progress[file].lines + 1}
		b.size += size
		b.byWorkload[workload] += size
		return true
	})
	if err == nil && !b.full && b.progress[file].lines == 0 { // any that still wait were damaged after their count
		s.lose(lossDeleted, file.skip())
	}
	return err
}

// commit moves the cursors past a batch, and divides its traffic among its workloads.
func (s *shipper) commit(b *batch, rejected int, traffic int64) {
	for file, p := range b.progress {
		file.Sent = p.end
		file.Waiting -= p.lines
	}
	for c, free := range b.free {
		c.Free = free
	}
	for workload, size := range b.byWorkload {
		s.Budget.attribute(workload, traffic*size/b.size)
	}
	s.Lines.Sent += int64(len(b.records) - rejected)
	s.lose(lossRejected, int64(rejected))
}
