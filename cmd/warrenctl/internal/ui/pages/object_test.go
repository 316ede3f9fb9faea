package pages

import (
	"context"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/policy/health"
)

func TestHealthyServiceTellsOfKillsForMemory(t *testing.T) {
	const trend = "it reaches its memory limit of 32Mi within a minute of each start, so the limit is too low"
	task := ctltest.Task("web-1-1", "web", true)
	task.Status.ExitReason = health.ReasonOOMKilled
	render := openWith(t, server.Config{Why: func(context.Context, meta.Key) ([]string, error) {
		return []string{"service/web is ready", "  " + trend}, nil
	}}, "north", ctltest.Service("web", 1, 1, 1, 1), task)
	if got := textOf(render("/north/services/web")); !strings.Contains(got, "web Healthy") {
		t.Fatal(got)
	}
	ctltest.AwaitSite(t, "the page has the trend", func() bool {
		shown, _, _ := strings.Cut(render("/north/services/web"), "<details")
		return strings.Contains(shown, trend)
	})
}
