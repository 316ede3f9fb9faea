package logship

import (
	"os"
	"strings"
	"sync"
	"time"

	"warren.io/warren/runtime/host/volumes/leases"
)

// uptime is a reading of the one clock that cannot be set.
type uptime struct {
	Boot  string        `json:"boot"`
	Since time.Duration `json:"since"`
}

var bootID = sync.OnceValue(func() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, less time is counted after a reboot
	return strings.TrimSpace(string(id))
})

func readUptime() uptime { return uptime{bootID(), leases.BootTime()} }

// clock adds up the time for which the machine is known to have run. It is never ahead of the true time.
type clock struct {
	Now  time.Duration `json:"now"`
	Last uptime        `json:"last"`
}

func (c *clock) advance(to uptime) {
	if to.Boot == c.Last.Boot {
		c.Now += max(to.Since-c.Last.Since, 0)
	} else {
		c.Now += to.Since
	}
	c.Last = to
}

const (
	day = 24 * time.Hour
	// shareFactor limits a workload to this multiple of what is left of the budget.
	shareFactor = 4
	// connectionCost is held back for a handshake and headers, whose size is known only afterwards.
	connectionCost = 8 << 10
	// reservations is in how many steps a budget is reserved. A crash forfeits the rest of one.
	reservations = 256
)

// budget is the traffic of the present day, in bytes.
type budget struct {
	Began time.Duration `json:"began"`
	Used  int64         `json:"used"`
	// Reserved is saved before Used gets there, and counts as used after a crash.
	Reserved   int64            `json:"reserved,omitempty"`
	ByWorkload map[string]int64 `json:"byWorkload,omitempty"`
}

// allows reports whether a workload stays within its share with a batch, of which some bytes are its own.
// However much one workload writes, it leaves something for those that have used less.
func (b *budget) allows(limit int64, workload string, own, batch int64) bool {
	return (b.ByWorkload[workload]+own)/shareFactor <= limit-b.Used-batch
}

func (b *budget) isSpent(limit int64) bool { return b.Used+connectionCost > limit }

func (b *budget) attribute(workload string, bytes int64) {
	if b.ByWorkload == nil {
		b.ByWorkload = map[string]int64{}
	}
	b.ByWorkload[workload] += bytes
}
