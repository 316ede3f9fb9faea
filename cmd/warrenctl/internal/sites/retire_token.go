package sites

import (
	"fmt"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
)

// tokenFlag gives the wiped boxes another enrollment token.
const tokenFlag = "enrollment-token-file"

// strands returns why a blank box could not be approved again, or "".
func (r *retirement) strands(a *rpc.RetiringBox, hasValidToken bool) (why string) {
	switch {
	case a.GetStranded() != "":
		why = a.GetStranded()
	case !hasValidToken:
		why = fmt.Sprintf("its enrollment token %s was revoked", a.GetToken())
	case a.GetOfficeKey() != r.login.Secret.OfficeKey():
		why = "its enrollment token is older than your shared secret"
	default:
		return ""
	}
	if refusal := a.GetTokenRefusal(); refusal != "" {
		return why + "; it cannot take another token, since " + refusal
	}
	r.tokenMayHelp = true
	return why
}

// strandedHint names tokenFlag only if a box could use it.
func (r *retirement) strandedHint() string {
	return ctl.When(r.tokenMayHelp, "--"+tokenFlag+" FILE, with a valid token of warrenctl site token; or ") +
		"--force, if the box is to be scrapped or gets a new image"
}

// noteToken says what becomes of the token of tokenFlag on a box that is not stranded.
func (r *retirement) noteToken(box relaylogin.RetiringBox, a *rpc.RetiringBox) {
	switch {
	case r.token.Name == "" || box.Stranded != "":
	case a.GetTokenRefusal() != "":
		r.Note("warning: node/%s keeps the enrollment token %s, since %s",
			box.Node, ctl.Sanitize(a.GetToken()), ctl.Sanitize(a.GetTokenRefusal()))
	default:
		r.Note("node/%s will wait with the enrollment token %s", box.Node, r.token.Name)
	}
}
