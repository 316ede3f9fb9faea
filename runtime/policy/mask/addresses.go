package mask

import (
	"net/url"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// HasAddress reports whether objects of a kind have an address that can carry a token. Validation refuses one in all
// other addresses.
func HasAddress(kind string) bool {
	switch kind {
	case v1.NotificationKind.Name, v1.LogTargetKind.Name, v1.LogShipperKind.Name, v1.GitSourceKind.Name:
		return true
	}
	return false
}

// Addresses returns an object, which may be nil, without those parts of its addresses. It copies what it changes.
func Addresses(o meta.Object) meta.Object {
	if o == nil || !HasAddress(o.Key().Kind) {
		return o
	}
	o = o.Clone()
	switch o := o.(type) {
	case *v1.Notification: // some receivers have the token in their host's name
		hide(&o.Spec.URL)
		hide(&o.Spec.Heartbeat.URL)
	case *v1.LogTarget:
		o.Spec.URL = LogURL(o.Spec.URL)
	case *v1.LogShipper:
		o.Spec.Settings.URL = LogURL(o.Spec.Settings.URL)
	case *v1.GitSource:
		o.Spec.URL = GitURL(o.Spec.URL)
	}
	return o
}

// LogURL hides the path and the parameters of a receiver of logs, unless they are the default of OTLP.
func LogURL(address string) string {
	u, err := url.Parse(address)
	switch {
	case err != nil:
		return hiddenValue
	case u.RequestURI() == "/" || u.RequestURI() == "/v1/logs":
		return address
	}
	return u.Scheme + "://" + u.Host + "/" + hiddenValue
}

// gitUser matches the user of an address for HTTP, in whose place servers take a token.
var gitUser = meta.Pattern(`(?i)^((?:` + v1.GitLimitPrefix + `)?https?://)([^/?#]*@)?`)

// GitURL hides the user and the parameters of a repository that is reached by HTTP.
func GitURL(address string) string {
	m := gitUser().FindStringSubmatch(address)
	if m == nil {
		return address
	}
	scheme, user, rest := m[1], m[2], address[len(m[0]):]
	if user != "" {
		user = hiddenValue + "@"
	}
	if before, _, found := strings.Cut(rest, "?"); found {
		rest = before + "?" + hiddenValue
	}
	return scheme + user + rest
}
