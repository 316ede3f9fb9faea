package relaylogin

import (
	"errors"
	"strings"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// linkPrefix tells the token of a link from an invitation with the secret of the fleet.
const linkPrefix = "browser~"

// LinkToken returns an invitation for a browser. Its secret proves the key of that one user, and nothing else.
func (l *Login) LinkToken(invitation relay.Token) string {
	invitation.Login = linkPrefix + l.Secret.OnlyFor(invitation.Name).Invitation()
	return invitation.Encode()
}

// ParseLinkToken is the reverse of LinkToken.
func ParseLinkToken(text string) (invitation relay.Token, _ fleet.Secret, err error) {
	if invitation, err = relay.ParseUserToken(text); err != nil {
		return invitation, "", err
	}
	var isLink bool
	if invitation.Login, isLink = strings.CutPrefix(invitation.Login, linkPrefix); !isLink {
		return invitation, "", errors.New("the token is not for a browser")
	}
	secret, err := fleet.ParseInvitation(invitation.Login)
	return invitation, secret, err
}
