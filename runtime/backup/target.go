package backup

import (
	"bytes"
	"context"

	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
)

// These are how commands read the incremental backups of sites.
type (
	// Target is an open backup target.
	Target = restore.Source
	// Catalog lists the backups on a target.
	Catalog = restore.Catalog
	// Entry is a backup in a catalog.
	Entry = restore.Backup
	// Choice selects backups in a catalog.
	Choice = restore.Choice
	// Subject is what a backup is of: state, images or volume/NAME.
	Subject = restore.Subject
	// PruneOptions say which backups a target keeps.
	PruneOptions = restore.PruneOptions
	// PruneTally counts what pruning has done besides removing backups.
	PruneTally = repository.Tally
)

// What pruning can do about hidden backups, instead of failing with ErrHidden.
const (
	Unhide  = repository.Unhide
	Abandon = repository.Abandon
)

// ErrHidden means that somebody has deleted backups whose versions a bucket still has.
var ErrHidden = repository.ErrHidden

// OfState is the subject of the backups that ReadState reads.
const OfState = restore.State

// IsTarget reports whether a user means a target rather than a backup file.
func IsTarget(text string) bool { return restore.IsURL(text) }

// IsUsedTarget is like IsTarget, but false for a directory that has only backup files.
func IsUsedTarget(text string) bool { return restore.MayHaveBackups(text) }

// OpenTarget opens the target at a URL with the credentials of the user, which may be in a file.
func OpenTarget(url, credentialsFile string, passphrases []string) (*Target, error) {
	return restore.Open(url, credentialsFile, passphrases)
}

// OpenTargetIn is like OpenTarget, with another environment than that of the process.
func OpenTargetIn(getenv func(string) string, url, credentialsFile string, passphrases []string) (*Target, error) {
	return restore.OpenIn(getenv, url, credentialsFile, passphrases)
}

// ReadState reads a backup of the cluster's state from a target.
func ReadState(ctx context.Context, t *Target, e Entry) (*Backup, error) {
	var text bytes.Buffer
	if err := t.Write(ctx, e, "", &text); err != nil {
		return nil, err
	}
	return Read(&text)
}

// SaveState writes a backup of the cluster's state to a file, with the passphrase of its target.
func SaveState(ctx context.Context, t *Target, e Entry, path string) error {
	b, err := ReadState(ctx, t, e)
	if err != nil {
		return err
	}
	return b.Save(path, restore.Passphrase(t))
}
