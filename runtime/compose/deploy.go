package compose

import (
	"cmp"
	"reflect"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// deploy converts the number of tasks, their placement, resources and updates.
func deploy(s *types.ServiceConfig, x *v1.ServiceSpec) {
	x.Resources.Limits.ResourceList = v1.ResourceList{CPU: cores(s.CPUS), Memory: meta.Bytes(s.MemLimit), Pids: max(s.PidsLimit, 0)}
	x.Resources.Reservations.Memory = meta.Bytes(s.MemReservation)
	if s.Scale != nil || s.Deploy != nil && s.Deploy.Replicas != nil {
		n := s.GetScale()
		x.Replicas = &n
	}
	d := s.Deploy
	if d == nil {
		return
	}
	if strings.HasPrefix(d.Mode, "global") {
		x.Mode, x.Replicas = v1.Global, nil
	}
	if l := d.Resources.Limits; l != nil {
		x.Resources.Limits.ResourceList = v1.ResourceList{CPU: cores(float32(l.NanoCPUs)), Memory: meta.Bytes(l.MemoryBytes), Pids: max(l.Pids, 0)}
	}
	if r := d.Resources.Reservations; r != nil {
		x.Resources.Reservations = v1.ResourceList{CPU: cores(float32(r.NanoCPUs)), Memory: meta.Bytes(r.MemoryBytes), Pids: max(r.Pids, 0)}
	}
	x.Placement.Constraints = append(x.Placement.Constraints, d.Placement.Constraints...)
	for _, p := range d.Placement.Preferences {
		x.Placement.Spread = append(x.Placement.Spread, p.Spread)
	}
	x.Placement.MaxPerNode = int(min(d.Placement.MaxReplicas, 1<<30))
	x.Update = update(d.UpdateConfig)
}

func cores(n float32) meta.CPU { return meta.CPU(n*1000 + 0.5) }

// mode returns whether a service is written for a swarm. Files for a single machine use deploy, too, for resources and restarts.
func mode(s *types.ServiceConfig) string {
	d := cmp.Or(s.Deploy, &types.DeployConfig{})
	hasReplicas := d.Replicas != nil && s.Scale == nil // the library copies scale there
	isPlaced := len(d.Placement.Constraints)+len(d.Placement.Preferences) > 0 || d.Placement.MaxReplicas > 0
	if d.Mode != "" || hasReplicas || isPlaced || !updatesLikeCompose(d.UpdateConfig) {
		return v1.ComposeSwarm
	}
	return v1.ComposeStandalone
}

// updatesLikeCompose reports whether update_config asks for no more than Docker Compose does on one machine.
func updatesLikeCompose(u *types.UpdateConfig) bool {
	return u == nil || reflect.DeepEqual(update(u), &v1.Update{Order: v1.StopFirst})
}

// startFirst converts the order start-first where it differs from the default, which is for tasks that write storage. Tasks that need
// the same ports or devices cannot overlap.
func (c *serviceConverter) startFirst() {
	d := c.in.Deploy
	mayWrite := c.spec.WritesStorage() || c.spec.HasWritableSources()
	if d != nil && d.UpdateConfig != nil && d.UpdateConfig.Order == "start-first" && mayWrite &&
		c.spec.EffectiveUpdate().Order == v1.OrderAuto {
		c.spec.Update.Order = v1.StartFirst
	}
}

// update converts update_config, except for the order start-first.
func update(u *types.UpdateConfig) *v1.Update {
	if u == nil {
		return nil
	}
	out := &v1.Update{Delay: meta.Duration(u.Delay), MaxFailureRatio: float64(int(u.MaxFailureRatio*1000+0.5)) / 1000}
	if u.Parallelism != nil {
		if out.Parallelism = int(min(*u.Parallelism, v1.MaxParallelism)); out.Parallelism == 0 {
			out.Parallelism = v1.MaxParallelism // all at the same time
		}
	}
	if u.Monitor > 0 {
		out.MinHealthyTime = duration(u.Monitor)
	}
	if wait := time.Duration(u.Delay + u.Monitor); wait > time.Minute { // Compose has no deadline
		out.ProgressDeadline = duration(types.Duration(wait + 10*time.Minute))
	}
	if u.Order == "stop-first" {
		out.Order = v1.StopFirst
	}
	out.FailureAction = map[string]v1.FailureAction{"continue": v1.Continue, "rollback": v1.Rollback, "pause": v1.Pause}[u.FailureAction]
	return out
}
