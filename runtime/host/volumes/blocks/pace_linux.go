package blocks

import (
	"os"
	"strings"
	"sync"
	"time"
)

const (
	// minTurn and maxTurn bound how long a copy uses the disk between two rests. Most rounds end in their first turn.
	minTurn = 20 * time.Millisecond
	maxTurn = time.Second
	// probeRest is the rest in which a copy finds out whether others have begun to use a disk.
	probeRest = 50 * time.Millisecond
	// maxRest keeps a disk that has hung from delaying a copy once more.
	maxRest = time.Second
)

// pacer makes a copy yield the disk to tasks. It has one request under way, and while others use a disk, it rests for
// half of the time. I/O priorities would depend on the scheduler of the device, and could starve the copy.
type pacer struct {
	traffic func() string // changes when a disk is used

	mu    sync.Mutex
	turn  time.Duration
	began time.Time
	used  time.Duration // of this turn
}

// newPacer returns nil unless the work is in the background.
func newPacer(isBackground bool) *pacer {
	if !isBackground {
		return nil
	}
	return &pacer{traffic: diskTraffic, turn: maxTurn, began: time.Now()}
}

// do makes a request, which has to wait for the disk. A nil pacer makes it at once.
func (p *pacer) do(request func() error) error {
	if p == nil {
		return request()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.used >= p.turn {
		p.rest()
		p.began, p.used = time.Now(), 0
	}
	began := time.Now()
	err := request()
	p.used += time.Since(began)
	return err
}

func (p *pacer) rest() {
	idle := time.Since(p.began) - p.used // as while the network is slower than the disk
	if idle >= p.used {
		return
	}
	limit := probeRest
	if p.turn == minTurn {
		limit = maxRest
	}
	before := p.traffic()
	<-time.After(min(p.used-idle, limit))
	if p.traffic() == before {
		p.turn = min(2*p.turn, maxTurn)
	} else {
		p.turn = minTurn
	}
}

// diskTraffic returns the kernel's counts of what was read and written. They are those of all disks, since the device
// of a pool or of Btrfs does not show what else its disk has to do.
func diskTraffic() (counts string) {
	text, _ := os.ReadFile("/proc/vmstat") // without it, the disks seem idle
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "pgpg") {
			counts += line
		}
	}
	return counts
}
