//go:build e2e

package signon

import (
	"encoding/base64"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/idp"
)

const annasKey = "a1"

var accounts = map[string]idp.Account{
	"1": {Email: "anna@example.com", Groups: []string{"staff", "shop"}},
	"2": {Email: "anna@example.com", Verified: new(false), Groups: []string{"staff"}},
	"3": {Email: "guest@example.com"},
}

// fixture is oidc-provider on loopback, with a verifier.
type fixture struct {
	*idp.Provider
	t        *testing.T
	script   string
	server   *exec.Cmd
	config   v1.SingleSignOn
	verifier Verifier
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, script: idp.Script(t)}
	f.server = exec.Command(f.script, "serve", "127.0.0.1")
	f.Provider = idp.Start(t, f.server)
	f.Set(idp.Settings{Accounts: accounts})
	f.config = v1.SingleSignOn{Issuer: f.Issuer, ClientID: "warren", Scopes: []string{"groups"}}
	return f
}

func (f *fixture) visit(args ...string) string {
	out, err := exec.Command(f.script, append([]string{"visit"}, args...)...).CombinedOutput()
	if err != nil {
		f.t.Fatalf("visit: %v\n%s", err, out)
	}
	return string(out)
}

func (f *fixture) withBrowser(account string) (string, error) {
	return Flow{Provider: &f.config, Key: annasKey, ShowPage: func(page string) { f.visit(account, page) }}.Run(f.t.Context())
}

// elsewhere logs Anna in on another device. paste returns what she makes of the browser's last address.
func (f *fixture) elsewhere(paste func(string) string) (string, error) {
	var last string
	return Flow{
		Provider: &f.config, Key: annasKey,
		ShowCode:     func(page, code string) { f.visit("1", page, code) },
		ShowPage:     func(page string) { last = f.visit("1", page, "elsewhere") },
		ReadRedirect: func() string { return paste(last) },
	}.Run(f.t.Context())
}

func (f *fixture) must(token string, err error) string {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
	return token
}

func (f *fixture) accepts(token string) *v1.SignOnSession {
	f.t.Helper()
	session, err := f.verifier.Verify(f.t.Context(), &f.config, token, annasKey, time.Now())
	if err != nil {
		f.t.Fatal(err)
	}
	return session
}

// refuses verifies a token for a key, with a clock that is ahead.
func (f *fixture) refuses(want, token, key string, ahead time.Duration) {
	f.t.Helper()
	_, err := f.verifier.Verify(f.t.Context(), &f.config, token, key, time.Now().Add(ahead))
	f.fails(err, want)
}

func (f *fixture) fails(err error, want string) {
	f.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("error = %v, want %q", err, want)
	}
}

func TestIDTokenFromBrowser(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	token := f.must(f.withBrowser("1"))
	anna := f.accepts(token)
	if anna.Name != "anna@example.com" || !slices.Equal(anna.Groups, accounts["1"].Groups) {
		t.Errorf("session = %+v", anna)
	}
	if length := anna.Expires.Sub(anna.Issued); length != 8*time.Hour {
		t.Errorf("the session lasts %s", length)
	}
	f.refuses("another key", token, "b2", 0)
	f.refuses("not valid", "rubbish", annasKey, 0)

	parts, others := strings.Split(token, "."), f.must(f.withBrowser("2"))
	f.refuses("signature", parts[0]+"."+strings.Split(others, ".")[1]+"."+parts[2], annasKey, 0)
	f.refuses("not valid", base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))+"."+parts[1]+".", annasKey, 0)
	if name := f.accepts(others).Name; name != "2" {
		t.Errorf("somebody who claims Anna's address is called %q", name)
	}
	f.refuses(`no list of groups in the claim "groups"`, f.must(f.withBrowser("3")), annasKey, 0)
	_, err := f.withBrowser("has-left")
	f.fails(err, "access_denied")

	t.Log("another audience, and another issuer")
	f.config.ClientID = "other"
	forOther := f.must(f.withBrowser("1"))
	f.config.ClientID = "warren"
	f.refuses("audience", forOther, annasKey, 0)
	f.refuses("not valid", f.must(newFixture(t).withBrowser("1")), annasKey, 0)
	f.config.Issuer += "/"
	f.refuses("did not match", token, annasKey, 0)
}

func TestIDTokenFromAnotherDevice(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	bound := f.must(f.elsewhere(strings.Clone))
	f.accepts(bound)
	_, err := f.elsewhere(func(address string) string { return address[:40] })
	f.fails(err, "expected the whole address")

	f.config.AllowCodes = true
	f.refuses("another key", bound, "b2", 0)
	unbound := f.must(f.elsewhere(nil))
	f.accepts(unbound)
	f.refuses("has no nonce", unbound, annasKey, maxUnboundAge+time.Second)
	f.config.AllowCodes = false
	f.refuses("left the nonce out", unbound, annasKey, 0)
}

func TestIDTokenAndClocks(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	token := f.must(f.withBrowser("1"))
	f.refuses("expired at", token, annasKey, time.Hour)
	f.refuses("correct the clock", token, annasKey, -time.Hour)
	f.refuses("clock says 1970", token, annasKey, -time.Since(time.Unix(60, 0)))
	f.config.Session = meta.Duration(time.Minute)
	f.refuses("was issued at", token, annasKey, 2*time.Minute) // a token that still lasts begins no new session
	f.config.Session = 0

	for ahead, want := range map[int]string{-3600: "expired at", 3600: "was issued at"} {
		f.Set(idp.Settings{Accounts: accounts, Ahead: ahead})
		f.refuses(want, f.must(f.withBrowser("1")), annasKey, 0)
	}
	f.Set(idp.Settings{Accounts: accounts, Ahead: 120})
	f.accepts(f.must(f.withBrowser("1")))
}

func TestIDTokenAndRotatedKeys(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first := f.must(f.withBrowser("1"))
	f.accepts(first)
	f.Set(idp.Settings{Accounts: accounts, Keys: []string{"second", "first"}})
	second := f.must(f.withBrowser("1"))
	f.accepts(second)
	f.accepts(first)

	f.Set(idp.Settings{Accounts: accounts, Keys: []string{"second"}})
	f.verifier.fetched = f.verifier.fetched.Add(-keepKeys)
	f.refuses("signature", first, annasKey, 0)

	t.Log("tokens with unknown keys cause only so many requests, and do not keep out those with known ones")
	for range f.verifier.limit.Burst() * 2 {
		f.refuses("not valid", first, annasKey, 0)
	}
	f.refuses("too many logins", first, annasKey, 0)
	f.accepts(second)

	_ = f.server.Process.Kill()
	f.verifier = Verifier{}
	f.refuses("cannot use the identity provider", second, annasKey, 0)
}
