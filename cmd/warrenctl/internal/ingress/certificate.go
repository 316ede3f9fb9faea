package ingress

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/store"
)

// This file has the verb certificate, and what describe shows of Certificates and Issuers.

// CertificateCommand returns the verb certificate.
func CertificateCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "certificate", Usage: "renew a certificate of an Ingress, or print the internal authority", ArgsUsage: "renew HOST|NAME | authority",
		Description: "Ingresses request certificates in spec.tls: warrenctl help certificates",
		Subcommands: []*cli.Command{
			{Name: "renew", Usage: "request a new certificate now, and wait for it", ArgsUsage: "HOST|NAME", Action: p.Action(renew),
				Flags: []cli.Flag{ctl.TimeoutFlag("how long to wait for the certificate")}},
			{Name: "authority", Usage: "print the CA certificate of the Internal issuer, which clients must trust", Action: p.Action(authority)},
		},
	}
}

func authority(p *ctl.Program, c *cli.Context) error {
	if c.Args().Present() {
		return ctl.Usagef("certificate authority takes no arguments")
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	o, err := s.Get(c.Context, meta.Key{Kind: v1.IssuerKind.Name, Name: v1.InternalIssuerName})
	if errors.Is(err, store.ErrNotFound) {
		return ctl.WithHint(errors.New("there is no internal authority yet; it is created for the first Ingress with issuer: Internal"),
			"warrenctl help certificates")
	}
	if err != nil {
		return err
	}
	p.Printf("%s", o.(*v1.Issuer).Spec.Certificate)
	return nil
}

// choose returns the Certificate with a name, or the one that is in use for a host.
func choose(all []meta.Object, word string) (*v1.Certificate, error) {
	var used []*v1.Certificate
	unused := false
	for _, o := range all {
		c, ok := o.(*v1.Certificate)
		switch {
		case !ok || c.Metadata.Name != strings.TrimPrefix(word, "certificate/") && c.Spec.Host != word:
		case len(c.Status.Ingresses) == 0:
			unused = true
		default:
			used = append(used, c)
		}
	}
	switch {
	case len(used) == 1:
		return used[0], nil
	case len(used) > 1:
		return nil, ctl.Usagef("%s has several certificates; name one of %s", word,
			ctl.CommaList(used, func(c *v1.Certificate) string { return c.Metadata.Name }))
	case unused:
		return nil, fmt.Errorf("no Ingress requests the certificate of %s, so it cannot be renewed", word)
	}
	return nil, ctl.WithHint(fmt.Errorf("the cluster issues no certificate for %q; one from a Secret is renewed by changing the Secret", word),
		"warrenctl get certificates")
}

func renew(p *ctl.Program, c *cli.Context) error {
	if c.Args().Len() != 1 {
		return ctl.WithHint(ctl.Usagef("name one host or certificate"), "warrenctl get certificates")
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	certificates := s.Only(v1.CertificateKind.Name)
	all, _, err := certificates.List(c.Context)
	if err != nil {
		return err
	}
	cert, err := choose(all, c.Args().First())
	if err != nil {
		return err
	}
	key, request := cert.Key(), p.Now().UTC().Format(time.RFC3339Nano)
	if err := resource.Annotate(c.Context, s, key, v1.AnnotationRenewAt, request); err != nil {
		return err
	}
	most := ctl.TimeoutOf(c)
	timed, _, cancel := most.Context(c.Context)
	defer cancel()
	err = resource.WatchState(p, timed, certificates, func(k meta.Key, o meta.Object) {
		if k == key {
			cert, _ = o.(*v1.Certificate)
		}
	}, func() error { return resource.DoneIf(cert == nil || answered(cert)) })
	switch ref := ctl.RefName(key.Kind, key.Name); {
	case ctl.TimedOut(c.Context, timed, err):
		return ctl.WithHint(&ctl.ExitError{Err: fmt.Errorf("%s %s: not renewed yet; the request remains pending", ref, most), Code: ctl.CodeTimeout},
			"warrenctl why %s", ref)
	case !errors.Is(err, resource.ErrDone):
		return err
	case cert == nil:
		return fmt.Errorf("%s was deleted", ref)
	case cert.Status.Requested:
		return ctl.WithHint(fmt.Errorf("%s: %s; the cluster keeps retrying", ref, ctl.Sanitize(cert.Status.Failure.Message)), "warrenctl why %s", ref)
	default:
		p.Printf("%s renewed, valid until %s\n", ref, cert.Status.Issued.NotAfter.Format(time.DateOnly))
		return nil
	}
}

// answered reports whether the latest request, which may be that of another user, was fulfilled or has failed.
func answered(c *v1.Certificate) bool {
	st := &c.Status
	return st.Request == c.Metadata.Annotations[v1.AnnotationRenewAt] && (!st.Requested || st.Failure.Reason != "")
}

// CertificateFacts returns the most important facts about a Certificate.
func CertificateFacts(p *ctl.Program, c *v1.Certificate) [][2]string {
	st, now := &c.Status, p.Now()
	when := func(t time.Time) string { return t.Format(time.RFC3339) + " (" + v1.Until(t, now) + ")" }
	lines := [][2]string{{"host", c.Spec.Host}, {"issuer", strings.TrimSpace(string(c.Spec.Issuer) + " " + c.Spec.ACME.Directory)},
		{"ingresses", strings.Join(st.Ingresses, ", ")}}
	if x := st.Issued; x.Serial != "" {
		lines = append(lines, [][2]string{{"signed by", x.Signer}, {"serial", x.Serial}, {"expires", when(x.NotAfter)},
			{"renewal", ctl.When(len(st.Ingresses) > 0, when(x.RenewAt(now)))}}...)
	}
	if f := st.Failure; f.Reason != "" {
		lines = append(lines, [][2]string{{"last error", v1.Until(f.Time, now) + ": " + f.Message},
			{"next attempt", ctl.When(f.RetryAt.After(now), when(f.RetryAt))}}...)
	}
	return slices.Concat(lines, [][2]string{{"order", st.Order}})
}

// IssuerFacts returns the most important facts about an Issuer.
func IssuerFacts(i *v1.Issuer) [][2]string {
	return [][2]string{{"type", string(i.Spec.Type)}, {"directory", i.Spec.Directory}, {"thumbprint", i.Spec.Thumbprint},
		{"fingerprint", i.Spec.Fingerprint()}}
}
