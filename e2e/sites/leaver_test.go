//go:build e2e

package sites

import (
	"strings"
	"testing"

	"warren.io/warren/e2e/rsyslog"
)

// TestLeaver revokes an admin while the site is off. Head office sees the rest in the shipped audit log.
func TestLeaver(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob, eve, shop := o.anna, o.laptop("bob"), o.laptop("eve").at("lan"), o.Add("shop")
	syslog := rsyslog.New(t, anna.Host.Command, `module(load="imtcp") input(type="imtcp" port="514")`)
	syslog.Start()
	shipped := func() string { return strings.Join(syslog.Lines(), "\n") }
	shop.StartManager("--relay-token", anna.token("site", "add", "shop"))
	anna.AwaitSaying(`^shop +Connected .* Healthy `, "site", "ls")
	shop.Apply(`{apiVersion: warren.io/v1, kind: LogTarget, metadata: {name: office},
  spec: {site: shop, audit: true, url: "syslog+tcp://` + anna.Address.Addr().String() + `"}}`)
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "admin", "all")
	login := func(author laptop, user string) []string {
		token := author.at("shop").token("token", "create", "--role", "admin", "--user", user)
		return []string{"login", shop.APIAddress(), "--token", token}
	}
	eve.Ctl(login(bob, "eve")...)
	ofBob, ofAnna := login(bob, "spare"), login(anna, "carl")
	eve.prints(` Valid .* bob$`, "token", "list")

	shop.KillWarren()
	anna.AwaitSaying(`^shop +Silent`, "site", "ls")
	anna.fails("will pass the revocation on to shop", "site", "revoke", "bob", "all")
	o.relay.KillWarren()
	o.startRelay()
	shop.StartManager()
	anna.AwaitText(`warren_audit.*anna \(admin\) via site revoke.*"deleted","key":"User/bob"`, shipped)
	eve.at("spare").fails("revoked", ofBob...)
	anna.AwaitText(`was refused Membership.Login on","key":"Token/`, shipped)
	eve.at("carl").Ctl(ofAnna...)

	anna.Ctl("site", "add", "boxed")
	anna.Ctl("site", "revoke", "bob", "boxed") // all tokens are hers, so that site will obey
	o.laptop("dora").Ctl("site", "login", anna.token("site", "invite", "dora", "--admin"))
	anna.fails("the tokens of boxed may still give bob", "site", "revoke", "bob", "boxed")

	anna.AwaitSaying(`user/eve \(admin\) has logged in with a token of bob`, "site", "revoke", "bob", "shop")
	eve.AwaitSaying(`user/carl \(admin\) has logged in with a token of anna`, "user", "rm", "anna")
}
