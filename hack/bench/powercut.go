package main

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/e2e/testbed"
)

// powerCuts measures the time from the start of the daemons until every task has answered another host. Each task is a service with a port
// of its own, so the requests are the same for all peers and need no word from them. The peers do not run afterwards.
func (c *contest) powerCuts(ctx context.Context, user *testbed.Host) {
	var site []workload
	for i := range idleTasks {
		site = append(site, workload{name: fmt.Sprintf("site-%02d", i), replicas: 1, port: 8100 + i})
	}
	rounds := c.rounds(3, 1)
	var seconds figures
	for i, p := range c.peers {
		h := p.machine().host
		for _, w := range site {
			p.deploy(ctx, w)
		}
		p.settle(ctx)
		awaitAnswers(ctx, user, h, site)
		var boots samples
		for range rounds {
			for _, w := range site {
				awaitReady(ctx, p, w, 100*time.Millisecond)
			}
			sleep(ctx, 2*time.Second) // for the peer to write down what runs
			cutPower(h)
			dropPageCache(h)
			check(user.Reboot()) // or it would send to the host's old MAC address for half a minute; a real machine keeps that
			boots = append(boots, timed(func() {
				p.boot(ctx)
				awaitAnswers(ctx, user, h, site)
			}))
		}
		seconds[i] = boots.median().Seconds()
		check(h.Kill())
	}
	c.compare(row{Name: fmt.Sprintf("Boot after a power cut until %d tasks serve", len(site)), Unit: "s", Samples: rounds}, seconds[:])
}

// cutPower leaves of a host only its disk.
func cutPower(h *testbed.Host) {
	check(h.Reboot(), mountRunDir(h))
	if h.Name == nomadHost {
		check(removeNomadCgroups())
	}
}

// dropPageCache makes a host read its programs and data from the disk again.
func dropPageCache(h *testbed.Host) {
	disk := must(os.Open(diskOf(h)))
	defer disk.Close()
	check(unix.Syncfs(int(disk.Fd()))) // dirty pages would stay
	uncache(disk.Name())
}

// awaitAnswers waits until the demo has answered a user at the port of each workload.
func awaitAnswers(ctx context.Context, user, h *testbed.Host, site []workload) {
	for _, w := range site {
		demo := endpoint{user, "tcp", netip.AddrPortFrom(h.Address.Addr(), uint16(w.port)).String()}
		err := await(ctx, 10*time.Millisecond, func() error {
			ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond) // TCP repeats a lost SYN only after a second
			defer cancel()
			page, err := demo.read(ctx, http.MethodGet, "/", nil)
			if err == nil && !strings.HasPrefix(string(page), "Hello from") {
				err = fmt.Errorf("%s answers %q", demo.address, page)
			}
			return err
		})
		if err != nil {
			check(fmt.Errorf("%s: %w\n%s", h.Name, err, logTail(h)))
		}
	}
}
