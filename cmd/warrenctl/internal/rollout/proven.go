package rollout

import (
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
)

// waitProven is the verb wait with --proven.
func waitProven(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key) error {
	var sources []*resource.Deployment
	for _, key := range keys {
		if _, isSource := rollouts.SetOf(key); isSource {
			sources = append(sources, &resource.Deployment{Source: key, Proven: true})
		} else if key.Kind != v1.ServiceKind.Name {
			return ctl.Usagef("a %s has no probation; use a service, gitsource, bundle or set", strings.ToLower(key.Kind))
		}
		if _, err := s.Get(c.Context, key); err != nil {
			return ctl.ObjectError(key, err)
		}
	}
	switch len(sources) {
	case 0:
		return awaitRollouts(p, c, s, keys)
	case len(keys):
		return resource.AwaitDeployments(p, c.Context, s, ctl.TimeoutOf(c), sources...)
	}
	return ctl.Usagef("--proven waits either for services or for their sources; use two commands")
}
