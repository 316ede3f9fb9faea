package site

import (
	"context"
	"sync"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// listInterval is how often the relay is asked while a page shows its sites. Their last contact changes all the time.
const listInterval = 2 * time.Second

// Fleet has the sites behind a relay. Listing them connects to none of them. Its methods are safe for concurrent use.
type Fleet struct {
	life    context.Context
	program *ctl.Program
	config  string
	login   *relaylogin.Login
	relay   *relay.Client
	changed func()
	// These are set for a published page.
	find   func(site string) *Site
	failed func(error)

	mu       sync.Mutex
	sites    map[string]*Site
	list     List
	asking   bool
	answered time.Time
}

// List is the last answer of the relay.
type List struct {
	Sites []fleet.Status
	Boxes []fleet.BoxStatus
	// Waiting is true while there is no recent answer, and Err is set if that was a failure. Then no site has a verdict.
	Waiting bool
	Err     error
}

// NewFleet returns nil if the user has not logged in to a relay. The arguments are those of New.
func NewFleet(ctx context.Context, p *ctl.Program, flags ctl.ClientFlags, changed func()) (*Fleet, error) {
	path, err := p.ConfigPath(flags)
	if err != nil {
		return nil, nil // without a home directory there are no logins
	}
	login, err := relaylogin.Load(path)
	if err != nil || !login.Exists() {
		return nil, err
	}
	f := &Fleet{life: ctx, program: p, config: flags.Config, login: login, changed: changed, sites: map[string]*Site{}}
	f.relay, err = login.Relay()
	return f, err
}

// NewPublishedFleet returns the fleet of a browser's login. find provides its sites, and failed hears of the relay's errors.
func NewPublishedFleet(ctx context.Context, login *relaylogin.Login, find func(site string) *Site, failed func(error),
	changed func(),
) (f *Fleet, err error) {
	f = &Fleet{life: ctx, login: login, find: find, failed: failed, changed: changed}
	f.relay, err = login.Relay()
	return f, err
}

// Site returns the site for the name of a context, or nil. The fleet may be nil.
func (f *Fleet) Site(name string) *Site {
	if f == nil {
		return nil
	}
	site, ok := f.login.Site(name)
	if !ok {
		return nil
	}
	if f.find != nil {
		return f.find(site)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.sites[name] == nil {
		flags := ctl.ClientFlags{Context: relaylogin.Prefix + site, Config: f.config}
		f.sites[name] = New(f.life, f.program, name, flags, f.changed)
	}
	return f.sites[name]
}

// List returns at once, and asks the relay in the background if that is due.
func (f *Fleet) List() List {
	f.mu.Lock()
	defer f.mu.Unlock()
	age := time.Since(f.answered).Abs()
	if !f.asking && age >= listInterval {
		f.asking = true
		go f.ask()
	}
	list := f.list
	list.Waiting = age > probeTimeout
	if list.Waiting || list.Err != nil {
		list.Sites = ctl.Collect(list.Sites, func(s fleet.Status) fleet.Status { return s.Outdated("") })
		list.Boxes = nil
	}
	return list
}

func (f *Fleet) ask() {
	ctx, cancel := context.WithTimeout(f.life, probeTimeout)
	defer cancel()
	sites, err := f.relay.Sites(ctx)
	var boxes []relay.Box
	if err == nil && f.login.Signer == "" { // boxes are for those who have the fleet's secret
		boxes, err = f.relay.Boxes(ctx)
	}
	if err != nil && f.failed != nil {
		f.failed(err)
	}
	defer f.changed()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asking = false
	f.answered = time.Now().Round(0) // without the monotonic clock, which stops while a laptop sleeps
	f.list.Err = err
	if err == nil {
		f.list.Sites = ctl.Collect(sites, fleet.StatusOf)
		f.list.Boxes = f.login.Secret.UnfinishedBoxes(boxes)
	}
}
