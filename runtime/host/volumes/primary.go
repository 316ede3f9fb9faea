package volumes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/host/volumes/standby"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store/durable"
)

const (
	// vetoTimeout is how long the first start of a writer waits for word that the standby has taken over.
	vetoTimeout = 5 * time.Second
	// askAgain is the wait after a request for a lease that has got no verdict.
	askAgain = 500 * time.Millisecond
	// unleasedPoll is how often to look for writers without a lease while there are any.
	unleasedPoll = 2 * time.Second
)

// primaries is the part of the node that has the data of volumes with standbys (primary.go, lease.go, outdate.go).
type primaries struct {
	*env
	keeper *poolKeeper
	damage *damageLog

	peers    atomic.Pointer[peers]
	byID     byVolume[primary]
	meetings meetings
}

// primary is the part of the node with the data of a volume that has a standby.
type primary struct {
	// upToDate is set once this process has asked the standby whether it has taken over, or has been the standby.
	upToDate atomic.Bool
	idle     atomic.Pointer[leaseConn]

	mu    sync.Mutex
	rules *standby.Primary // nil until the terms have been read
	stop  context.CancelFunc

	sending sync.Mutex // held during a copy, which stop ends
	sender  blocks.Sender
}

// withPrimary calls use with the rules of a volume, under their lock.
func (k *primaries) withPrimary(id string, use func(*standby.Primary)) error {
	p := k.byID.get(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rules == nil {
		rules, err := k.readTerms(id)
		if err != nil {
			return err
		}
		p.rules = rules
	}
	use(p.rules)
	return nil
}

// newToken returns a positive number that is exact in JSON, and that no earlier call has returned.
func newToken() int64 { return 1 + rand.Int64N(1<<52) }

func (k *primaries) readTerms(id string) (*standby.Primary, error) {
	file := k.termsFile(id)
	rules := &standby.Primary{
		Token: newToken,
		Save: func(t standby.Terms) error {
			text, err := json.Marshal(t)
			if err != nil {
				return err
			}
			return durable.Write(file, text)
		},
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return rules, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &rules.Terms); err != nil {
		return nil, fmt.Errorf("%s is damaged; remove it while the node is connected", file)
	}
	return rules, nil
}

// reportPrimary returns what the node with the data of a volume guarantees, or nil if it has never had a standby.
func (k *primaries) reportPrimary(v host.Volume) (state *host.StandbyState) {
	peers := k.peers.Load()
	if peers == nil {
		return nil
	}
	var unsaved error
	var terms standby.Terms
	err := k.withPrimary(v.ID(), func(p *standby.Primary) {
		unsaved = p.Accept(v)
		terms = p.Terms
	})
	if err := errors.Join(err, unsaved); err != nil {
		k.log.Error(err, "cannot record the standby of a volume", "volume", v.Name)
		return nil
	}
	// Whoever starts from now on takes a lease. Leases are looked at without the lock, since their renewal needs it.
	var unleased []string
	checked := false
	if terms.Leased() && v.Standby.WriterTurn != terms.Turn {
		unleased, err = peers.Unleased(v.ID(), k.path(v.ID()))
		checked = err == nil
	}
	_ = k.withPrimary(v.ID(), func(p *standby.Primary) { // the terms have been read
		if p.Terms.Turn == 0 {
			return
		}
		state = &host.StandbyState{Writer: p.Report(v.Standby, leases.BootTime(), unleased, checked && p.Terms == terms)}
		if state.Writer.Turn == 0 {
			state.Again = unleasedPoll
		}
	})
	return state
}

func (k *primaries) needsLease(id string) bool {
	v, isKnown := k.views.lookUp(id)
	view := v.Standby
	if !isKnown { // a new process renews leases before it has reconciled any volume
		view.AwaitsLeases = true
	}
	leased := true
	_ = k.withPrimary(id, func(p *standby.Primary) { leased = p.NeedsLease(view) }) // if that is unknown, they do
	return leased
}

func (k *standbys) admitWriter(ctx context.Context, v host.Volume) (leased bool, err error) {
	p := k.byID.get(v.ID())
	var terms standby.Terms
	err = k.withPrimary(v.ID(), func(rules *standby.Primary) {
		_ = rules.Accept(v) // nobody relies on terms that could not be saved
		terms, leased = rules.Terms, rules.NeedsLease(v.Standby)
	})
	if err == nil && terms.Leased() { // asking for a lease would rule out the failover that a node without the data needs
		if err = k.custodian.inspect(v).Err; err != nil {
			k.notify()
		}
	}
	if err != nil || terms.Node == "" || p.upToDate.Load() {
		return leased, err
	}
	// The standby may have taken over while this machine was off, and the managers that it reaches may not know.
	ctx, cancel := context.WithTimeout(ctx, vetoTimeout)
	defer cancel()
	for {
		verdict, err := k.askStandby(ctx, terms.Node, v.ID(), standby.Request{Turn: terms.Turn})
		if verdict == standby.Refused {
			return false, fmt.Errorf("its standby on node %s has taken over", terms.Node)
		}
		if err == nil || !delay.Sleep(ctx, askAgain) {
			break
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return false, ctx.Err()
	}
	p.upToDate.Store(true)
	return leased, nil
}

// checkStandby returns an error unless a node is the standby of a volume that is here.
func (k *primaries) checkStandby(node, id string, turn int64) error {
	v := k.views.get(id)
	var terms standby.Terms
	if err := k.withPrimary(id, func(p *standby.Primary) { terms = p.Terms }); err != nil {
		return err
	}
	hasVolume := v.From == "" && v.Ends == "" && v.Standby.Turn == turn
	if !hasVolume || terms.Node != node || terms.Turn != turn {
		return errors.New("it has not recorded this standby yet")
	}
	return nil
}

// sendCopy brings the standby's copy up to date.
func (k *primaries) sendCopy(ctx context.Context, node string, m message, conn net.Conn) (err error) {
	if err := k.checkStandby(node, m.Data, m.Request.Turn); err != nil {
		return message{Error: err.Error()}.writeTo(conn)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	p := k.byID.get(m.Data)
	p.stopSending(cancel) // the standby has given up on an earlier connection
	p.sending.Lock()
	defer p.sending.Unlock()
	began, start := leases.BootTime(), time.Now()
	offer, capture := k.offerCopy(m.Data), k.captureOf(m.Data)
	if i := slices.Index(m.Set, m.Data); i >= 0 {
		meeting, leave := k.meetings.join(node, m, k.snapshots.Load())
		defer func() { leave(err) }()
		offer.Round, capture = m.Round, meeting.Source(i)
	}
	if err := offer.writeTo(conn); err != nil || offer.Error != "" {
		return err
	}
	sent, err := p.sender.Send(ctx, conn, k.damage.undamaged(m.Data, k.sourceOf(m.Data, capture)))
	if err != nil {
		return err
	}
	if _, err := readMessage(conn, 0); err != nil {
		return err
	}
	var reply message
	var news bool
	err = k.withPrimary(m.Data, func(p *standby.Primary) {
		at := began + max(0, sent.At.Sub(start))
		if p.IsOfReplacedData(at) { // after an error, the standby does not wait for its interval
			reply.Error = "the data was replaced during the copy"
		}
		was, terms := p.CaughtUp(), p.Terms
		reply.CaughtUp = p.Copied(m.Request.Turn, at, leases.BootTime())
		news = was != p.CaughtUp() || terms != p.Terms
	})
	if news {
		k.notify()
	}
	return errors.Join(err, reply.writeTo(conn))
}

// offerCopy returns the reply to a request for a copy. A restore of lost data writes the terms before the data, so
// they are read in the opposite order.
func (k *primaries) offerCopy(id string) (reply message) {
	if !mayExist(k.path(id)) {
		return message{Error: ErrLost.Error()}
	}
	_ = k.withPrimary(id, func(p *standby.Primary) { // the terms have been read
		reply.Keep, reply.Delegation = p.Terms.Lost, p.Delegation(leases.BootTime())
	})
	return reply
}

func (k *primaries) captureOf(id string) blocks.Source {
	return func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		return k.snapshots.Load().Capture(ctx, id, o)
	}
}

// sourceOf returns the data of a volume for its standby. Writers are paused for a fifth of the interval at most.
func (k *primaries) sourceOf(id string, capture blocks.Source) blocks.Source {
	every := k.views.get(id).Standby.Every
	return func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		o.Urgent = k.views.get(id).Move == host.MoveFreeze
		o.MaxPause = min(every/5, blocks.DefaultMaxPause)
		return capture(ctx, o)
	}
}

// stopSending ends the copy that is being sent. next ends the following one, and may be nil.
func (p *primary) stopSending(next context.CancelFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stop != nil {
		p.stop()
	}
	p.stop = next
}
