package why

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestRelayHealth(t *testing.T) {
	now := time.Unix(1800000000, 0)
	for link, want := range map[v1.RelayLink]health.Health{
		{Node: "a", State: v1.RelayConnected}:                                    health.Healthy,
		{Node: "removed", State: v1.RelayConnected}:                              health.Progressing,
		{Node: "a", State: v1.RelayConnected, ObservedGeneration: -1}:            health.Progressing,
		{Node: "a", State: v1.RelayConnected, Message: "former address"}:         health.Degraded,
		{Node: "a", State: v1.RelayUnreachable, Message: "no route", Since: now}: health.Progressing,
		{Node: "a", State: v1.RelayUnreachable, Message: "no route"}:             health.Degraded,
		{Node: "a", State: v1.RelayRefused, Message: "removed", Since: now}:      health.Degraded,
	} {
		r := meta.New[v1.Relay](v1.RelayName)
		r.Status.Links = []v1.RelayLink{link}
		in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{r, meta.New[v1.Node]("a")}, 1), Now: now}
		answer, _ := Explain(in, r.Key())
		if got := health.Judge(in, r); got != want || !strings.Contains(answer.Cause, link.Message) {
			t.Errorf("%+v: health = %s, want %s; cause = %q", link, got, want, answer.Cause)
		}
	}
}
