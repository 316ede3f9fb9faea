package logs

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

const good, bad = "aaaaaaaaaaaa", "bbbbbbbbbbbb"

// cluster is a store and the logs of all nodes, as one node sees them. Each log has one line: its ID.
type cluster struct {
	store.Store
	objects []meta.Object
	logs    map[string][]host.LogInfo
	self    string
}

func (c cluster) List(context.Context) ([]meta.Object, store.Revision, error) {
	return c.objects, 1, nil
}

func (c cluster) LocalLogs(context.Context) ([]host.LogInfo, error) { return c.logs[c.self], nil }

func (c cluster) LogsOn(ctx context.Context, node string, q *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	if node == "silent" {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	c.self = node
	return c.finder().ListLocal(ctx, q)
}

func (cluster) ReadLogs(_ context.Context, id string, _ host.LogOptions, emit func(host.LogLine) error) error {
	return emit(host.LogLine{Text: id})
}

func (c cluster) finder() Finder {
	return Finder{Store: c, Nodes: c, Self: func() string { return c.self }, IsWorker: func() bool { return false }}
}

func node(name, version string, state v1.NodeState) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.Version, n.Status.State = version, state
	return n
}

func newCluster(objects ...meta.Object) cluster {
	started := time.Now()
	log := func(name string, origin host.LogOrigin, failed bool) host.LogInfo {
		started = started.Add(time.Second)
		return host.LogInfo{LogOrigin: origin, ID: name, Name: name, Started: started, Failed: failed}
	}
	web := func(hash string) host.LogOrigin { return host.LogOrigin{Workload: serviceKey("web"), Template: hash} }
	run := host.LogOrigin{Workload: meta.Key{Kind: "Job", Name: "web-60"}, CronJob: "web"}
	objects = append(objects, node("a", meta.Release, v1.NodeReady), node("b", meta.Release, v1.NodeReady))
	return cluster{self: "a", objects: objects, logs: map[string][]host.LogInfo{
		"a": {log("web-1-1", web(good), false), log("web-60.1", run, false)},
		"b": {log("web-1-2_init", web(bad), true), log("web-2-3", web(bad), false)},
	}}
}

func rolledBack() *v1.Service {
	svc := meta.New[v1.Service]("web")
	svc.Status.Rollout = &v1.Rollout{Template: bad, Revision: 2, Phase: v1.RolledBack}
	return svc
}

func ids(r *rpc.ListLogsResponse) string {
	var all []string
	for _, l := range r.GetLogs() {
		all = append(all, l.Id)
	}
	return strings.Join(all, " ")
}

func TestList(t *testing.T) {
	const ofBad = "b/web-1-2_init b/web-2-3"
	for _, c := range []struct {
		kind, name, revision, want string
		err                        error
	}{
		{"", "web", "", "a/web-1-1 " + ofBad, nil},
		{"", "web-1-2", "", "b/web-1-2_init", nil},
		{"", "web", "2", ofBad, nil},
		{"Service", "web", good, "a/web-1-1", nil},
		{"Revision", "web-" + bad, "", ofBad, nil},
		{"CronJob", "web", "", "a/web-60.1", nil},
		{"Job", "web-60", "", "a/web-60.1", nil},
		{"Job", "web", "", "", nil},
		{"Service", "web", "7", "", store.ErrNotFound},
		{"Service", "gone", "1", "", store.ErrNotFound},
		{"Service", "web", "last", "", rpc.ErrInvalid},
		{"Job", "web-60", "1", "", rpc.ErrInvalid},
		{"Revision", "web", "", "", rpc.ErrInvalid},
		{"Node", "a", "", "", rpc.ErrInvalid},
		{"", "", "", "", rpc.ErrInvalid},
	} {
		q := &rpc.LogQuery{Of: &rpc.Key{Kind: c.kind, Name: c.name}, Revision: c.revision}
		got, err := newCluster(rolledBack()).finder().List(t.Context(), q)
		if ids(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("List(%v) = %q, %v; want %q, %v", q, ids(got), err, c.want, c.err)
		}
	}
}

func TestMissingNodesAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(node("off", meta.Release, v1.NodeDown), node("silent", meta.Release, v1.NodeReady))
		got, err := c.finder().List(t.Context(), selection{of: serviceKey("web"), template: good}.query())
		if want := "a/web-1-1"; err != nil || ids(got) != want {
			t.Fatalf("List = %q, %v; want %q", ids(got), err, want)
		}
		want := []string{
			"node off is down; its logs are missing",
			"the logs of node silent are missing: no answer within 3s",
		}
		if !slices.Equal(got.Gaps, want) {
			t.Errorf("gaps = %q, want %q", got.Gaps, want)
		}
	})
}

func TestSourceLeadsToTheFailedContainer(t *testing.T) {
	set := meta.New[v1.Set]("git.shop")
	set.Spec.Wanted = v1.SetVersion{Number: 2, Name: "commit", Digest: "content"}
	set.Status.Failed = []v1.SetFailure{{Version: set.Spec.Wanted, Cause: serviceKey("web"), Template: bad}}
	for name, want := range map[string][]string{"shop": {"b/web-1-2_init"}, "other": nil} {
		got := newCluster(set).finder().FailureLines(t.Context(), meta.Key{Kind: "GitSource", Name: name}, "", 5)
		if !slices.Equal(got, want) {
			t.Errorf("lines of %s = %q, want %q", name, got, want)
		}
	}
}

func TestFailureLinesOfAServiceAreThoseOfItsRunningRevision(t *testing.T) {
	svc := rolledBack()
	svc.Status.Image.Template = good
	for revision, want := range map[string]string{"": "a/web-1-1", "2": "b/web-1-2_init"} {
		got := newCluster(svc).finder().FailureLines(t.Context(), svc.Key(), revision, 5)
		if !slices.Equal(got, []string{want}) {
			t.Errorf("lines of revision %q = %q, want %q", revision, got, want)
		}
	}
}

// Released versions of warrenctl debug recognize a task's output by "NAME wrote: ".
func TestExplainQuotesLinesInTheFormThatBugReportsOmit(t *testing.T) {
	c := newCluster(rolledBack())
	a := why.Answer{Cause: "rolled back"}
	c.finder().Explain(t.Context(), control.NewSnapshot(v1.Kinds, c.objects, 1), serviceKey("web"), &a)
	want := []string{
		"rolled back",
		"  the last lines of revision 2 of service/web, on node b:",
		"  web-1-2_init wrote: b/web-1-2_init",
		"try: warrenctl logs service/web --revision 2 -c init",
	}
	if !slices.Equal(a.Lines(), want) {
		t.Errorf("answer = %q, want %q", a.Lines(), want)
	}
}

func TestPrintable(t *testing.T) {
	for line, want := range map[string]string{
		"\x1b[31mred\x1b[0m\r":   "red",
		"a\x1b]0;b\a\u202ec\xff": "a ]0;b  c\ufffd",
		strings.Repeat("ä", 400): strings.Repeat("ä", maxLineLength) + "...",
	} {
		if got := printable(line); got != want {
			t.Errorf("printable(%q) = %q, want %q", line, got, want)
		}
	}
}
