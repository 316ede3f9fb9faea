package lan

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// retryInterval is for problems whose end nothing reports, such as an address that is in use.
const retryInterval = 5 * time.Second

// holder maintains one link.
type holder struct {
	config
	namespace string
	changed   func()
	wake      chan struct{}
	state     atomic.Pointer[host.LANState]
	// stopListening is set while the link answers. Until it is called, only listen publishes.
	stopListening func()
}

func newHolder(namespace string, c config, changed func()) *holder {
	h := &holder{config: c, namespace: namespace, changed: changed, wake: make(chan struct{}, 1)}
	h.state.Store(&host.LANState{Pending: true})
	return h
}

func (h *holder) run(ctx context.Context) {
	defer h.endListening()
	go h.watchMachine(ctx)
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		case <-retry:
		}
		retry = nil
		if err := h.reconcile(ctx); err != nil && ctx.Err() == nil {
			h.reportUnavailable(err, true)
			retry = time.After(retryInterval)
		}
	}
}

// watchMachine wakes the holder at once, and after each change. It falls back on polling.
func (h *holder) watchMachine(ctx context.Context) {
	wake := func() { chans.Notify(h.wake) }
	for netif.WatchLinks(ctx, wake) != nil && delay.Sleep(ctx, retryInterval) {
		wake()
	}
}

// reconcile makes the link answer if it may, and mutes it otherwise.
func (h *holder) reconcile(ctx context.Context) error {
	inside, err := netif.NamespaceHandle(h.namespace)
	if err != nil {
		return err
	}
	defer inside.Close()
	link, err := h.ensureLink(h.namespace, inside)
	if err != nil {
		return err
	}
	parent, err := netlink.LinkByIndex(link.Attrs().ParentIndex)
	if err != nil {
		return fmt.Errorf("find its parent: %w", err)
	}
	if err := checkCarrier(parent); err != nil {
		// The task may start without a cable. Another one may have the address by the time that is back.
		defer h.reportUnavailable(err, false)
		return mute(inside, link)
	}
	muted, err := isMuted(inside, link)
	if err != nil {
		return err
	}
	if muted {
		h.endListening()
		if err := checkUnused(ctx, parent, h.address.Addr()); err != nil {
			return err
		}
		if err := unmute(inside, link); err != nil {
			return err
		}
	}
	if err := checkNotWiFi(parent); err != nil { // the link may be adopted, or the card may have changed its mode
		h.reportUnavailable(err, false)
		return nil
	}
	return h.beginListening(ctx, link)
}

func (h *holder) beginListening(ctx context.Context, link netlink.Link) error {
	if h.stopListening != nil {
		return nil
	}
	var conn *arpConn
	err := netif.InNamespace(h.namespace, func() (err error) {
		conn, err = listenARP(link, h.address.Addr())
		return err
	})
	if err != nil {
		return err
	}
	conn.announce()
	h.publish(host.LANState{})
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	h.stopListening = func() {
		cancel()
		<-done
	}
	go func() {
		defer close(done)
		defer conn.Close()
		h.listen(ctx, conn)
	}()
	return nil
}

func (h *holder) endListening() {
	if h.stopListening != nil {
		h.stopListening()
		h.stopListening = nil
	}
}

// listen reports a device that takes the address later. The task keeps it, or any device could end the service.
func (h *holder) listen(ctx context.Context, conn *arpConn) {
	for ctx.Err() == nil {
		if rival, _ := conn.probe(ctx, isUse); rival != nil {
			problem := fmt.Sprintf("the device %s uses its LAN address %s, too", rival, conn.address)
			h.publish(host.LANState{Problem: problem})
			delay.Sleep(ctx, retryInterval)
			continue
		}
		conn.announce() // neighbours may have learned the other device, or missed the first announcement
		h.publish(host.LANState{})
		if conn.awaitUse(ctx) != nil {
			delay.Sleep(ctx, retryInterval)
		}
	}
}

func (h *holder) reportUnavailable(cause error, pending bool) {
	h.endListening()
	problem := fmt.Sprintf("cannot use its LAN address %s: %v", h.address.Addr(), cause)
	h.publish(host.LANState{Pending: pending, Problem: problem})
}

func (h *holder) publish(state host.LANState) {
	if *h.state.Swap(&state) != state {
		h.changed()
	}
}
