package sim

import (
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
)

// The promises about the copies of data, as a failure names them.
const (
	wholeData = "no task starts on empty or torn data"
	lastCopy  = "the last copy stays"
)

// write is one change of a volume. Its number in the log, from 1, is the volume's data afterwards. 0 is no data.
type write struct {
	volume string
	// transaction is the last one in the data. An application's own process commits each to all of its volumes at once.
	transaction int
}

// writeLog has every write of a story. Its zero value is ready for use.
type writeLog struct {
	writes       []write
	transactions int
	// newest are the writes on which no other has built. A directory has one of them, or it is lost.
	newest map[int64]bool
	// committed are the replicas that have committed a transaction.
	committed map[string]bool
}

// at returns the write that has left some data.
func (l *writeLog) at(data int64) write {
	if data == 0 {
		return write{}
	}
	return l.writes[data-1]
}

// add records a write to a volume that has some data, and returns its new data.
func (l *writeLog) add(found int64, w write) int64 {
	l.writes = append(l.writes, w)
	data := int64(len(l.writes))
	delete(l.newest, found)
	meta.SetEntry(&l.newest, data, true)
	return data
}

// commitTransactions has each application's processes write to their volumes.
func (s *story) commitTransactions() {
	for _, p := range s.instances {
		if p.role != mainRole || p.began.IsZero() || !p.runs() {
			continue
		}
		s.writeLog.transactions++
		p.on.machine.Commit(p.task.Name, func(found int64) int64 {
			volume := s.writeLog.at(found).volume
			meta.SetEntry(&s.writeLog.committed, p.replica(), true)
			s.lastWrite[volume] = s.writeLog.add(found, write{volume, s.writeLog.transactions})
			return s.lastWrite[volume]
		})
	}
}

// checkWhole checks that the volumes of a process that starts are from one instant, and have what its replica wrote.
func (s *story) checkWhole(p *instance) {
	if p.role != mainRole || s.emptied[p.name] {
		return
	}
	found := map[string]int{}
	for volume, data := range p.on.machine.Mounted(p.task.Name) {
		found[volume] = s.writeLog.at(data).transaction
	}
	switch instants := slices.Compact(slices.Sorted(maps.Values(found))); {
	case len(instants) > 1:
		s.violated(wholeData, "%s starts on the transactions %v", p, found)
	case slices.Equal(instants, []int{0}) && s.writeLog.committed[p.replica()]:
		s.violated(wholeData, "%s starts on empty volumes", p)
	}
}

// checkCopies checks that some machine still has each write. No user of a story asks to destroy data.
func (s *story) checkCopies() {
	lost := maps.Clone(s.writeLog.newest)
	for _, n := range s.nodes {
		for data := range n.machine.Copies() {
			delete(lost, data)
		}
	}
	if len(lost) > 0 {
		w := s.writeLog.at(slices.Min(slices.Collect(maps.Keys(lost))))
		s.violated(lastCopy, "no machine has transaction %d of volume %s any more", w.transaction, w.volume)
	}
}
