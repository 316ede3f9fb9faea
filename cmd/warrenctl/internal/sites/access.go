package sites

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/sites/relay"
)

// keepsNoRecord reports whether the relay has not recorded access because the caller administers only sites. Grants and
// revocations work at the sites all the same.
func keepsNoRecord(err error) bool { return relay.ReasonOf(err) == relay.Forbidden }

// grantError returns what a user has to know of a grant that the relay has not recorded.
func grantError(u relay.User, err error) error {
	switch {
	case err != nil && u.Limited:
		return fmt.Errorf("the relay does not let %s through to these sites yet: %w", u.Name, err)
	case keepsNoRecord(err):
		return nil
	}
	return err
}

// pendingError returns the error for sites that are not installed, and whose tokens may give a user the earlier role.
func pendingError(sites []string, user string) error {
	if len(sites) == 0 {
		return nil
	}
	return ctl.WithHint(fmt.Errorf("the tokens of %s may still give %s the earlier role", strings.Join(sites, ","), user),
		"the same command after their installation; or new tokens: warrenctl site add SITE --replace")
}

// hasIssuedAllTokens reports whether the caller is the only administrator of the relay. A site token works only while
// its issuer is one, and makes the issuer an admin of the site.
func (o *office) hasIssuedAllTokens(ctx context.Context) bool {
	users, err := o.relay.Users(ctx)
	return err == nil && !slices.ContainsFunc(users, func(u relay.User) bool { return u.Admin && u.Name != o.login.User })
}

// accessByUser returns the sites that each user was granted, and those that a revocation has not reached.
func accessByUser(sites []relay.Site) (granted, revoking map[string][]string) {
	granted, revoking = map[string][]string{}, map[string][]string{}
	for _, site := range sites {
		for user, access := range site.Access {
			switch access {
			case relay.Granted:
				granted[user] = append(granted[user], site.Name)
			case relay.Revoking:
				revoking[user] = append(revoking[user], site.Name)
			}
		}
	}
	return granted, revoking
}

func (o *office) warnOfRevocations(sites []relay.Site) {
	_, revoking := accessByUser(sites)
	for _, user := range meta.SortedKeys(revoking) {
		o.Note("warning: some sites may still accept %s; once they are connected: warrenctl site revoke %[1]s %s",
			user, strings.Join(revoking[user], ","))
	}
}
