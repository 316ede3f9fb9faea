package ctl

import (
	"errors"
	"os"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/encryption"
)

// PassphraseFlag returns the flag --passphrase-file.
func PassphraseFlag() cli.Flag {
	return &cli.StringFlag{Name: "passphrase-file", Usage: "read the passphrase from the first line of this `FILE` (default: the variable " +
		encryption.PassphraseVariable + ", or the terminal)"}
}

// PassphraseError adds how to provide a passphrase.
func PassphraseError(err error) error {
	if errors.Is(err, encryption.ErrNoPassphrase) {
		return WithHint(Usagef("%v", err), "--passphrase-file FILE, or set the variable %s", encryption.PassphraseVariable)
	}
	return Usagef("%v", err)
}

// WithDamageHint adds the next step to errors about a damaged backup.
func WithDamageHint(err error) error {
	if errors.Is(err, encryption.ErrDamaged) || errors.Is(err, encryption.ErrTruncated) {
		return WithHint(err, "another copy or an older backup; no part of this one can be used")
	}
	return err
}

// CheckKeepsPassphrase refuses to write a backup over the file with its passphrase, without which no backup opens.
func CheckKeepsPassphrase(c *cli.Context) error {
	out, err := os.Stat(c.String("output"))
	passphrase, other := os.Stat(c.String("passphrase-file"))
	if err == nil && other == nil && os.SameFile(out, passphrase) {
		return Usagef("%s is the passphrase file; write the backup to another file", c.String("output"))
	}
	return nil
}
