package v1

import "warren.io/warren/apis/meta"

// Decryption configures how a source decrypts files that were encrypted with SOPS and age.
type Decryption struct {
	// Secret is the name of a Secret whose values are the private keys of the site, in the format that age-keygen writes.
	Secret string `json:"secret"`
}

func (d Decryption) check(p *meta.Problems, at string) {
	if why := meta.CheckName(d.Secret); d.Secret != "" && why != "" {
		p.Add(at+".decryption.secret", "%s; it is the name of a Secret", why)
	}
}

func (d Decryption) references() []meta.Key {
	if d.Secret == "" {
		return nil
	}
	return []meta.Key{{Kind: SecretKind.Name, Name: d.Secret}}
}

// References implements meta.Referrer.
func (s *BundleSpec) References() []meta.Key { return s.Decryption.references() }
