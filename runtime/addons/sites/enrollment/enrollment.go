// Package enrollment turns a box that has booted from a fleet's image into a node. The box waits at the relay until
// head office approves it, and then founds a site, joins one, or succeeds one. See hack/design/sites.md#enrollment.
package enrollment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/backups/restore/staging"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// Box is this machine until its enrollment has ended.
type Box struct {
	Token           string // as configured; "" for a machine that was set up in another way
	DataDir, RunDir string
	Version         string
	VolumePool      meta.Bytes
	Log             logr.Logger
	// Join makes this machine a node of a cluster.
	Join func(ctx context.Context, node, manager, token string) error
	// SetStatus gets why this machine is not a node yet.
	SetStatus func(error)

	token    relay.Token
	keys     keys
	state    state
	newest   atomic.Int64    // state.Newest, for the link
	approval *fleet.Approval // nil while there is none
	progress *progress       // of approval

	link        *relay.BoxLink // nil until load has succeeded
	disconnect  func()
	installed   atomic.Bool
	offers      chan relay.BoxOffer // has only the latest
	attempts    chan error          // likewise
	reconnected chan struct{}
	released    chan struct{} // the relay expects nothing more of the box
}

// The waits between attempts to install. An attempt may fetch much over a metered link.
const (
	firstRetry   = 2 * time.Second
	slowestRetry = 30 * time.Minute
)

// Install returns once the data directory has a node. It may be called again after an error. The box stays connected
// until ctx ends, or Finish is done.
func (b *Box) Install(ctx context.Context) error {
	if b.currentToken() == "" || b.installed.Load() {
		return nil
	}
	if err := b.load(); err != nil || b.link == nil {
		return err
	}
	b.installed.Store(b.isInstalled())
	if b.installed.Load() && b.approval == nil && b.state.Result == nil { // warren join or recover has made the node
		b.link = nil
		return nil
	}
	b.connect(ctx)
	if !b.installed.Load() {
		if err := b.followOffers(ctx); err != nil {
			b.disconnect()
			return err
		}
		b.installed.Store(true)
	}
	if b.approval == nil {
		b.link.Report(relay.BoxReport{Approval: b.state.Newest, State: relay.BoxInstalling, Installed: true})
		return nil
	}
	b.progress.commit()
	b.progress.step("starting")
	if err := b.setDefaultListen(); err != nil { // the node may not start either, but then it says why
		b.Log.Error(err, "cannot save where this box listens")
	}
	return nil
}

// followOffers installs the present approval, and starts over whenever that changes.
func (b *Box) followOffers(ctx context.Context) error {
	defer showOnScreen(b.RunDir, "")
	b.show("connecting to head office")
	current := b.startInstalling(ctx)
	defer func() { current.stop() }()
	shown := ""
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-current.done:
			return ctx.Err()
		case err := <-b.attempts:
			text := "waiting for head office to approve it"
			if err != nil {
				text = err.Error()
			}
			if b.approval == nil && text != shown {
				shown = text
				b.show(text)
			}
		case o := <-b.offers:
			next, ok := b.verify(o)
			if !ok {
				continue
			}
			current.stop()
			if b.approval != nil && b.isInstalled() {
				return nil
			}
			if err := b.accept(next, o.Sealed); err != nil {
				return err
			}
			current = b.startInstalling(ctx)
		}
	}
}

// load reads the state, or makes the keys of a blank box.
func (b *Box) load() (err error) {
	if b.token, err = fleet.ParseEnrollmentToken(b.currentToken()); err != nil {
		return err
	}
	b.state, err = readState(b.DataDir)
	hasNode := membership.CheckNode(b.DataDir) == nil
	isUnusable := errors.Is(err, fs.ErrNotExist) || errors.Is(err, errDamaged)
	switch {
	case hasNode && isUnusable:
		b.link = nil
		return nil
	case isUnusable, err == nil && !hasNode && b.state.Approval == nil && b.state.isFromImage(membership.ReadHardware()):
		if b.state, err = newState(); err == nil {
			err = b.state.save(b.DataDir)
		}
	}
	if err != nil {
		return fmt.Errorf("enrollment: %w", err)
	}
	if b.keys, err = b.state.keys(); err != nil {
		return err
	}
	b.link = &relay.BoxLink{Token: b.token, Certificate: b.keys.certificate}
	b.link.Addresses, b.link.OnAddress = b.dialOrder, b.learnAddress
	b.newest.Store(b.state.Newest)
	b.setApproval(nil)
	if b.state.Approval != nil {
		a, err := b.keys.open(b.state.Approval, b.token)
		if err != nil {
			return fmt.Errorf("enrollment: %w; has --relay-token changed? try: warren reset", err)
		}
		b.setApproval(&a)
	}
	return nil
}

func (b *Box) setApproval(a *fleet.Approval) {
	b.approval = a
	if a == nil {
		b.link.Report(relay.BoxReport{Approval: b.state.Newest, State: relay.BoxWaiting})
		return
	}
	b.progress = &progress{link: b.link, approval: a.ID, key: a.ProgressKey, now: fleet.Progress{Log: b.state.Log}}
}

func (b *Box) isInstalled() bool {
	if b.approval != nil && b.approval.Action == relay.ReplaceSite {
		return membership.IsRecovered(b.DataDir)
	}
	return membership.CheckNode(b.DataDir) == nil
}

// sendLatest replaces what the reader of a channel with room for one value has not taken. There is one sender.
func sendLatest[T any](c chan T, v T) {
	select {
	case <-c:
	default:
	}
	c <- v
}

func (b *Box) connect(ctx context.Context) {
	b.offers, b.attempts = make(chan relay.BoxOffer, 1), make(chan error, 1)
	b.reconnected, b.released = make(chan struct{}, 1), make(chan struct{}, 1)
	b.link.OnOffer = func(o relay.BoxOffer) { sendLatest(b.offers, o) }
	b.link.OnAttempt = func(err error) {
		sendLatest(b.attempts, err)
		switch reason := relay.ReasonOf(err); {
		case err == nil:
			chans.Notify(b.reconnected)
		case reason == relay.Unauthenticated: // an approved box needs no token
			sendLatest(b.offers, relay.BoxOffer{})
		case reason == relay.NotFound:
			chans.Notify(b.released)
		}
	}
	siteToken := relay.Hash(b.state.SiteSecret)
	b.link.Hello = func() relay.BoxHello {
		return relay.BoxHello{
			Secret: b.token.Secret, SiteToken: siteToken, Approval: b.newest.Load(), Installed: b.installed.Load(),
			BoxIdentity: relay.BoxIdentity{ // read each time, since a driver may load late
				Serial: readSerial("/sys"), MACs: readMACs(), Release: plainText(b.Version),
				EncryptionKey: b.keys.encryption.PublicKey().Bytes(), OfficeKey: b.token.Login,
			},
		}
	}
	b.disconnect = background(ctx, b.link.Run)
}

func background(ctx context.Context, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { run(ctx) })
	return func() {
		cancel()
		work.Wait()
	}
}

// show tells people at the box how to name it to head office, and how far it has come.
func (b *Box) show(text string) {
	label := "box " + b.keys.fullCode
	if serial := readSerial("/sys"); serial != "" {
		label += ", serial number " + serial
	}
	if macs := readMACs(); len(macs) > 0 {
		label += ", MAC " + strings.Join(macs, " ")
	}
	b.Log.Info("this box is not a node yet", "code", b.keys.fullCode, "state", text)
	b.SetStatus(fmt.Errorf("%s: %s", label, text))
	showOnScreen(b.RunDir, label+"\n"+text)
}

// verify returns the approval in an offer, or nil for a cancellation. It reports whether that changes anything.
func (b *Box) verify(o relay.BoxOffer) (_ *fleet.Approval, changes bool) {
	if o.ID == 0 {
		return nil, b.approval != nil
	}
	if o.ID <= b.newest.Load() {
		return nil, false
	}
	a, err := b.keys.open(o.Sealed, b.token)
	if err == nil && a.ID != o.ID {
		err = errors.New("the relay offers an earlier approval as a new one")
	}
	if err != nil {
		b.Log.Error(err, "ignoring an approval")
		return nil, false
	}
	return &a, true
}

// accept replaces the approval, or with nil gives it up. No installation is under way.
func (b *Box) accept(a *fleet.Approval, sealed []byte) error {
	continues := a != nil && b.approval != nil && a.Action == b.approval.Action && a.Site == b.approval.Site
	if !continues && membership.CheckNode(b.DataDir) == nil {
		b.Log.Info("ignoring a change of the approval, since the data directory has a node already")
		if b.approval != nil {
			b.progress.commit()
		}
		return nil
	}
	if !continues { // the box may go to another site
		if err := staging.In(b.DataDir).Remove(); err != nil {
			return fmt.Errorf("enrollment: %w", err)
		}
	}
	next := b.state
	next.Approval, next.Log = nil, nil
	if a != nil {
		next.Newest, next.Approval = a.ID, sealed
	}
	if err := next.save(b.DataDir); err != nil {
		return fmt.Errorf("enrollment: %w", err)
	}
	b.state = next
	b.newest.Store(next.Newest)
	b.setApproval(a)
	if a == nil {
		b.show("its approval was canceled; waiting for head office to approve it")
	}
	return nil
}

// installation is the work on one approval. done is closed when that ends, and is nil without an approval.
type installation struct {
	done chan struct{}
	stop func()
}

func (b *Box) startInstalling(ctx context.Context) installation {
	if b.approval == nil {
		return installation{stop: func() {}}
	}
	done := make(chan struct{})
	return installation{done: done, stop: background(ctx, func(ctx context.Context) {
		defer close(done)
		b.keepInstalling(ctx)
	})}
}

// keepInstalling returns when the box is installed, or ctx ends.
func (b *Box) keepInstalling(ctx context.Context) {
	a := *b.approval
	b.show(fmt.Sprintf("approved for site %s by %s; installing", a.Site, a.By))
	b.progress.step("")
	for failures, strikes := 1, 0; ; failures++ {
		b.progress.begin()
		err := b.install(ctx, a)
		log, fetched := b.progress.outcome()
		for _, line := range log {
			b.Log.Info("recovery", "output", line)
		}
		if b.isInstalled() {
			b.saveLog(log, err)
			return
		}
		if ctx.Err() != nil {
			return
		}
		err = cmp.Or(err, errors.New("the installation has left no node"))
		b.show(fmt.Sprintf("installing for site %s has failed, trying again: %v", a.Site, err))
		// One failure is often a link that has dropped, and would only end the command at head office.
		if strikes++; fetched {
			strikes = 1
		}
		b.progress.update(func(p *fleet.Progress) {
			p.Step = "trying again after: " + truncate(err.Error(), maxLine)
			if strikes > 1 {
				p.State, p.Step, p.Error = relay.BoxFailed, "", err.Error()
			}
		})
		select {
		case <-b.reconnected: // the link is back, so the cause may be gone
			strikes = 0
			b.progress.step("")
		case <-time.After(delay.Backoff(failures, firstRetry, slowestRetry)):
		case <-ctx.Done():
			return
		}
	}
}

// saveLog keeps the output of an installation for its last report, which may come after a reboot.
func (b *Box) saveLog(log []string, problem error) {
	if problem != nil {
		log = append(log, "warning: "+problem.Error())
	}
	if len(log) == 0 {
		return
	}
	b.state.Log = log
	if err := b.state.save(b.DataDir); err != nil {
		b.Log.Error(err, "cannot save the output of the installation")
	}
}
