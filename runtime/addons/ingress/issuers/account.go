package issuers

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"

	"golang.org/x/crypto/acme"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/ingress/certificates"
)

// session is what is remembered of an account. Let's Encrypt allows only a few logins a second, and a large Ingress has many steps.
type session struct {
	key     []byte
	id      acme.KeyID
	contact []string
}

// asAccount runs a step for an account. A refusal may mean that the server has lost or closed the account, which only a login tells.
func (s *server) asAccount(ctx context.Context, c *acme.Client, a certificates.Account, step func(context.Context, *acme.Client) error) error {
	if err := s.login(ctx, c, a, ""); err != nil {
		return err
	}
	id, err := c.KID, step(ctx, c)
	if p, ok := errors.AsType[*acme.Error](err); !ok || p.StatusCode > http.StatusForbidden {
		return err
	}
	if err := s.login(ctx, c, a, id); err != nil {
		return err
	}
	if c.KID == id && !isProblem(err, "accountDoesNotExist") {
		return err
	}
	return step(ctx, c)
}

// login gives a client the ID of its account. It asks the server unless it remembers one that is not in doubt.
func (s *server) login(ctx context.Context, c *acme.Client, a certificates.Account, doubted acme.KeyID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !bytes.Equal(s.account.key, a.Key) || s.account.id == doubted {
		s.account = session{}
		found, err := findAccount(ctx, c, a)
		if err != nil {
			return err
		}
		s.account = session{key: a.Key, id: acme.KeyID(found.URI), contact: found.Contact}
	}
	c.KID = s.account.id
	return nil
}

// findAccount finds the account by its key, so nothing about it has to be stored, and creates it if the server has none.
func findAccount(ctx context.Context, c *acme.Client, a certificates.Account) (*acme.Account, error) {
	directory, err := c.Discover(ctx)
	if err != nil {
		return nil, err
	}
	want := &acme.Account{Contact: contactOf(a.Email)}
	switch known, err := c.GetReg(ctx, ""); {
	case isProblem(err, "unauthorized") || err == nil && (known.Status == acme.StatusDeactivated || known.Status == acme.StatusRevoked):
		message := "the ACME server has closed the account"
		if err != nil {
			message = "the ACME server refuses the account: " + detail(err)
		}
		return nil, &certificates.Refusal{Message: message + "; for a new one, an administrator runs: warrenctl delete issuer/" +
			v1.IssuerName(v1.IssuerACME, a.Directory)}
	case !errors.Is(err, acme.ErrNoAccount):
		return known, err
	case a.BindingID != "":
		want.ExternalAccountBinding = &acme.ExternalAccountBinding{KID: a.BindingID, Key: a.BindingKey}
	case directory.ExternalAccountRequired:
		return nil, &certificates.Refusal{Message: "the ACME server requires an external account binding; put it into the keys eab-kid and " +
			"eab-hmac-key of a Secret, and name that Secret in acme.secret"}
	}
	if _, err = c.Register(ctx, want, acme.AcceptTOS); err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return nil, err
	}
	return &acme.Account{URI: string(c.KID), Contact: want.Contact}, nil
}

// setContact sends a changed address. It goes by what was sent last, since Let's Encrypt keeps none and so returns none.
func (s *server) setContact(ctx context.Context, c *acme.Client, email string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	want := contactOf(email)
	if want == nil || s.account.id != c.KID || slices.Equal(s.account.contact, want) {
		return nil
	}
	_, err := c.UpdateReg(ctx, &acme.Account{Contact: want})
	if err == nil {
		s.account.contact = want
	}
	return err
}

func contactOf(email string) []string {
	if email == "" {
		return nil
	}
	return []string{"mailto:" + email}
}
