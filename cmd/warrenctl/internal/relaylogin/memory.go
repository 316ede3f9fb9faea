package relaylogin

import (
	"crypto/ecdsa"
	"io/fs"
	"sync"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/pki"
)

// InMemory returns the login of a browser, which has no files and must not be saved. The relay is the one in a PublicToken.
func InMemory(relay relay.Token, key *ecdsa.PrivateKey) *Login {
	l := &Login{Address: relay.Address, Fingerprint: relay.Fingerprint, Signer: relay.Secret}
	l.memory = &memory{bySite: map[string]pki.Credentials{}}
	l.setKey(key)
	return l
}

// memory has the credentials for sites.
type memory struct {
	mu     sync.Mutex
	bySite map[string]pki.Credentials
}

func (m *memory) get(site string) (pki.Credentials, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.bySite[site] == (pki.Credentials{}) {
		return pki.Credentials{}, fs.ErrNotExist
	}
	return m.bySite[site], nil
}

func (m *memory) set(site string, c pki.Credentials) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bySite[site] = c
}
