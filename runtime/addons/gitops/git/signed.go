package git

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"

	"warren.io/warren/runtime/pki"
)

// ErrUnsigned means that neither the commit nor its tag was signed by an accepted key. Use errors.Is.
var ErrUnsigned = errors.New("is not signed by one of the keys in verify")

const pgpKey = "-----BEGIN PGP PUBLIC KEY BLOCK-----"

// CheckSigner returns an error if a public key cannot be used.
func CheckSigner(key string) error {
	if strings.Contains(key, pgpKey) {
		all, err := openpgp.ReadArmoredKeyRing(strings.NewReader(key))
		if err != nil || len(all) == 0 {
			return errors.New("is not an OpenPGP key as printed by gpg --armor --export")
		}
		return nil
	}
	all, err := pki.ParseSigningKeys(key)
	switch {
	case err != nil:
		return err
	case len(all) != 1:
		return errors.New("is not a public key; write an SSH key like ssh-ed25519 AAAA..., or the output of gpg --armor --export")
	}
	return nil
}

// signed checks the signature of a commit or its tag.
func (s Source) signed(c Commit, commit *object.Commit, tag *object.Tag) (Commit, error) {
	if len(s.Signers) == 0 {
		return c, nil
	}
	by, err := s.signer(commit.PGPSignature, commit.EncodeWithoutSignature)
	if err != nil && tag != nil {
		if whose, wrong := s.signer(tag.PGPSignature, tag.EncodeWithoutSignature); wrong == nil {
			by, err = whose, nil
		} else if tag.PGPSignature != "" {
			err = wrong
		}
	}
	if err != nil {
		return c, fmt.Errorf("%w: %w", ErrUnsigned, err)
	}
	c.Signer = by
	return c, nil
}

// signer returns who made a signature.
func (s Source) signer(sign string, text func(plumbing.EncodedObject) error) (string, error) {
	if sign == "" {
		return "", errors.New("it has no signature")
	}
	o := &plumbing.MemoryObject{}
	if err := text(o); err != nil {
		return "", err
	}
	r, err := o.Reader()
	if err != nil {
		return "", err
	}
	payload, err := io.ReadAll(r)
	if err != nil {
		return "", err
	}
	if strings.Contains(sign, "BEGIN SSH SIGNATURE") {
		return s.sshSigner(sign, payload)
	}
	return s.pgpSigner(sign, string(payload))
}

func (s Source) sshSigner(sign string, payload []byte) (string, error) {
	var keys []pki.SigningKey
	for _, text := range s.Signers {
		if !strings.Contains(text, pgpKey) {
			more, err := pki.ParseSigningKeys(text)
			if err != nil {
				return "", err
			}
			keys = append(keys, more...)
		}
	}
	key, err := pki.VerifySSH(payload, []byte(sign), "git", keys)
	if err != nil {
		return "", err
	}
	return key.String(), nil
}

func (s Source) pgpSigner(sign, payload string) (string, error) {
	var keys openpgp.EntityList
	for _, text := range s.Signers {
		if strings.Contains(text, pgpKey) {
			more, err := openpgp.ReadArmoredKeyRing(strings.NewReader(text))
			if err != nil {
				return "", err
			}
			keys = append(keys, more...)
		}
	}
	who, err := openpgp.CheckArmoredDetachedSignature(keys, strings.NewReader(payload), strings.NewReader(sign), nil)
	switch {
	case errors.Is(err, pgperrors.ErrUnknownIssuer):
		return "", errors.New("the OpenPGP key that signed it is not among them")
	case err != nil:
		return "", fmt.Errorf("its OpenPGP signature is not valid: %w", err)
	}
	if id := who.PrimaryIdentity(); id != nil {
		return cleanText(id.Name), nil
	}
	return who.PrimaryKey.KeyIdString(), nil
}
