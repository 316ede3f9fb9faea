package ui

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/addons/sites/relay"
)

// maxVisits limits the sites that one session has asked for within sessionLinger.
const maxVisits = 64

// visits has the sites of a relay that one session looks at. It connects to no other.
type visits struct {
	life    context.Context
	end     context.CancelCauseFunc
	login   *relaylogin.Login
	shares  *shares
	changed func()

	mu     sync.Mutex
	bySite map[string]*visit
}

// visit lasts while a session asks for a site, and the person's rights there stay the same.
type visit struct {
	ctx  context.Context
	end  context.CancelCauseFunc
	idle *time.Timer
	// site is the session's own, which says why it cannot connect, until the rights are proven. Then it is the shared one.
	site atomic.Pointer[site.Site]
}

// resolve takes only the name of the site from the flags, so that they cannot lead anywhere but to the relay.
func (all *visits) resolve(flags ctl.ClientFlags) (ctl.Endpoint, error) {
	name, ok := all.login.Site(flags.Context)
	if !ok {
		return ctl.Endpoint{}, ctl.Usagef("%q is not the name of a site", flags.Context)
	}
	way, err := ctl.EndpointOfSite(all.life, all.login, name)
	all.endIfRevoked(err)
	return way, err
}

func (all *visits) endIfRevoked(err error) {
	if relay.ReasonOf(err) == relay.Unauthenticated {
		all.end(errEnded)
	}
}

// site returns what the session may see of a site now, or nil. A page has to ask again for each frame.
func (all *visits) site(name string) *site.Site {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.bySite, func(_ string, v *visit) bool { return v.ctx.Err() != nil })
	if all.bySite[name] == nil {
		if len(all.bySite) >= maxVisits {
			return nil
		}
		all.bySite[name] = all.begin(name)
	}
	v := all.bySite[name]
	v.idle.Reset(sessionLinger)
	return v.site.Load()
}

func (all *visits) begin(name string) *visit {
	v := &visit{}
	v.ctx, v.end = context.WithCancelCause(all.life)
	v.idle = time.AfterFunc(sessionLinger, func() { v.end(nil) })
	context.AfterFunc(v.ctx, all.changed)
	own, stop := context.WithCancel(v.ctx)
	p := &ctl.Program{Getenv: noVariables, Resolve: func(flags ctl.ClientFlags) (ctl.Endpoint, error) {
		way, err := all.resolve(flags)
		if err == nil {
			err = all.share(v, name, way)
		}
		switch {
		case err == nil:
			stop()
			return way, own.Err()
		case v.site.Load().State().Snapshot != nil: // the person may not be allowed to see it any more
			v.end(err)
		}
		return way, err
	}}
	v.site.Store(site.New(own, p, name, ctl.ClientFlags{Context: relaylogin.Prefix + name}, all.changed))
	return v
}

// share has the site prove the person's rights, and moves the visit to the watch for those rights.
func (all *visits) share(v *visit, name string, way ctl.Endpoint) error {
	who, err := prove(v.ctx, way, v.end)
	all.endIfRevoked(err)
	switch {
	case err == nil:
		v.site.Store(all.shares.join(v.ctx, name, who.rights, way, all.changed))
	case relay.ReasonOf(err) == "": // the site may have a new authority
		return errors.Join(err, all.login.Forget(name))
	}
	return err
}
