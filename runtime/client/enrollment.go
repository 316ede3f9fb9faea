package client

import (
	"errors"
	"strings"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// What head office exchanges with the boxes that wait at a relay.
type (
	// RelayBox is what a relay knows of a box.
	RelayBox = relay.Box
	// RelayApproval is the argument of Relay.Approve.
	RelayApproval = relay.ApproveRequest
	// BoxApproval tells a box what to become.
	BoxApproval = fleet.Approval
	// BoxStatus is a row in the list of boxes.
	BoxStatus = fleet.BoxStatus
	// RelayInstallation says which box has become a node of which site.
	RelayInstallation = relay.Installation
	// RelayInstallations is the result of Relay.Installations.
	RelayInstallations = relay.InstallationList
)

// The states of a box, and what it can be approved for.
const (
	BoxWaiting  = relay.BoxWaiting
	BoxApproved = relay.BoxApproved
	BoxFailed   = relay.BoxFailed
	BoxDone     = relay.BoxDone

	BoxFoundsSite   = relay.FoundSite
	BoxJoinsSite    = relay.JoinSite
	BoxReplacesSite = relay.ReplaceSite
)

// The states of a site, beside SiteIsPending.
const (
	SiteIsConnected = fleet.Connected
	SiteIsSilent    = fleet.Silent
)

// ParseEnrollmentToken parses the token with which boxes wait at a relay.
func ParseEnrollmentToken(text string) (RelayToken, error) { return fleet.ParseEnrollmentToken(text) }

// IsEnrollmentToken reports whether a text begins like such a token.
func IsEnrollmentToken(text string) bool {
	return strings.HasPrefix(strings.TrimLeft(text, "\ufeff \t\r\n"), string(relay.BoxToken))
}

// CredentialsForBox returns the credentials with which a box can read a backup target. They come from a file, which
// may be "", and from the environment. The user's own SSH keys are never among them.
func CredentialsForBox(url, file string) (map[string][]byte, error) {
	location, err := target.Parse(url)
	if err != nil {
		return nil, err
	}
	if location.Kind == target.Node {
		return nil, errors.New("a node:// target is lost with its node; for a disk that you have moved to the box, " +
			"name the directory in which it is mounted there")
	}
	all, err := target.LocalCredentials(location, file)
	if err != nil {
		return nil, err
	}
	named, err := target.LocalCredentials(target.Location{}, file)
	if named[target.KeyIdentity] == nil {
		delete(all, target.KeyIdentity)
	}
	return all, err
}
