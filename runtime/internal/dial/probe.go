package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"time"
)

// handshakeTimeout leaves time for the other way if one accepts a connection and then carries nothing.
const handshakeTimeout = 10 * time.Second

// Probe returns nil if a TLS handshake succeeds with one of some addresses, by either way.
func (d Dialer) Probe(ctx context.Context, config *tls.Config, addresses ...string) (first error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, len(addresses))
	for _, address := range addresses {
		go func() {
			way, err := d.handshake(ctx, config, address, 0)
			if err != nil && way != 0 && d.Applies(address) {
				_, err = d.handshake(ctx, config, address, way)
			}
			results <- err
		}()
	}
	for range addresses {
		err := <-results
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
	}
	return first
}

func (d Dialer) handshake(ctx context.Context, config *tls.Config, address string, avoid Way) (Way, error) {
	raw, way, err := d.DialAvoiding(ctx, address, avoid)
	if err != nil {
		return 0, err
	}
	defer raw.Close()
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // proxies filter by it
	return way, tls.Client(raw, config).HandshakeContext(ctx)
}
