package api

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/why"
)

// killsEarly is nodes whose task was killed right after its start. The one called broken is silent.
type killsEarly struct {
	uid       int64
	container string
}

func (k killsEarly) History(ctx context.Context, node string, _ *rpc.HistoryRequest) (*rpc.HistoryResponse, error) {
	if node == "broken" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	run := &rpc.HistoryRun{Container: node + k.container, Seconds: 2, Killed: true, AtLimit: true, MemoryLimit: 64 << 20}
	return &rpc.HistoryResponse{Series: []*rpc.HistorySeries{{Uid: k.uid, Runs: []*rpc.HistoryRun{run}}}}, nil
}

func TestMemoryIsExplained(t *testing.T) {
	for nodes, want := range map[killsEarly][]string{
		{}:                  {"\n  it reaches its memory limit of 64Mi within a minute of each start", `patch service/web -p '{"spec": {"resources": {"limits": {"memory": "128Mi"}}}}'`},
		{container: "_tls"}: {"\n  container tls: it reaches", "try: warrenctl top service/web --since 24h"},
		{uid: 9}:            nil, // an earlier service of that name
	} {
		synctest.Test(t, func(t *testing.T) {
			in, began := inputWith(nil), time.Now()
			in.Snapshot.Each(v1.TaskKind.Name, func(o meta.Object) bool { o.(*v1.Task).Status.ExitReason = "OOMKilled"; return true })
			var a why.Answer
			explainMemory(t.Context(), nodes, in, web, &a)
			got := strings.Join(a.Lines(), "\n")
			for _, part := range want {
				if !strings.Contains(got, part) {
					t.Errorf("%+v: %q lacks %q", nodes, got, part)
				}
			}
			if want == nil && got != "" || time.Since(began) > historyTimeout {
				t.Errorf("%+v: %q after %v", nodes, got, time.Since(began))
			}
		})
	}
	explainMemory(t.Context(), nil, inputWith(nil), web, nil) // no node is asked about tasks without a limit or an end
}
