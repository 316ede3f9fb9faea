package fleet

import "warren.io/warren/runtime/addons/backups/restore"

// DryRunEnded is the step of a box that has made the plan of a dry run, and waits for the approval to be canceled.
const DryRunEnded = "a dry run of site replace has ended; if this stays: warrenctl site cancel"

// Options returns the decisions of the user about the recovery.
func (r Restore) Options() restore.Options {
	return restore.Options{
		Choice: restore.Choice{Site: r.Site, At: r.At}, KeepNodes: r.KeepNodes, LostNodes: r.LostNodes, Skip: r.Skip,
		AcceptLoss: r.AcceptLoss,
	}
}

// PassphraseTexts returns Passphrases as a backup target takes them.
func (r Restore) PassphraseTexts() (all []string) {
	for _, passphrase := range r.Passphrases {
		all = append(all, string(passphrase))
	}
	return all
}

// DryRunEnded reports whether Log has the whole plan of a dry run, and Error its result.
func (p Progress) DryRunEnded() bool { return p.Step == DryRunEnded }
