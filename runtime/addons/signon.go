package addons

import (
	"warren.io/warren/runtime/addons/signon"
	"warren.io/warren/runtime/node"
)

// newSignOn lets people log in at an OpenID Connect provider.
func newSignOn(n *node.Node) node.Addon {
	n.Service.Admission.IDTokens = &signon.Verifier{}
	return node.Addon{}
}
