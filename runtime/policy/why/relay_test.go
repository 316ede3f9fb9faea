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
	for link, want := range map[v1.RelayLink]Health{
		{Node: "a", State: v1.RelayConnected}:                                    Healthy,
		{Node: "removed", State: v1.RelayConnected}:                              Progressing,
		{Node: "a", State: v1.RelayConnected, ObservedGeneration: -1}:            Progressing,
		{Node: "a", State: v1.RelayConnected, Message: "former address"}:         Degraded,
		{Node: "a", State: v1.RelayUnreachable, Message: "no route", Since: now}: Progressing,
		{Node: "a", State: v1.RelayUnreachable, Message: "no route"}:             Degraded,
		{Node: "a", State: v1.RelayRefused, Message: "removed", Since: now}:      Degraded,
	} {
		r := meta.New[v1.Relay](v1.RelayName)
		r.Status.Links = []v1.RelayLink{link}
		in := Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{r, meta.New[v1.Node]("a")}, 1), Now: now}
		answer, _ := Explain(in, r.Key())
		if got := health.Judge(in, r); got != want || !strings.Contains(answer.Cause, link.Message) {
			t.Errorf("%+v: health = %s, want %s; cause = %q", link, got, want, answer.Cause)
		}
	}
}
