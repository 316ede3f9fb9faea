package proxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"net/netip"
	"runtime"
	"strconv"
	"sync/atomic"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/policy/routing"
)

// maxPasswordBytes is the limit of htpasswd. The cost of MD5 grows with the length.
const maxPasswordBytes = 255

// users is one version of an htpasswd file.
type users struct {
	accounts map[string]*account
	decoy    string // the hash that is checked for unknown users, so that they take as long as known ones
	salt     string
}

type account struct {
	hash string
	// accepted is a fast digest of the password that has last matched. Browsers send it with each request.
	accepted atomic.Pointer[[sha256.Size]byte]
}

func newUsers(hashes map[string]string) *users {
	if len(hashes) == 0 {
		return nil
	}
	u := &users{accounts: map[string]*account{}, salt: rand.Text()}
	for name, hash := range hashes {
		u.accounts[name], u.decoy = &account{hash: hash}, hash
	}
	return u
}

func (a *account) hasAccepted(digest [sha256.Size]byte) bool {
	last := a.accepted.Load()
	return last != nil && subtle.ConstantTimeCompare(last[:], digest[:]) == 1
}

// hashQueue gives password checks at most half of the CPUs. A client first waits in its own lane, so that its guesses
// hold up the logins of others by only one check.
type hashQueue struct {
	lanes   [64]chan struct{}
	running chan struct{}
}

func newHashQueue() *hashQueue {
	q := &hashQueue{running: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
	for i := range q.lanes {
		q.lanes[i] = make(chan struct{}, 1)
	}
	return q
}

// run calls check when it is the client's turn, and reports whether that came in time.
func (q *hashQueue) run(ctx context.Context, client netip.Addr, check func()) (ran bool) {
	ctx, cancel := context.WithTimeout(ctx, authTimeout)
	defer cancel()
	network, _ := client.Prefix(min(client.BitLen(), 64)) // one machine has a whole network of IPv6
	lane := q.lanes[weight(network.String(), "")%uint64(len(q.lanes))]
	withSlot(ctx, lane, func() {
		withSlot(ctx, q.running, func() {
			check()
			ran = true
		})
	})
	return ran
}

func withSlot(ctx context.Context, slots chan struct{}, f func()) {
	if chans.Send(ctx, slots, struct{}{}) {
		defer func() { <-slots }()
		f()
	}
}

func (x *exchange) passBasicAuth() bool {
	p := x.passage
	if p.BasicAuth == nil {
		return true
	}
	if p.users == nil {
		x.fail(http.StatusServiceUnavailable, "the list of users is not available")
		return false
	}
	if name, password, ok := x.in.BasicAuth(); ok && len(password) <= maxPasswordBytes {
		switch correct, checked := x.checkPassword(name, password); {
		case correct:
			p.user = name
			return true
		case !checked:
			x.abortIfGone()
			x.fail(http.StatusTooManyRequests, "too many passwords are being checked")
			return false
		}
	}
	x.Header().Set("WWW-Authenticate", "Basic realm="+strconv.Quote(cmp.Or(p.BasicAuth.Realm, "Restricted")))
	x.fail(http.StatusUnauthorized, "the user name or the password is missing or wrong")
	return false
}

func (x *exchange) checkPassword(name, password string) (correct, checked bool) {
	u := x.passage.users
	a, known := u.accounts[name]
	if !known {
		a = &account{hash: u.decoy}
	}
	digest := sha256.Sum256([]byte(u.salt + password))
	if a.hasAccepted(digest) {
		return true, true
	}
	checked = x.port.hashes.run(x.in.Context(), x.passage.client, func() {
		// An earlier request in the queue may have had the same password.
		if correct = a.hasAccepted(digest) || routing.MatchesPassword(a.hash, password); correct {
			a.accepted.Store(&digest)
		}
	})
	return correct && known, checked
}
