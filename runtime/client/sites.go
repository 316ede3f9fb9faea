package client

import (
	"context"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store"
)

// What the users of a relay exchange with its sites.
type (
	// FleetSecret authenticates the keys of sites and colleagues.
	FleetSecret = fleet.Secret
	// RelayUser may list the sites of a relay and connect to them.
	RelayUser = relay.User
	// SiteMember is a user of a relay with a role at a site.
	SiteMember = fleet.Member
	// SiteStatus is a row in the list of sites.
	SiteStatus = fleet.Status
	// SiteVoucher names the authority of a site.
	SiteVoucher = fleet.Voucher
	// SiteClaimant is a cluster that a relay does not accept as the site that it claims to be.
	SiteClaimant = fleet.Claimant
	// SiteEvidence is the argument of FleetSecret.Claimants.
	SiteEvidence = fleet.Evidence
	// RelayAdoption is the argument of Relay.Adopt.
	RelayAdoption = relay.AdoptRequest
	// RelayRemoval is what remains of a site, a user or an enrollment token.
	RelayRemoval = relay.Removal
)

// SiteIsPending is the state of a site whose token has not been used.
const SiteIsPending = fleet.Pending

// ClaimantLost is the standing of a cluster against whose adoption nothing speaks.
const ClaimantLost = fleet.Lost

// The results of RelayReasonOf.
const (
	RelayUnreachable     = relay.Unreachable
	RelayUnauthenticated = relay.Unauthenticated
	RelayNotFound        = relay.NotFound
	RelayExists          = relay.Exists
	RelayPending         = relay.Pending
	RelaySilent          = relay.Silent
	RelayForbidden       = relay.Forbidden
	RelayInvalid         = relay.Invalid
)

// What a relay records of a user at a site.
const (
	SiteNoAccess = relay.NoAccess
	SiteGranted  = relay.Granted
	SiteRevoking = relay.Revoking
)

// The kinds of a RelayRemoval that an administrator can repeat.
const (
	RemovedSite  = relay.RemovedSite
	RemovedUser  = relay.RemovedUser
	RemovedToken = relay.RemovedToken
)

// RelayReasonOf returns why a relay has failed or refused, or "" for other errors.
func RelayReasonOf(err error) relay.Reason { return relay.ReasonOf(err) }

// NewFleetSecret returns the secret for the first user of a relay.
func NewFleetSecret() FleetSecret { return fleet.NewSecret() }

// FleetSecretOf returns the secret in an invitation.
func FleetSecretOf(t RelayToken) (FleetSecret, error) { return fleet.ParseInvitation(t.Login) }

// StatusOfSite interprets what a relay knows of a site.
func StatusOfSite(s RelaySite) SiteStatus { return fleet.StatusOf(s) }

// RevivedAtRelay returns a warning for each removal that a restore of a relay has undone.
func RevivedAtRelay(lost []RelayRemoval, sites []RelaySite, users []RelayUser, tokens []relay.EnrollmentToken) []string {
	return fleet.Revived(lost, sites, users, tokens)
}

// SiteVoucherOf returns the voucher in a summary, or the zero value.
func SiteVoucherOf(summary []byte) SiteVoucher { return fleet.ParseSummary(summary).Voucher }

// SiteUserNames returns the names that a user of a relay may have at a site.
func SiteUserNames(name string) []string { return fleet.UserNames(name) }

// CheckSiteUserName fails for a name that cannot be used at every site.
func CheckSiteUserName(name string) error { return fleet.CheckUserName(name) }

// SiteTokenOps returns the operations that create the users in a site token.
func SiteTokenOps(ctx context.Context, s store.Store, t RelayToken) ([]store.Op, error) {
	return fleet.TokenOps(ctx, s, t)
}
