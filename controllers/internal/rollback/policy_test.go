package rollback

import (
	"testing"
	"time"
)

func TestDecide(t *testing.T) {
	served := Traits{HasServed: true, Monitor: time.Hour}
	writer := Traits{HasServed: true, Stateful: true, Monitor: time.Hour}
	unproven := Traits{Stateful: true, Monitor: time.Hour}
	for name, c := range map[string]struct {
		Case
		want Action
	}{
		"it runs":                      {Case{}, Stay},
		"it has never served":          {Case{Fails: true, Traits: Traits{Stateful: true}}, GoBack},
		"it fails in its probation":    {Case{Fails: true, Traits: served}, GoBack},
		"the user holds it":            {Case{Fails: true, Hold: true}, Stay},
		"it is forward-only":           {Case{Fails: true, Traits: Traits{ForwardOnly: true}}, Stay},
		"a writer has just failed":     {Case{Fails: true, FailingFor: time.Minute, Traits: writer}, Wait},
		"a writer keeps failing":       {Case{Fails: true, FailingFor: gracePeriod, Traits: writer}, GoBack},
		"a writer is ready again":      {Case{Fails: true, FailingFor: time.Hour, Recovering: true, Traits: writer}, Wait},
		"the rollback works":           {Case{RolledBack: true, Traits: served}, Stay},
		"the rollback fails":           {Case{RolledBack: true, Fails: true}, GoForward},
		"a writer had never served":    {Case{RolledBack: true, Fails: true, Traits: unproven}, Wait},
		"it fails, but a task serves":  {Case{RolledBack: true, Fails: true, Serves: true}, Stay},
		"it fails after a migration":   {Case{RolledBack: true, Fails: true, Traits: Traits{RunsOnce: true}}, Stay},
		"it fails, with no new image":  {Case{RolledBack: true, Fails: true, ImageMissing: true}, Stay},
		"several fail":                 {Case{Fails: true, Several: true}, GoBack},
		"several fail again":           {Case{Fails: true, Several: true, Retries: 1}, Stay},
		"it cures one, breaks another": {Case{RolledBack: true, Fails: true, Cured: true}, GoForward},
		"it has done so twice":         {Case{RolledBack: true, Fails: true, Cured: true, Retries: 1}, Stay},
		"the image has arrived":        {Case{RolledBack: true, ImageMissing: true, ImageArrived: true}, GoForward},
		"the image keeps disappearing": {Case{RolledBack: true, ImageArrived: true, ImageRetries: MaxRetries}, Stay},
		"it could not be pulled":       {Case{RolledBack: true, ImageArrived: true, ImageRetries: 1}, Wait},
		"that was long ago":            {Case{RolledBack: true, RolledBackFor: time.Hour, ImageArrived: true, ImageRetries: 1}, GoForward},
		"several fail with the image":  {Case{Fails: true, Several: true}.WithRetry(Case{ImageArrived: true}.NextRetry("")), GoBack},
	} {
		if got := Decide(c.Case).Action; got != c.want {
			t.Errorf("%s: action = %s, want %s", name, got, c.want)
		}
	}
}

// If both revisions fail for good, the attempts end, with the revision that has served last.
func TestAttemptsEnd(t *testing.T) {
	for _, hasServed := range []bool{true, false} {
		c := Case{Fails: true, Traits: Traits{HasServed: hasServed}}
		var paused time.Duration
		for d := Decide(c); d.Action != Stay && c.Retries <= MaxRetries; d = Decide(c) {
			switch d.Action {
			case Wait:
				paused += d.After
				c.FailingFor += d.After
				continue
			case GoForward:
				c.Retries = c.NextRetry("").Count
			}
			c.RolledBack, c.FailingFor = d.Action == GoBack, 0
		}
		if c.RolledBack == hasServed || c.Retries != MaxRetries || paused != 31*time.Minute {
			t.Errorf("served %t: ends with %+v after %s, want %d retries in 31m", hasServed, c, paused, MaxRetries)
		}
	}
}
