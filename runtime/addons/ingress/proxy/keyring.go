package proxy

import (
	"crypto/tls"
	"net"
	"strings"
)

// certificate is a host.Certificate as the process gets it.
type certificate struct {
	ID    string // of the content
	Hosts []string
	// Chain and Key are PEM. They are left out if the process has them already.
	Chain, Key []byte `json:",omitempty"`
}

// keyring is the certificates of one config. It is not modified once it is in use.
type keyring struct {
	byID, byHost map[string]*tls.Certificate
}

// newKeyring parses only the certificates that old does not have. The hosts of a bad one keep what they had.
func newKeyring(all []certificate, old *keyring) (k *keyring, bad map[string]string) {
	k, bad = &keyring{byID: map[string]*tls.Certificate{}, byHost: map[string]*tls.Certificate{}}, map[string]string{}
	for _, c := range all {
		if k.byID[c.ID] == nil {
			k.byID[c.ID] = old.byID[c.ID]
		}
		if k.byID[c.ID] != nil || c.Chain == nil {
			continue
		}
		pair, err := tls.X509KeyPair(c.Chain, c.Key)
		if err != nil {
			bad[c.ID] = describeBadPair(err)
			continue
		}
		pair.Leaf = nil // a server does not need it, and it is the larger part
		k.byID[c.ID] = &pair
	}
	for _, c := range all {
		for _, host := range c.Hosts {
			pair := k.byID[c.ID]
			if pair == nil {
				pair = old.byHost[host]
			}
			if pair != nil && k.byHost[host] == nil {
				k.byHost[host] = pair
			}
		}
	}
	return k, bad
}

func describeBadPair(err error) string {
	return "tls.crt and tls.key are not a certificate and its key: " + strings.TrimPrefix(err.Error(), "tls: ")
}

// find returns the certificate for the name that a client asks for, or nil. A client that connects to an address sends no name.
func (k *keyring) find(hello *tls.ClientHelloInfo) *tls.Certificate {
	name := hello.ServerName
	if local, ok := hello.Conn.LocalAddr().(*net.TCPAddr); ok && name == "" {
		name = local.IP.String()
	}
	_, c, _ := matchHost(k.byHost, strings.ToLower(name))
	return c
}
