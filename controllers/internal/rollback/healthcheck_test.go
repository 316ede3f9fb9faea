package rollback

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

func TestTimingOfComposeCheck(t *testing.T) {
	const never = time.Hour
	own := func(start time.Duration) *v1.Readiness {
		return &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"false"}}, Interval: new(meta.Duration(5 * time.Second)), Retries: 3,
			StartPeriod: new(meta.Duration(start))}
	}
	ofImage := &v1.Readiness{Image: true}
	for name, x := range map[string]struct {
		check               *v1.Readiness
		annotation, release string
		starting, want      time.Duration // how long its node reports it as starting, and when it fails
	}{
		"no start period":          {own(30 * time.Second), composename.NoStartPeriod, meta.Release, 30 * time.Second, 20 * time.Second},
		"a start period":           {own(30 * time.Second), "", meta.Release, 30 * time.Second, 45 * time.Second},
		"a start period by hand":   {own(time.Minute), composename.NoStartPeriod, meta.Release, time.Minute, 75 * time.Second},
		"awaited, of the image":    {ofImage, "", meta.Release, 15 * time.Second, 15 * time.Second},
		"awaited, an earlier node": {ofImage, "", "0.2.6", 0, never},
	} {
		c, h := newTooLarge(), &History{}
		c.node.Status.Shortages, c.node.Status.Version, c.task.Spec.Readiness = nil, x.release, x.check
		c.task.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
		c.task.Metadata.Annotate(v1.AnnotationHealthcheck, x.annotation)
		c.task.Status = v1.TaskStatus{Phase: v1.TaskRunning, Reason: v1.ReasonStarting, StartedAt: c.now, PID: 7}
		var took time.Duration
		for ; took < never; took += recheckInterval {
			if took >= x.starting {
				c.task.Status.Reason = v1.ReasonNotReady
			}
			if c.now = c.task.Status.StartedAt.Add(took); c.examine(h, false).Fails {
				break
			}
		}
		if took != x.want {
			t.Errorf("%s: it fails after %s, want %s", name, took, x.want)
		}
	}
}
