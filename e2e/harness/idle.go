//go:build e2e

package harness

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

var reconcileCounts = regexp.MustCompile(`(?m)^warren_reconciles_total\{controller="agent/.*`)

// AwaitIdle waits for a second in which no controller of the agent runs. Controllers that keep waking each other
// write nothing and break nothing, so that no other check notices them.
func (n *Node) AwaitIdle() {
	n.T.Helper()
	var last []string
	var since time.Time
	n.Await("its controllers are idle", func() bool {
		metrics := n.Get("/metrics").Body
		counts := reconcileCounts.FindAllString(metrics, -1)
		// A guarded program runs this one to see whether the agent hangs.
		counts = slices.DeleteFunc(counts, func(line string) bool { return strings.Contains(line, "agent/upgrade") })
		if len(counts) == 0 || !slices.Equal(counts, last) {
			last, since = counts, time.Now()
		}
		return time.Since(since) > time.Second
	})
}
