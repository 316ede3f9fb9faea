package restore

import "warren.io/warren/runtime/addons/backups/target"

// OpenIn is like Open, with another environment than that of the process.
func OpenIn(getenv func(string) string, url, credentialsFile string, passphrases []string) (*Source, error) {
	return open(url, passphrases, target.Options{}, func(l target.Location) (target.Credentials, error) {
		return target.CredentialsIn(getenv, l, credentialsFile)
	})
}
