//go:build e2e

package crash

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/testbed"
)

// watchAddresses checks until the test ends that no two living tasks have the same address, whatever is killed.
func (n *node) watchAddresses(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for again := time.NewTicker(20 * time.Millisecond); ctx.Err() == nil; <-again.C {
			if two := n.sharedAddress(); two != "" {
				t.Error(two)
				return
			}
		}
	}()
	t.Cleanup(func() { cancel(); <-ended })
}

// sharedAddress returns two tasks with the same address, if there are any. The first counts only if it still has the address when the
// second is seen.
func (n *node) sharedAddress() string {
	all, _ := n.Processes()
	outside, _ := os.Stat(n.NetNS)
	first := map[netip.Addr]testbed.Process{}
	for _, p := range all {
		address := addressOf(p.PID)
		space, _ := os.Stat(fmt.Sprintf("/proc/%d/ns/net", p.PID))
		if p.Kind != testbed.Task || !address.IsValid() || os.SameFile(outside, space) { // runc starts outside
			continue
		}
		if other, taken := first[address]; taken && other.Task != p.Task && addressOf(other.PID) == address && addressOf(p.PID) == address {
			return fmt.Sprintf("tasks %s and %s live and have one address, %s", other.Task, p.Task, address)
		}
		first[address] = p
	}
	return ""
}

// addressOf returns the only address of a living process's network namespace that is not a loopback address.
func addressOf(pid int) (found netip.Addr) {
	table, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/fib_trie", pid))
	lines := strings.Split(string(table), "\n")
	for i := 1; i < len(lines); i++ {
		if a, err := netip.ParseAddr(strings.TrimPrefix(strings.TrimSpace(lines[i-1]), "|-- ")); err == nil && !a.IsLoopback() && strings.Contains(lines[i], "/32 host LOCAL") {
			found = a
		}
	}
	return found
}

// checkLog checks that nothing was taken for damaged after a mere kill.
func (n *node) checkLog(t *testing.T) {
	log, err := os.ReadFile(n.LogFile)
	if err != nil {
		t.Error(err)
	}
	for line := range bytes.Lines(log) {
		if bytes.Contains(line, []byte("have been rebuilt")) || bytes.Contains(line, []byte("two attachments have the same address")) {
			t.Errorf("after kill -9: %s", line)
		}
	}
}
