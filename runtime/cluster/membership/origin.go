package membership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
)

// Origin records the recovery from which the store of a manager comes. See hack/design/succession.md.
type Origin struct {
	Standing pki.Standing `json:"standing"`
	Epoch    int64        `json:"epoch"`
	// Restored is when this machine has restored a backup, by its own clock. It is zero after other recoveries.
	Restored time.Time `json:"restored,omitzero"`
	// Managers are the addresses of the managers in that backup, until they have given way.
	Managers []string `json:"managers,omitempty"`
}

// continued returns the origin of a store with which a manager goes on alone, as its user has asked.
func (o Origin) continued(epoch int64) Origin {
	if o.Standing == pki.StoreRehearsal {
		o.Epoch = epoch
		return o
	}
	return Origin{Standing: pki.StoreTakesOver, Epoch: epoch}
}

// contested returns the origin of a store that has met an original which has started after it. Managers are asked at
// once, and another one may just have shown that the site has outlived the recovery.
func (o Origin) contested() Origin {
	if o.Standing != pki.StoreRehearsal {
		o.Standing = pki.StoreContested
	}
	return o
}

// started is about when this process began.
var started = time.Now()

// Claim returns what this manager says of its store.
func (s *Self) Claim() pki.StoreClaim {
	id := s.Identity()
	return pki.StoreClaim{Standing: id.Origin.Standing, Epoch: id.Origin.Epoch, Node: id.Name, Uptime: time.Since(started)}
}

// IsRehearsal reports whether this node is a copy of a site. A change of that needs another process.
func (s *Self) IsRehearsal() bool { return s.Identity().Origin.Standing == pki.StoreRehearsal }

// isUnasked reports whether this manager may not tell a majority of an earlier store to give way.
func (s *Self) isUnasked() bool { return s.Claim().IsUnasked(0) }

// ErrRehearsal is the answer to whatever would let a rehearsal act outside its machine.
var ErrRehearsal = errors.New("this machine is a rehearsal, which acts on nothing outside itself")

const takeOverRemedy = "to make this machine the site: warren stop, warren recover --take-over, warren run"

// OriginWarnings says what a user has to know about a restored store.
func (s *Self) OriginWarnings() []string {
	switch s.Identity().Origin.Standing {
	case pki.StoreRehearsal:
		return []string{ErrRehearsal.Error() + "; " + takeOverRemedy}
	case pki.StoreContested:
		return []string{"the managers from before the recovery have run again, so no further node follows this one; " +
			takeOverRemedy + "; to leave the site to them, use --rehearse"}
	}
	return nil
}

// strandedAfter is how long a manager has to be without a majority before it follows a backup unasked. Elections and
// restarts take less.
const strandedAfter = 30 * time.Second

// checkFollow fails unless this manager may give up its store for a newer one.
func (s *Service) checkFollow(c pki.StoreClaim) error {
	lead := s.Etcd.Load().Leadership
	isWaiting := lead.LeaderlessFor() < strandedAfter
	switch {
	case c.Standing == pki.StoreTakesOver:
		return nil
	case isWaiting:
		return pki.ErrSiteWorks
	}
	return c.CheckFollow(lead.LastContact())
}

// meetOriginal reacts to a working majority of the store that this one was restored from. One that has run since
// before the recovery is the site. One that has started later may have been given up, and been switched on by mistake.
func (s *Service) meetOriginal(address string, original pki.StoreClaim) error {
	own := s.Identity().Origin
	hasOutlived := !own.Restored.IsZero() && original.Uptime > time.Since(own.Restored).Abs()
	if !hasOutlived || len(s.OtherMembers()) > 0 { // a rehearsal has only one machine
		if own.Standing == pki.StoreRestored {
			s.Log.Error(pki.ErrSiteWorks, "the managers from before the recovery run, too; "+takeOverRemedy, "address", address)
		}
		return s.Update(func(id *Identity) { id.Origin = id.Origin.contested() })
	}
	// Its tasks stop first, since some may not start again.
	if err := s.Update(func(id *Identity) { id.Origin.Standing, id.Superseded = pki.StoreRehearsal, true }); err != nil {
		return err
	}
	s.Log.Info("the site that this machine was restored from works; continuing as a rehearsal", "address", address)
	s.Restart(fmt.Errorf("%w: it is a rehearsal", ErrRestart))
	return nil
}

const (
	// firstLookTimeout is how long the tasks of a restored site wait for managers that are probably gone.
	firstLookTimeout = time.Second
	// slowSearchAfter is when the search for them slows down to slowSearchInterval.
	slowSearchAfter, slowSearchInterval = time.Hour, time.Minute
)

// LookForOriginal asks the managers of the backup once, before this node acts as the site.
func (s *Service) LookForOriginal(ctx context.Context) error {
	looking, cancel := context.WithTimeout(ctx, firstLookTimeout)
	defer cancel()
	s.visitOriginal(looking)
	if cause := context.Cause(ctx); errors.Is(cause, ErrRestart) {
		return cause
	}
	return nil
}

// WatchOriginal keeps asking them, since this machine may be cut off from them for any time.
func (s *Service) WatchOriginal(ctx context.Context) {
	for wait := searchInterval; len(s.Identity().Origin.Managers) > 0 && !s.IsRehearsal() && delay.Sleep(ctx, wait); {
		s.visitOriginal(ctx)
		if time.Since(started) > slowSearchAfter {
			wait = slowSearchInterval
		}
	}
}

func (s *Service) visitOriginal(ctx context.Context) {
	var visits sync.WaitGroup
	for _, address := range s.Identity().Origin.Managers {
		visits.Go(func() {
			if err := s.compareStores(ctx, address); err != nil {
				s.Log.V(1).Info("cannot find a manager of the backup", "address", address, "cause", err.Error())
			}
		})
	}
	visits.Wait()
}
