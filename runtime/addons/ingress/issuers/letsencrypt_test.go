package issuers_test

import (
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/addons/ingress/issuers"
)

// boulder answers as Let's Encrypt does where Pebble differs: it keeps no contacts, an order is ready at once from an earlier
// authorization, and finalizing it answers "processing", without a Location. It checks no signatures.
type boulder struct {
	*httptest.Server
	account certificates.Account

	mu        sync.Mutex
	requests  map[string]int      // by path
	problems  map[string][]string // the types of the next answers, by path
	finalized bool
}

func newBoulder(t *testing.T) *boulder {
	t.Helper()
	b := &boulder{requests: map[string]int{}, problems: map[string][]string{}}
	b.Server = httptest.NewTLSServer(b)
	t.Cleanup(b.Close)
	b.account = certificates.Account{Directory: b.URL + "/directory", Email: "ops@shop.test", Key: newIssuer(t, v1.IssuerACME).Key.Plain, CA: b.chain()}
	return b
}

func (b *boulder) chain() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.Certificate().Raw})
}

func (b *boulder) fail(path string, problems ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.problems[path] = problems
}

func (b *boulder) count(path string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.requests[path]
}

func (b *boulder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	path := r.URL.Path
	b.requests[path]++
	w.Header().Set("Replay-Nonce", "nonce")
	if next := b.problems[path]; len(next) > 0 {
		b.problems[path] = next[1:]
		switch next[0] {
		case "gateway":
			http.Error(w, "<html>", http.StatusForbidden)
			return
		case "processing": // for an hour, by a clock far behind ours
			w.Header().Set("Date", "Mon, 01 Jan 2001 12:00:00 GMT")
			w.Header().Set("Retry-After", "Mon, 01 Jan 2001 13:00:00 GMT")
			fmt.Fprint(w, `{"status":"processing"}`)
			return
		}
		w.WriteHeader(cmp.Or(map[string]int{"unauthorized": 403, "orderNotReady": 403, "malformed": 404}[next[0]], 400))
		fmt.Fprintf(w, `{"type":"urn:ietf:params:acme:error:%s","detail":"as it says"}`, next[0])
		return
	}
	order := func(status string) {
		fmt.Fprintf(w, `{"status":%q,"authorizations":["%[2]s/authz"],"finalize":"%[2]s/finalize","certificate":"%[2]s/cert"}`, status, b.URL)
	}
	switch path {
	case "/directory":
		fmt.Fprintf(w, `{"newNonce":"%[1]s/nonce","newAccount":"%[1]s/new-acct","newOrder":"%[1]s/new-order"}`, b.URL)
	case "/new-acct", "/acct":
		w.Header().Set("Location", b.URL+"/acct")
		fmt.Fprint(w, `{"status":"valid"}`)
	case "/new-order":
		b.finalized = false
		w.Header().Set("Location", b.URL+"/order")
		w.WriteHeader(http.StatusCreated)
		order("ready")
	case "/order":
		order(map[bool]string{false: "ready", true: "valid"}[b.finalized])
	case "/finalize":
		b.finalized = true
		order("processing")
	case "/cert":
		fmt.Fprintf(w, "%s", b.chain())
	}
}

func TestManyOrdersLogInOnce(t *testing.T) {
	t.Parallel()
	b, x := newBoulder(t), new(issuers.ACME)
	for i := range 5 {
		host := fmt.Sprint(strings.Repeat("a", 60), i, ".shop.test") // too long for a common name
		order, err := x.Order(t.Context(), b.account, host)
		if err != nil {
			t.Fatal(err)
		}
		if chain, err := x.Complete(t.Context(), b.account, host, order); err != nil || string(chain) != string(b.chain()) {
			t.Fatalf("%q, %v", chain, err)
		}
	}
	if logins, updates := b.count("/new-acct"), b.count("/acct"); logins != 1 || updates != 1 {
		t.Errorf("%d logins and %d updates of the contact", logins, updates)
	}
	b.account.Email = "office@shop.test"
	if _, err := x.Order(t.Context(), b.account, "shop.test"); err != nil || b.count("/acct") != 2 {
		t.Errorf("another address is not sent: %v", err)
	}
	b.account.Key = newIssuer(t, v1.IssuerACME).Key.Plain
	if _, err := x.Order(t.Context(), b.account, "shop.test"); err != nil || b.count("/new-acct") != 2 {
		t.Errorf("another key does not log in: %v", err)
	}
}

func TestLostAndDeactivatedAccounts(t *testing.T) {
	t.Parallel()
	b, x := newBoulder(t), new(issuers.ACME)
	order := func() error { _, err := x.Order(t.Context(), b.account, "shop.test"); return err }
	if err := order(); err != nil {
		t.Fatal(err)
	}
	b.fail("/new-order", "accountDoesNotExist")
	b.fail("/new-acct", "accountDoesNotExist")
	if err := order(); err != nil || b.count("/new-acct") != 3 {
		t.Errorf("a lost account is not registered again: %v", err)
	}
	b.fail("/new-order", "rejectedIdentifier")
	wantRefusal(t, order(), "rejectedIdentifier")

	b.fail("/new-order", "unauthorized")
	b.fail("/new-acct", "unauthorized", "unauthorized")
	for range 2 { // with the account in memory, and without
		wantRefusal(t, order(), "warrenctl delete issuer/"+v1.IssuerName(v1.IssuerACME, b.account.Directory))
	}
}

// A refusal ends an order, and the next one counts against the limit of five certificates in a week.
func TestOrderOutlastsWhatIsNoVerdict(t *testing.T) {
	t.Parallel()
	b := newBoulder(t)
	for path, problems := range map[string][]string{"/finalize": {"orderNotReady"}, "/cert": strings.Fields(strings.Repeat("badNonce ", 15))} {
		order, err := new(issuers.ACME).Order(t.Context(), b.account, "shop.test")
		if err != nil {
			t.Fatal(err)
		}
		b.fail(path, problems...)
		b.fail("/acct", "invalidContact")
		x := new(issuers.ACME)
		if _, err = x.Complete(t.Context(), b.account, "shop.test", order); err == nil || errors.As(err, new(*certificates.Refusal)) {
			t.Errorf("%s: %#v", problems[0], err)
		}
		if _, err = x.Complete(t.Context(), b.account, "shop.test", order); err != nil {
			t.Errorf("after %s: %v", problems[0], err)
		}
		b.fail("/acct")
	}
}

// A replica of the server's database may not have an order or its certificate yet.
func TestOrderOutlastsA404(t *testing.T) {
	t.Parallel()
	b, x := newBoulder(t), new(issuers.ACME)
	for _, path := range []string{"/cert", "/order"} {
		order, err := x.Order(t.Context(), b.account, "shop.test")
		if err != nil {
			t.Fatal(err)
		}
		b.fail(path, "malformed", "gateway")
		for range 2 {
			_, err = x.Complete(t.Context(), b.account, "shop.test", order)
			if err == nil || errors.As(err, new(*certificates.Refusal)) {
				t.Errorf("404 at %s: got %#v, want an error that keeps the order", path, err)
			}
		}
		if _, err = x.Complete(t.Context(), b.account, "shop.test", order); err != nil {
			t.Errorf("after a 404 at %s: %v", path, err)
		}
	}
}

func TestPollingFollowsTheClockOfTheServer(t *testing.T) {
	t.Parallel()
	b, x := newBoulder(t), new(issuers.ACME)
	order, err := x.Order(t.Context(), b.account, "shop.test")
	if err != nil {
		t.Fatal(err)
	}
	b.fail("/order", "processing", "processing")
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if _, err := x.Complete(ctx, b.account, "shop.test", order); err == nil || b.count("/order") > 2 {
		t.Errorf("%v after %d requests, want a timeout after 2", err, b.count("/order"))
	}
}
