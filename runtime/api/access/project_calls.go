package access

import (
	"google.golang.org/protobuf/proto"
)

// limit is what becomes of a call by a user who is limited to projects. The zero value refuses it.
type limit struct {
	isAllowed bool
	// request checks the first message, and again whenever the projects change while the call lasts.
	request func(*Confinement, proto.Message) error
	// answer takes out of each message what belongs to others.
	answer func(*Confinement, proto.Message)
}

var (
	refused    = limit{}
	harmless   = limit{isAllowed: true} // it tells and changes nothing of any project
	byView     = limit{isAllowed: true} // it reaches only the store of Authorizer.View
	byRegistry = limit{isAllowed: true} // it reaches only the images of Authorizer.Registry
	byCalls    = limit{isAllowed: true} // a route that uses the view, and beyond that the Confinement of a method
)

func checked[M proto.Message](check func(*Confinement, M) error) limit {
	return limit{isAllowed: true, request: func(c *Confinement, m proto.Message) error { return check(c, m.(M)) }}
}

func filtered[M proto.Message](l limit, filter func(*Confinement, M)) limit {
	l.answer = func(c *Confinement, m proto.Message) { filter(c, m.(M)) }
	return l
}

// routes has every HTTP route by its pattern. A test fails for one that is missing.
var routes = map[string]limit{
	"/":                               harmless, // it lists the paths
	"/healthz":                        harmless,
	"/readyz":                         harmless, // after MaskCheck
	"/hooks/git/":                     harmless, // the secret of the source counts, whoever calls
	"/v1/{kind}":                      byView,
	"/v1/{kind}/{name}":               byView,
	"/v1/{kind}/{name}/status":        byView,
	"/v1/check":                       byView,
	"/v1/openapi.json":                byView,
	"/v1/services/{name}/undo":        byView,
	"/v1/services/{name}/restart":     byView,
	"/v1/services/{name}/rollout":     byView,
	"/metrics/targets":                byView,
	"/metrics/services/{name}/{slot}": byView,
	"/v1/apply":                       byCalls,
	"/v1/services/{name}/pull":        byCalls,
	"/v1/logs/{name}":                 byCalls,
	"/v1/logs/{kind}/{name}":          byCalls,
	"/v1/images":                      byCalls,
	"/v2/":                            byRegistry,
	"/metrics":                        refused, // the labels name every service
	"/metrics/nodes/{name}":           refused,
	"/debug/pprof/":                   refused,
	"/v1/nodes/{name}/process":        refused,
	"/v1/nodes/{name}/log":            refused,
	"/v1/nodes/{name}/check":          refused,
	"/v1/nodes/{name}/restart":        refused,
	"/v1/nodes/{name}/reboot":         refused,
}

// CheckRoute denies a user who is limited to projects the HTTP routes that are not confined to those.
func (c Caller) CheckRoute(pattern string) error {
	if !c.Role.IsLimited() || routes[pattern].isAllowed {
		return nil
	}
	return c.forbidden("the route "+pattern, "")
}
