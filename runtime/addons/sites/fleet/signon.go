package fleet

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
)

// PublicKey verifies what a holder of the Secret has signed. Those who come by single sign-on or with a browser have it
// in place of the Secret, which they would keep after they have left.
type PublicKey []byte

// Fingerprint returns what a relay.SignOnToken has of the key.
func (k PublicKey) Fingerprint() string { return v1.Fingerprint(k) }

func (k PublicKey) verifies(signature []byte, words ...string) bool {
	return len(k) == ed25519.PublicKeySize && ed25519.Verify(ed25519.PublicKey(k), statement(words...), signature)
}

func statement(words ...string) []byte { return fmt.Appendf(nil, "%q", words) }

func (s Secret) signingKey() ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(mac(s, "single sign-on")))
	return ed25519.NewKeyFromSeed(seed[:])
}

// PublicKey returns the key that verifies what the secret signs.
func (s Secret) PublicKey() PublicKey { return PublicKey(s.signingKey().Public().(ed25519.PublicKey)) }

func (s Secret) sign(words ...string) []byte {
	return ed25519.Sign(s.signingKey(), statement(words...))
}

// SignOnSettings signs a provider.
func (s Secret) SignOnSettings(provider v1.SingleSignOn) relay.SignOnSettings {
	provider.Groups, provider.AllowCodes = nil, false
	data, _ := json.Marshal(provider) // cannot fail
	return relay.SignOnSettings{
		Provider: relay.SignedProvider{JSON: data, Key: s.PublicKey(), Signature: s.sign("provider", string(data))},
	}
}

// SignAuthorities signs the authorities for which sites have a valid voucher.
func (s Secret) SignAuthorities(sites []relay.Site) map[string]relay.SignedAuthority {
	signed, key := map[string]relay.SignedAuthority{}, s.PublicKey()
	for _, site := range sites {
		if v := ParseSummary(site.Summary).Voucher; s.Verify(site.Name, v) {
			signed[site.Name] = relay.SignedAuthority{
				Authority: v.Authority, Key: key, Signature: s.sign("authority", site.Name, v.Authority),
			}
		}
	}
	return signed
}

// Provider returns the provider that the key has signed.
func (k PublicKey) Provider(p relay.SignedProvider) (*v1.SingleSignOn, error) {
	if !k.verifies(p.Signature, "provider", string(p.JSON)) {
		return nil, errors.New("the relay names an identity provider that no administrator has signed")
	}
	provider := &v1.SingleSignOn{}
	return provider, json.Unmarshal(p.JSON, provider)
}

// Proves reports whether the key has signed the authority of a site.
func (k PublicKey) Proves(site string, a relay.SignedAuthority) bool {
	return k.verifies(a.Signature, "authority", site, a.Authority)
}
