package issuers

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/acme"

	"warren.io/warren/controllers/certificates"
)

const (
	// stepTimeout limits a step of an order, which another attempt continues.
	stepTimeout = 3 * time.Minute
	// parallelSteps limits the load on a server.
	parallelSteps = 4
)

// ACME implements certificates.ACME. The zero value is ready for use.
type ACME struct {
	mu      sync.Mutex
	servers map[string]*server // by directory
}

// server is the state of the talk with one ACME server.
type server struct {
	steps chan struct{}

	mu      sync.Mutex // held during a login: two requests at once may create two accounts for one key
	account session
}

func (x *ACME) server(directory string) *server {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.servers == nil {
		x.servers = map[string]*server{}
	}
	if x.servers[directory] == nil {
		x.servers[directory] = &server{steps: make(chan struct{}, parallelSteps)}
	}
	return x.servers[directory]
}

// run runs a step with a client that is logged in.
func (x *ACME) run(ctx context.Context, a certificates.Account, step func(context.Context, *acme.Client) error) error {
	s := x.server(a.Directory)
	select {
	case s.steps <- struct{}{}:
		defer func() { <-s.steps }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	key, err := parseKey(a.Key)
	if err != nil {
		return err
	}
	c := &acme.Client{Key: key, DirectoryURL: a.Directory, HTTPClient: newHTTPClient(a.CA), UserAgent: "warren", RetryBackoff: retryBadNonce}
	defer c.HTTPClient.CloseIdleConnections()
	return classify(s.asAccount(ctx, c, a, step))
}

// Order implements certificates.ACME.
func (x *ACME) Order(ctx context.Context, a certificates.Account, host string) (o certificates.Order, err error) {
	if _, o.Key, err = newKey(); err != nil {
		return o, err
	}
	err = x.run(ctx, a, func(ctx context.Context, c *acme.Client) error {
		if err := x.server(a.Directory).setContact(ctx, c, a.Email); err != nil {
			return err
		}
		order, err := c.AuthorizeOrder(ctx, acme.DomainIDs(host))
		if err != nil {
			return err
		}
		if o.URL = order.URI; o.URL == "" || len(o.URL) > maxMessage {
			return &certificates.Refusal{Message: "the ACME server did not return the URL of the order"}
		}
		return nil
	})
	return o, err
}

// Complete implements certificates.ACME.
func (x *ACME) Complete(ctx context.Context, a certificates.Account, host string, o certificates.Order) ([]byte, error) {
	var chain [][]byte
	err := x.run(ctx, a, func(ctx context.Context, c *acme.Client) error {
		order, err := c.GetOrder(ctx, o.URL)
		if err != nil {
			return err
		}
		if order.Status == acme.StatusPending || order.Status == acme.StatusInvalid { // only its authorizations say why it is invalid
			for _, url := range order.AuthzURLs {
				if err := authorize(ctx, c, url); err != nil {
					return err
				}
			}
		}
		if order, err = c.WaitOrder(ctx, o.URL); err != nil {
			return err
		}
		if order.Status == acme.StatusValid {
			chain, err = c.FetchCert(ctx, order.CertURL, true)
			return err
		}
		csr, err := newRequest(host, o.Key)
		if err == nil {
			chain, _, err = c.CreateCertFromOrder(ctx, order, csr, true)
		}
		return err
	})
	return encodeChain(chain...), err
}

// authorize has the server validate a host. The nodes answer any token, so there is nothing to prepare.
func authorize(ctx context.Context, c *acme.Client, url string) error {
	z, err := c.GetAuthorization(ctx, url)
	if err != nil {
		return err
	}
	switch i := slices.IndexFunc(z.Challenges, func(c *acme.Challenge) bool { return c.Type == "http-01" }); {
	case z.Status == acme.StatusValid:
		return nil
	case z.Status == acme.StatusInvalid:
	case z.Status != acme.StatusPending:
		return &certificates.Refusal{Message: "the authorization of the order is " + oneLine(z.Status)}
	case i < 0:
		return &certificates.Refusal{Message: "the ACME server does not offer the challenge HTTP-01"}
	case z.Challenges[i].Status == acme.StatusPending:
		if _, err := c.Accept(ctx, z.Challenges[i]); err != nil {
			return err
		}
	}
	_, err = c.WaitAuthorization(ctx, url)
	return err
}

func newRequest(host string, keyText []byte) ([]byte, error) {
	key, err := parseKey(keyText)
	if err != nil {
		return nil, &certificates.Refusal{Message: err.Error()} // only another order helps
	}
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{host}}, key)
}
