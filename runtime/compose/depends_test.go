package compose_test

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestRestartOnlyWhereWritten(t *testing.T) {
	for keys, want := range map[string]bool{
		"links: [db]":         false,
		"links: ['db:alias']": false,
		"pid: 'service:db'":   false,
		"links: [db], depends_on: {db: {condition: service_started, restart: true}}": true,
	} {
		web := named[v1.Service](project(t, "services: {db: {image: a}, web: {image: a, "+keys+"}}"), "p-web")
		if on := web.Spec.DependsOn; len(on) != 1 || on[0].Restart != want {
			t.Errorf("%s: %+v", keys, on)
		}
	}
}
