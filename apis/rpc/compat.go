package rpc

import (
	"slices"
	"strings"
)

// releasedSentences are how nodes up to 0.2.1 express what has a reason of its own now.
var releasedSentences = []struct{ sentReason, text, reason string }{
	{"Forbidden", "the node can only renew it, which it does by itself", "CertificateExpired"},
	{"NoSpace", " are free at ", "DiskFull"},
}

// allReasons returns the reasons of an error, including those that its sender was too old to name.
func (d *ErrorDetail) allReasons() []string {
	reasons := slices.Clone(d.GetReasons())
	for _, s := range releasedSentences {
		matches := slices.Contains(reasons, s.sentReason) && strings.Contains(d.GetText(), s.text)
		if matches && !slices.Contains(reasons, s.reason) {
			reasons = append(reasons, s.reason)
		}
	}
	return reasons
}

// ReleaseHeader is the metadata of a write with the release whose fields the caller knows, like 0.2.1. The server keeps the fields of later
// releases. A caller without it counts as 0.2, or as 0.1 if it is recognized as a client of that release.
const ReleaseHeader = "warren-release"
