package readiness

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/images"
)

func TestOfImage(t *testing.T) {
	command := []string{"CMD", "/check"}
	for name, c := range map[string]struct {
		asked  *v1.Readiness
		image  *images.Healthcheck
		starts time.Duration // 0 for no check
	}{
		"not asked for":          {nil, &images.Healthcheck{Test: command}, 0},
		"the image has none":     {&v1.Readiness{Image: true}, nil, 0},
		"the image turns it off": {&v1.Readiness{Image: true}, &images.Healthcheck{Test: []string{"NONE"}}, 0},
		"Docker's defaults":      {&v1.Readiness{Image: true}, &images.Healthcheck{Test: command}, 90 * time.Second},
		"the service's timing wins": {
			&v1.Readiness{Image: true, Interval: new(meta.Duration(time.Second))},
			&images.Healthcheck{Test: command, Interval: time.Hour, Retries: 5, StartPeriod: time.Minute}, 65 * time.Second,
		},
	} {
		var got time.Duration
		if check := ProbeOfImage(c.asked, c.image); check != nil {
			got = time.Duration(*check.StartPeriod)
		}
		if got != c.starts {
			t.Errorf("%s: a task may take %s to start, want %s", name, got, c.starts)
		}
	}
}
