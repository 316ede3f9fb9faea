package relayserver

import (
	"crypto/x509"
	"encoding/base64"
	"reflect"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
)

// authority is the public key of a cluster's certificate authority, in base64.
type authority string

func authorityOf(c *x509.Certificate) authority {
	return authority(base64.StdEncoding.EncodeToString(c.RawSubjectPublicKeyInfo))
}

func (a authority) hash() string {
	if a == "" {
		return ""
	}
	return relay.Hash(string(a))
}

// hasSigned ignores dates: the clock of a site may be wrong, and a locked manager renews nothing.
func (a authority) hasSigned(c *x509.Certificate) bool {
	der, _ := base64.StdEncoding.DecodeString(string(a))
	key, err := x509.ParsePKIXPublicKey(der)
	signer := x509.Certificate{PublicKey: key}
	return err == nil && signer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

// chain is the certificate of a manager, followed by the authorities that it trusts, and by endorsements.
type chain []*x509.Certificate

const maxChain = 16

func (c chain) isOfManager() bool {
	role := []string{v1.RolePrefix + string(v1.RoleManager)}
	return len(c) <= maxChain && slices.Equal(c[0].Subject.Organization, role)
}

// signer returns the authority in the chain that has signed the manager's certificate, or "".
func (c chain) signer() authority {
	if ca := c.signingCertificate(); ca != nil {
		return authorityOf(ca)
	}
	return ""
}

func (c chain) signingCertificate() *x509.Certificate {
	for _, ca := range c[1:] {
		if ca.IsCA && authorityOf(ca).hasSigned(c[0]) {
			return ca
		}
	}
	return nil
}

// descendsFrom reports whether the manager's certificate is from an authority, or from a successor of it.
func (c chain) descendsFrom(known authority) bool {
	reached := []authority{known}
	for i := 0; i < len(reached); i++ {
		if reached[i].hasSigned(c[0]) {
			return true
		}
		for _, ca := range c[1:] {
			if a := authorityOf(ca); ca.IsCA && !slices.Contains(reached, a) && reached[i].hasSigned(ca) {
				reached = append(reached, a)
			}
		}
	}
	return false
}

// trusts reports whether the chain has the authority's own certificate, and not only its endorsement.
func (c chain) trusts(a authority) bool {
	return slices.ContainsFunc(c[1:], func(ca *x509.Certificate) bool { return authorityOf(ca) == a && a.hasSigned(ca) })
}

// admit returns the record of a site once a manager has connected, and whether it may.
func (r siteRecord) admit(c chain, hello relay.Hello) (siteRecord, bool) {
	switch {
	case !c.isOfManager():
		return r, false
	case r.Token.accepts(hello.Secret):
		r = r.redeemedBy(c.signer(), hello)
	case r.isSuperseded(hello.Revision), !c.descendsFrom(r.Authority) && !c.descendsFrom(r.Recovered):
		return r, false
	case c.trusts(r.Authority): // no rotation has ended
	case hello.Store == r.Store:
		r.Authority = c.signer()
		r.Recovered = ""
	case !c.trusts(r.Recovered): // it may be a rehearsal, which must not lock out the real site
		r.Recovered = c.signer()
	}
	return r.withNotice(hello), r.Authority != ""
}

// authenticate returns the authority under which a manager is admitted. It enrolls a site that has a token.
func (s *Server) authenticate(hello relay.Hello, c chain) (authority, error) {
	// Strangers do not learn which names exist.
	refusal := relay.Errorf(relay.Unauthenticated, "the relay does not accept this cluster as site %s: "+
		"the site was removed, or its token was used by another cluster, was replaced or revoked, or has expired",
		hello.Site)
	before := s.registry.get().Sites[hello.Site]
	after, ok := before.admit(c, hello)
	if !ok {
		if replaced := before.refuseReplaced(c, hello); replaced != nil {
			s.noteRefusal(c, hello)
			return "", replaced
		}
		return "", refusal
	}
	if reflect.DeepEqual(after, before) {
		return after.Authority, nil
	}
	err := s.update(func(r *records) error {
		before = r.Sites[hello.Site]
		if after, ok = before.admit(c, hello); !ok {
			return refusal
		}
		r.setSite(hello.Site, after)
		if after.Token != before.Token {
			r.recordRedemption(hello.Secret)
		}
		return nil
	})
	switch {
	case err != nil, reflect.DeepEqual(after, before):
	case hello.Succession != nil && !reflect.DeepEqual(after.Replacements, before.Replacements):
		s.config.Log.Info("site was replaced; its former store is refused", "site", hello.Site)
	case after.Recovered != "":
		s.config.Log.Info("a recovered cluster has a new authority; the former stays valid until the site uses a new token",
			"site", hello.Site)
	default:
		s.config.Log.Info("site has a new authority", "site", hello.Site, "byToken", after.Token != before.Token)
	}
	return after.Authority, err
}
