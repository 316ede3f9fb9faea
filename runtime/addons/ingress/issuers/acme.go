package issuers

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/acme"

	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/internal/chans"
)

const (
	// stepTimeout limits a step of an order, which another attempt continues.
	stepTimeout = 3 * time.Minute
	// parallelSteps limits the load on a server.
	parallelSteps = 4
	// maxNotFound is the number of 404s after which an order is lost. The attempts take about eight minutes.
	maxNotFound = 10

	userAgent = "warren"
)

// ACME implements certificates.ACME. The zero value is ready for use.
type ACME struct {
	mu      sync.Mutex
	servers map[string]*server // by directory
}

// server is the state of the talk with one ACME server.
type server struct {
	steps   chan struct{}
	queries chan struct{} // for renewal information, which must not hold up orders

	mu       sync.Mutex // held during a login: two requests at once may create two accounts for one key
	account  session
	notFound map[string]int // by the URL of an order
}

func (x *ACME) server(directory string) *server {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.servers == nil {
		x.servers = map[string]*server{}
	}
	if x.servers[directory] == nil {
		x.servers[directory] = &server{
			steps:    make(chan struct{}, parallelSteps),
			queries:  make(chan struct{}, 1),
			notFound: map[string]int{},
		}
	}
	return x.servers[directory]
}

// run runs a step with a client that is logged in.
func (x *ACME) run(ctx context.Context, a certificates.Account, step func(context.Context, *acme.Client) error) error {
	s := x.server(a.Directory)
	if !chans.Send(ctx, s.steps, struct{}{}) {
		return ctx.Err()
	}
	defer func() { <-s.steps }()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	key, err := parseKey(a.Key)
	if err != nil {
		return err
	}
	c := &acme.Client{Key: key, DirectoryURL: a.Directory, HTTPClient: newHTTPClient(a.CA), UserAgent: userAgent, RetryBackoff: retryBadNonce}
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
	err := x.run(ctx, a, func(ctx context.Context, c *acme.Client) (err error) {
		chain, err = complete(ctx, c, host, o)
		return x.server(a.Directory).tolerateNotFound(o.URL, err)
	})
	return encodeChain(chain...), err
}

func complete(ctx context.Context, c *acme.Client, host string, o certificates.Order) ([][]byte, error) {
	order, err := c.GetOrder(ctx, o.URL)
	if err != nil {
		return nil, err
	}
	// Only its authorizations say why an order is invalid.
	if order.Status == acme.StatusPending || order.Status == acme.StatusInvalid {
		for _, url := range order.AuthzURLs {
			if err := authorize(ctx, c, url); err != nil {
				return nil, err
			}
		}
	}
	if order, err = c.WaitOrder(ctx, o.URL); err != nil {
		return nil, err
	}
	if order.Status == acme.StatusValid {
		return c.FetchCert(ctx, order.CertURL, true)
	}
	csr, err := newRequest(host, o.Key)
	if err != nil {
		return nil, err
	}
	chain, _, err := c.CreateCertFromOrder(ctx, order, csr, true)
	return chain, err
}

// tolerateNotFound keeps the first 404s of an order from counting as refusals, which would discard its key. A replica
// of the server's database may not have the order or its certificate yet.
func (s *server) tolerateNotFound(order string, err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.notFound, order)
	}
	if !isNotFound(err) {
		return err
	}
	s.notFound[order]++
	if s.notFound[order] < maxNotFound {
		return errors.New("it does not find the order or its certificate: " + detail(err))
	}
	delete(s.notFound, order)
	return err
}

// isNotFound reports whether an error is a 404, or the page of a gateway that has not passed the request on.
// An ACME server explains its own refusals in a problem document (RFC 8555, section 6.7).
func isNotFound(err error) bool {
	p, ok := errors.AsType[*acme.Error](err)
	if !ok || p.StatusCode == http.StatusTooManyRequests || p.StatusCode >= http.StatusInternalServerError {
		return false
	}
	return p.StatusCode == http.StatusNotFound || p.ProblemType == ""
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
