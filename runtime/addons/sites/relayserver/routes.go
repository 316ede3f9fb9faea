package relayserver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
)

const maxRequest = 8 << 10

// call is a request with its response.
type call struct {
	*http.Request
	response http.ResponseWriter
	user     relay.User // if the route needs one
}

// handler returns an error only if it has not answered.
type handler func(call) error

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	for pattern, handle := range map[string]handler{
		"POST /v1/link":                s.acceptLink,
		"POST /v1/login":               s.login,
		"DELETE /v1/login":             s.forLimitedUsers(s.logout),
		"GET /v1/login":                s.forLimitedUsers(s.whoami),
		"GET /v1/sites":                s.forUsers(s.listSites),
		"GET /v1/sites/{name}":         s.forUsersOfSite(s.getSite),
		"POST /v1/sites/{name}/stream": s.forUsersOfSite(s.serveStream),
		"POST /v1/sites/{name}/token":  s.forAdmins(s.addSite),
		"DELETE /v1/sites/{name}":      s.forAdmins(s.removeSite),
		"GET /v1/users":                s.forUsers(s.listUsers),
		"POST /v1/users/{name}/token":  s.forAdmins(s.invite),
		"PUT /v1/users/{name}/grant":   s.forAdmins(s.setGrant),
		"DELETE /v1/users/{name}":      s.forAdmins(s.removeUser),

		"PUT /v1/sites/{name}/labels":         s.forAdmins(s.setLabels),
		"PUT /v1/users/{name}/access":         s.forAdmins(s.setAccess),
		"POST /v1/users/{name}/limited/token": s.forAdmins(s.inviteLimited),
		"POST /v1/sites/{name}/revocations":   s.forAdmins(s.addRevocation),
		"DELETE /v1/sites/{name}/returned":    s.forAdmins(s.dismissReturnedBoxes),
		"POST /v1/unsaved":                    s.takeUnsavedReport,

		"PUT /v1/sso":          s.forAdminsWithoutName(s.setSignOn),
		"DELETE /v1/sso":       s.forAdminsWithoutName(s.removeSignOn),
		"PUT /v1/authorities":  s.forAdminsWithoutName(s.setAuthorities),
		"GET /v1/sso/provider": s.getProvider,
		"POST /v1/sso/login":   s.signOn,

		"GET /v1/reboots":         s.forUsers(s.getReboots),
		"DELETE /v1/reboots/stop": s.forAdminsWithoutName(s.resumeReboots),

		"GET /v1/claims":                                s.forUsers(s.listClaims),
		"DELETE /v1/sites/{name}/claims/{id}":           s.forAdmins(s.dismissClaim),
		"POST /v1/sites/{name}/adoption":                s.forAdmins(s.adopt),
		"POST /v1/enrollment-tokens/{name}/restoration": s.forAdmins(s.restoreEnrollmentToken),
		"GET /v1/move":                                  s.forUsers(s.describeMove),

		"POST /v1/box":                            s.acceptBox,
		"GET /v1/boxes":                           s.forUsers(s.listBoxes),
		"GET /v1/boxes/{name}":                    s.forAdmins(s.awaitBox),
		"PUT /v1/boxes/{name}/approval":           s.forAdmins(s.approve),
		"DELETE /v1/boxes/{name}/approval":        s.forAdmins(s.cancelApproval),
		"GET /v1/installations":                   s.forUsers(s.listInstallations),
		"GET /v1/enrollment-tokens":               s.forAdminsWithoutName(s.listEnrollmentTokens),
		"POST /v1/enrollment-tokens/{name}/token": s.forAdmins(s.createEnrollmentToken),
		"DELETE /v1/enrollment-tokens/{name}":     s.forAdmins(s.revokeEnrollmentToken),
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			c := call{Request: r, response: w}
			if err := handle(c); err != nil {
				s.fail(c, err)
			}
		})
	}
	return mux
}

func (s *Server) forUsers(next handler) handler {
	return func(c call) error {
		user, known := s.registry.get().userWithKey(c.key())
		if !known {
			user, known = s.registry.get().sessionWithKey(c.key())
		}
		if !known {
			return s.registry.get().unknownKey()
		}
		s.unknown.admit(c.Request)
		c.user = user
		return next(c)
	}
}

// forLimitedUsers is for the routes of a published page, whose logout must never remove an administrator.
func (s *Server) forLimitedUsers(next handler) handler {
	return s.forUsers(func(c call) error {
		if !c.user.Limited {
			return relay.Errorf(relay.Forbidden, "%s is not a limited user of the relay", c.user.Name)
		}
		return next(c)
	})
}

func (s *Server) forAdmins(next handler) handler {
	return s.forAdminsWithoutName(func(c call) error {
		if err := checkName(c.name()); err != nil {
			return err
		}
		return next(c)
	})
}

func (s *Server) forAdminsWithoutName(next handler) handler {
	return s.forUsers(func(c call) error {
		if !c.user.Admin {
			return relay.Errorf(relay.Forbidden, "%s is not an administrator of the relay", c.user.Name)
		}
		return next(c)
	})
}

func checkName(name string) error {
	if why := meta.CheckName(name); why != "" {
		return relay.Errorf(relay.Invalid, "name: %s", why)
	}
	return nil
}

func statusOf(reason relay.Reason) int {
	switch reason {
	case relay.Unauthenticated, relay.Forbidden:
		return http.StatusForbidden
	case relay.NotFound:
		return http.StatusNotFound
	case relay.Exists:
		return http.StatusConflict
	case relay.Invalid:
		return http.StatusBadRequest
	case relay.Pending, relay.Silent:
		return http.StatusBadGateway
	}
	return http.StatusInternalServerError
}

func (s *Server) fail(c call, err error) {
	reason := cmp.Or(relay.ReasonOf(err), relay.Internal)
	switch reason {
	case relay.Internal:
		s.config.Log.Error(err, "request failed", "route", c.Pattern)
	case relay.Unauthenticated, relay.Forbidden:
		s.refused.Add(1)
		s.refusalLog.Do(func() { s.config.Log.Info("refused a request", "from", c.from(), "cause", err.Error()) })
	}
	c.write(statusOf(reason), relay.Error{
		Reason: reason, Message: err.Error(), Succession: relay.SuccessionOf(err), RetrySoon: relay.RetriesSoon(err),
	})
}

func (c call) name() string { return c.PathValue("name") }

func (c call) from() string { return ipOf(c.RemoteAddr).String() }

func (c call) key() string { return relay.Hash(c.TLS.PeerCertificates[0].RawSubjectPublicKeyInfo) }

func (c call) decode(into any) error { return c.decodeUpTo(maxRequest, into) }

func (c call) decodeUpTo(limit int64, into any) error {
	data, err := io.ReadAll(http.MaxBytesReader(c.response, c.Body, limit))
	if err != nil || json.Unmarshal(data, into) != nil {
		return relay.Errorf(relay.Invalid, "the relay cannot read the request")
	}
	return nil
}

// reply answers with success. It returns nil.
func (c call) reply(body any) error {
	c.write(http.StatusOK, body)
	return nil
}

func (c call) write(status int, body any) {
	c.response.Header().Set("Content-Type", "application/json")
	c.response.WriteHeader(status)
	_ = json.NewEncoder(c.response).Encode(body) // the client has left
}

func (c call) checkProtocol(protocol string) error {
	if c.Header.Get("Upgrade") != protocol {
		return relay.Errorf(relay.Invalid, "the relay speaks only %s here; it may need an upgrade", protocol)
	}
	return nil
}

// upgrade answers the request and takes over its connection. It returns nil if the client has left.
func (c call) upgrade(protocol string) net.Conn {
	conn, _, err := http.NewResponseController(c.response).Hijack() // clients send nothing before the answer
	if err != nil {
		return nil
	}
	_, err = fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", protocol)
	if err != nil || conn.SetDeadline(time.Time{}) != nil {
		_ = rawConn(conn).Close()
		return nil
	}
	return conn
}
