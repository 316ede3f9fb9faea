package v1

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
)

// Update says how tasks are replaced after a change of the service.
type Update struct {
	// Strategy is Rolling, BlueGreen or Canary. Default Rolling: a few tasks at a time.
	Strategy UpdateStrategy `json:"strategy,omitempty" project:"confined"`
	// Parallelism is the number of tasks that are replaced at the same time. Default 1.
	Parallelism int `json:"parallelism,omitempty" project:"confined"`
	// Delay is the time between two replacements. Default 0s.
	Delay meta.Duration `json:"delay,omitempty" project:"confined"`
	// Order is Auto, StartFirst or StopFirst. Default Auto: a task runs until its successor is healthy. It stops first if there is no room for
	// both, or if the service writes a volume or a host path, or uses devices, the host network or the API socket. The order also
	// holds in a drain, and for a task that is deleted.
	Order UpdateOrder `json:"order,omitempty" project:"confined"`
	// MinHealthyTime is how long a new task must be ready before its predecessor is stopped and the next task is replaced. Default: 10s, or 500ms
	// with a readiness check.
	MinHealthyTime *meta.Duration `json:"minHealthyTime,omitempty" project:"confined"`
	// ProgressDeadline is how long an update may go without progress before it fails. Progress is another ready task or another completed init
	// container. Time spent pulling images does not count. Default 10m.
	ProgressDeadline *meta.Duration `json:"progressDeadline,omitempty" project:"confined"`
	// Monitor is how long a revision stays on probation after its update. The revision fails if one of its tasks fails 5 times in a row,
	// crashes 3 times with less than this time in between, or stops passing its readiness check for a minute. Default 5m; 0s turns it off.
	Monitor *meta.Duration `json:"monitor,omitempty" project:"confined"`
	// FailureAction is what happens when an update fails: Rollback, Pause or Continue. Default: Rollback if the service has a check, else Pause.
	FailureAction FailureAction `json:"failureAction,omitempty" project:"confined"`
	// ForwardOnly keeps Warren from rolling the service back by itself, also with a repository, a bundle or the kiosk directory. It is for
	// programs whose earlier versions would damage the data of later ones.
	ForwardOnly bool `json:"forwardOnly,omitempty" project:"confined"`
	// MaxFailureRatio is the fraction of tasks that may fail, from 0 to 1. Default 0.
	MaxFailureRatio float64 `json:"maxFailureRatio,omitempty" project:"confined"`
	// Steps are the steps of the Canary strategy, in order. After the last step, all tasks are replaced.
	Steps []UpdateStep `json:"steps,omitempty" project:"confined"`
	// Standby is how long the BlueGreen strategy keeps the old tasks after the new ones have taken over. Default 1m.
	Standby *meta.Duration `json:"standby,omitempty" project:"confined"`
}

// UpdateStep is a step of a canary.
type UpdateStep struct {
	// Percent is the percentage of tasks that have the new template in this step, 1 to 99.
	Percent int `json:"percent" project:"confined"`
	// Pause is the length of the step. Default: until warrenctl rollout promote.
	Pause *meta.Duration `json:"pause,omitempty" project:"confined"`
}

// UpdateStrategy is the strategy of an update.
type UpdateStrategy string

// The strategies.
const (
	Rolling   UpdateStrategy = "Rolling"   // a few tasks at a time
	BlueGreen UpdateStrategy = "BlueGreen" // all new tasks start beside the old ones, then connections are switched to them
	Canary    UpdateStrategy = "Canary"    // some tasks first, in steps
)

// UpdateOrder says whether a task stops before its successor starts.
type UpdateOrder string

// The values of UpdateOrder.
const (
	OrderAuto  UpdateOrder = "Auto"
	StartFirst UpdateOrder = "StartFirst" // a task only stops when its successor is healthy
	StopFirst  UpdateOrder = "StopFirst"  // a task and its successor never run at the same time; the image is pulled before the task stops
)

// FailureAction is what happens to an update that failed.
type FailureAction string

// The values of FailureAction.
const (
	Rollback FailureAction = "Rollback" // the last good revision is restored
	Pause    FailureAction = "Pause"    // the update stops
	Continue FailureAction = "Continue" // the update continues
)

// Limits and defaults of an update. Tasks that cannot run mostly end within seconds; with a readiness check less time is enough.
const (
	DefaultHealthyTime        = 10 * time.Second
	DefaultCheckedHealthyTime = 500 * time.Millisecond
	MaxHealthyTime            = 24 * time.Hour
	MaxParallelism            = 1000
	MaxUpdateSteps            = 20
	DefaultMonitor            = 5 * time.Minute
	defaultDeadline           = 10 * time.Minute
	defaultStandby            = time.Minute
	shortestProgress          = meta.Duration(time.Second)
	longestUpdateTime         = meta.Duration(30 * 24 * time.Hour)
)

// Annotations of a Service that control its update. They name the rollout, so that they do not apply to the next one. Applying a file
// does not change them.
const (
	// AnnotationPaused is "true" while the update is paused.
	AnnotationPaused = "warren.io/paused"
	// AnnotationPromoted is the rollout and the number of completed canary steps: a1b2c3/7 2.
	AnnotationPromoted = "warren.io/promoted"
	// AnnotationAborted is the rollout that somebody has aborted.
	AnnotationAborted = "warren.io/aborted"
)

// MinHealthyTime returns how long a new task of the service has to be ready to count as healthy.
func (s *ServiceSpec) MinHealthyTime() time.Duration {
	switch {
	case s.Update != nil && s.Update.MinHealthyTime != nil:
		return time.Duration(*s.Update.MinHealthyTime)
	case s.Readiness != nil:
		return DefaultCheckedHealthyTime
	}
	return DefaultHealthyTime
}

// EffectiveUpdate returns the update options with their defaults.
func (s *ServiceSpec) EffectiveUpdate() Update {
	var u Update
	if s.Update != nil {
		u = *s.Update
	}
	u.Parallelism = max(u.Parallelism, 1)
	if u.Strategy == "" {
		u.Strategy = Rolling
	}
	if u.Order == "" {
		u.Order = OrderAuto
	}
	if u.Order == OrderAuto && s.exclusiveField() != "" {
		u.Order = StopFirst
	}
	if u.FailureAction == "" {
		if u.FailureAction = Pause; len(s.Checks()) > 0 && !u.ForwardOnly {
			u.FailureAction = Rollback
		}
	}
	if u.ProgressDeadline == nil {
		u.ProgressDeadline = duration(defaultDeadline)
	}
	if u.Monitor == nil {
		u.Monitor = duration(DefaultMonitor)
	}
	if u.Standby == nil {
		u.Standby = duration(defaultStandby)
	}
	return u
}

// KeepsApart reports whether a task of the service has to stop before its successor starts, because one of their templates can write
// to storage that outlives it. Few programs survive a second instance on their files, so only an explicit StartFirst allows one.
func (s *ServiceSpec) KeepsApart(old, next *TaskTemplate) bool {
	return (s.Update == nil || s.Update.Order != StartFirst) && (old.WritesStorage() || next.WritesStorage())
}

func (s *ServiceSpec) checkUpdate(p *meta.Problems, at string) {
	if s.Update == nil {
		return
	}
	u := s.Update
	for _, x := range []struct {
		field, value string
		allowed      []string
	}{
		{"strategy", string(u.Strategy), []string{string(Rolling), string(BlueGreen), string(Canary)}},
		{"order", string(u.Order), []string{string(OrderAuto), string(StartFirst), string(StopFirst)}},
		{"failureAction", string(u.FailureAction), []string{string(Rollback), string(Pause), string(Continue)}},
	} {
		if x.value != "" && !slices.Contains(x.allowed, x.value) {
			p.Add(at+"."+x.field, "%s", notAllowed(x.value, x.allowed))
		}
	}
	checkHealthyTime(p, at+".minHealthyTime", u.MinHealthyTime)
	checkHealthyTime(p, at+".monitor", u.Monitor)
	if u.Parallelism < 0 || u.Parallelism > MaxParallelism {
		p.Add(at+".parallelism", "%d is out of range; 1 to %d are allowed", u.Parallelism, MaxParallelism)
	}
	if u.MaxFailureRatio < 0 || u.MaxFailureRatio > 1 {
		p.Add(at+".maxFailureRatio", "%g is out of range; 0 to 1 are allowed", u.MaxFailureRatio)
	}
	checkDuration(p, at+".delay", &u.Delay, 0)
	checkDuration(p, at+".progressDeadline", u.ProgressDeadline, shortestProgress)
	checkDuration(p, at+".standby", u.Standby, 0)
	s.checkUpdateOptions(p, at)
	u.checkSteps(p, at+".steps")
}

func checkHealthyTime(p *meta.Problems, at string, t *meta.Duration) {
	if t != nil && (*t < 0 || time.Duration(*t) > MaxHealthyTime) {
		p.Add(at, "%s is out of range; 0s to %s are allowed", *t, meta.Duration(MaxHealthyTime))
	}
}

func checkDuration(p *meta.Problems, at string, t *meta.Duration, least meta.Duration) {
	if t != nil && (*t < least || *t > longestUpdateTime) {
		p.Add(at, "%s is out of range; %s to %s are allowed", *t, least, longestUpdateTime)
	}
}

// checkUpdateOptions reports combinations with which no update could finish.
func (s *ServiceSpec) checkUpdateOptions(p *meta.Problems, at string) {
	u := s.EffectiveUpdate()
	need := time.Duration(u.Delay) + s.MinHealthyTime()
	if deadline := time.Duration(*u.ProgressDeadline); need >= deadline && s.Update.MinHealthyTime != nil {
		p.Add(at+".minHealthyTime", "with delay it is %s, and progressDeadline %s: no update could finish in time; increase progressDeadline", meta.Duration(need), *u.ProgressDeadline)
	} else if need >= deadline {
		p.Add(at+".progressDeadline", "%s is too short: a new task counts only after it has been ready for %s", *u.ProgressDeadline, meta.Duration(need))
	}
	if u.ForwardOnly && u.FailureAction == Rollback {
		p.Add(at+".failureAction", "Rollback contradicts forwardOnly; Pause and Continue are allowed")
	}
	if s.Update.Order == StartFirst && s.exclusiveField() != "" {
		p.Add(at+".order", "StartFirst runs two tasks at the same time, and with %s they would conflict; leave it out", s.exclusiveField())
	}
	if u.Strategy != BlueGreen {
		if s.Update.Standby != nil {
			p.Add(at+".standby", "only has an effect with strategy BlueGreen; leave it out")
		}
		return
	}
	switch {
	case s.Update.Order != StopFirst && s.exclusiveField() != "":
		p.Add(at+".strategy", "BlueGreen starts all new tasks alongside the old ones, and with %s they would conflict", s.exclusiveField())
	case u.Order == StopFirst:
		p.Add(at+".order", "strategy BlueGreen starts all new tasks alongside the old ones; leave it out")
	case len(s.Ports)+len(s.NodePorts) == 0:
		p.Add(at+".strategy", "BlueGreen switches connections from the old tasks to the new ones, but the service has no ports")
	}
}

func (u *Update) checkSteps(p *meta.Problems, at string) {
	switch {
	case u.Strategy == Canary && len(u.Steps) == 0:
		p.Add(at, "strategy Canary needs at least one, like {percent: 10, pause: 10m}")
	case u.Strategy != Canary && len(u.Steps) > 0:
		p.Add(at, "only have an effect with strategy Canary; leave them out")
	case len(u.Steps) > MaxUpdateSteps:
		p.Add(at, "has %d entries; at most %d are allowed", len(u.Steps), MaxUpdateSteps)
	}
	before := 0
	for i, step := range u.Steps {
		here := at + index(i)
		if step.Percent <= before || step.Percent > 99 {
			p.Add(here+".percent", "%d is out of range; %d to 99 are allowed here", step.Percent, before+1)
		}
		before = step.Percent
		checkDuration(p, here+".pause", step.Pause, 0)
	}
}
