package debug

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// Limits for the logs of tasks in a report.
const (
	bundleLogLines = 200
	bundleLogBytes = 1 << 20
	logsTimeout    = time.Minute
)

// secretKind is never included in a report.
const secretKind = "Secret"

// collect adds all parts, the most reliable ones first.
func (v *reportCollector) collect(ctx context.Context) {
	v.archive.add("versions.txt", v.versions())
	v.archive.add("ready.txt", v.ready())
	part := func(name string, make func(context.Context) ([]byte, error)) {
		var data []byte
		err := withPartTimeout(ctx, func(ctx context.Context) (err error) { data, err = make(ctx); return err })
		v.archive.addError(name, err)
		if err == nil {
			v.archive.add(name, data)
		}
	}
	v.archive.addError("node", withPartTimeout(ctx, v.addNodeReports))
	part("graph.txt", v.graph)
	part("images.txt", v.images)
	var all []meta.Object
	v.archive.addError("resources", withPartTimeout(ctx, func(ctx context.Context) (err error) { all, _, err = v.client.List(ctx); return err }))
	v.addResources(all)
	v.addReasons(ctx, all)
	if v.logs {
		v.addTaskLogs(ctx, all, part)
	}
}

// addTaskLogs adds the last log lines of all scheduled tasks.
func (v *reportCollector) addTaskLogs(ctx context.Context, all []meta.Object, part func(string, func(context.Context) ([]byte, error))) {
	end := time.Now().Add(logsTimeout)
	for _, o := range all {
		t, ok := o.(*v1.Task)
		if !ok || t.Spec.Node == "" || ctx.Err() != nil {
			continue
		}
		if time.Now().After(end) {
			v.archive.addError("logs", fmt.Errorf("the logs of %s and later tasks were not read: timeout", t.Metadata.Name))
			return
		}
		part("logs/"+t.Metadata.Name+".log", func(ctx context.Context) ([]byte, error) { return v.taskLog(ctx, t.Metadata.Name) })
	}
}

func (v *reportCollector) versions() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "warrenctl %s, %s, %s/%s\n", v.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	fmt.Fprintf(&b, "warren %s on node %s\ncluster %s, revision %d, leader %v\nasked at %s\n",
		v.info.Version, v.info.Node, v.info.ClusterID, v.info.Revision, v.info.Leader, v.Now().UTC().Format(time.RFC3339))
	return b.Bytes()
}

func (v *reportCollector) ready() []byte {
	t := printer.Table{{"CHECK", "OK", "MESSAGE"}}
	for _, c := range v.info.Ready {
		t = append(t, []string{c.Name, fmt.Sprint(c.OK), c.Message})
	}
	var b bytes.Buffer
	t.Print(&b)
	return scrubText(b.Bytes())
}

func (v *reportCollector) graph(ctx context.Context) ([]byte, error) {
	lines, err := v.client.Graph(ctx)
	return []byte(strings.Join(lines, "\n") + "\n"), err
}

func (v *reportCollector) images(ctx context.Context) ([]byte, error) {
	all, err := v.client.Host.ListImages(ctx)
	t := printer.Table{{"NAME", "DIGEST", "BYTES", "PLATFORMS", "CREATED"}}
	for _, i := range all {
		t = append(t, []string{i.Name, i.Digest, fmt.Sprint(i.Size), strings.Join(i.Platforms, ","), i.Created.UTC().Format(time.RFC3339)})
	}
	var b bytes.Buffer
	t.Print(&b)
	return scrubText(b.Bytes()), err
}

// addNodeReports adds what the node reports about its own process. Long reports come in several parts.
func (v *reportCollector) addNodeReports(ctx context.Context) error {
	name, data := "", []byte(nil)
	flush := func() {
		if len(data) > 0 {
			v.archive.add("node/"+name, scrubText(data))
		}
		data = nil
	}
	err := v.client.Reports(ctx, func(r rpc.Report) error {
		if n := fileName(r.Name); n != name {
			flush()
			name = n
		}
		if r.Err != "" {
			v.archive.addError("node/"+name, errors.New(r.Err))
		}
		if len(data) < maxBundlePart {
			data = append(data, r.Data...)
		}
		return nil
	})
	flush()
	return err
}

// fileName turns a name from the node into a file name within the archive.
func fileName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '/' || r == '\\' || r < ' ' {
			return '_'
		}
		return r
	}, strings.TrimLeft(name, "."))
}

// addResources adds a YAML file for each kind, and a table of all resources.
func (v *reportCollector) addResources(all []meta.Object) {
	var overview bytes.Buffer
	for _, k := range v1.Kinds {
		var some []meta.Object
		for _, o := range all {
			if o.Key().Kind == k.Name && k.Name != secretKind {
				some = append(some, redact(o, v.withEnv))
			}
		}
		if len(some) == 0 {
			continue
		}
		some = printer.SortedByKind(k, some)
		t := printer.Table{printer.TableHead(k, true)}
		for _, o := range some {
			t = append(t, printer.TableRow(k, o, "", true, v.Now()))
		}
		fmt.Fprintf(&overview, "%s\n", k.Plural)
		t.Print(&overview)
		overview.WriteString("\n")
		text, err := manifest.YAML(some...)
		v.archive.addError("resources/"+k.Plural, err)
		v.archive.add("resources/"+k.Plural+".yaml", text)
	}
	v.archive.add("overview.txt", overview.Bytes())
}

// taskLog returns the last log lines of a task, with timestamps.
func (v *reportCollector) taskLog(ctx context.Context, task string) ([]byte, error) {
	var b bytes.Buffer
	err := v.client.Host.ReadLogs(ctx, task, host.LogOptions{Tail: bundleLogLines}, func(l host.LogLine) error {
		if b.Len() < bundleLogBytes {
			fmt.Fprintf(&b, "%s %s %s\n", l.Time.UTC().Format(time.RFC3339Nano), l.Stream, l.Text)
		}
		return nil
	})
	return b.Bytes(), err
}

// Limits for explanations in a report.
const (
	maxReasons     = 100
	reasonsTimeout = 30 * time.Second
)

// addReasons adds the output of `why` for every node and for everything that does not run as it should.
func (v *reportCollector) addReasons(ctx context.Context, all []meta.Object) {
	in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, all, 0), Now: time.Now()}
	all = slices.DeleteFunc(slices.Clone(all), func(o meta.Object) bool { return !needsExplanation(in, o) })
	if len(all) > maxReasons {
		v.archive.addError("why.txt", fmt.Errorf("explained %d objects, omitted %d", maxReasons, len(all)-maxReasons))
		all = all[:maxReasons]
	}
	ctx, cancel := context.WithTimeout(ctx, reasonsTimeout)
	defer cancel()
	var b bytes.Buffer
	for _, o := range all {
		var lines []string
		err := withPartTimeout(ctx, func(ctx context.Context) (err error) { lines, err = v.client.Why(ctx, o.Key()); return err })
		if errors.Is(err, store.ErrNotFound) {
			continue // deleted meanwhile
		}
		if err != nil {
			v.archive.addError("why.txt", fmt.Errorf("%s: %w", ctl.RefName(o.Key().Kind, o.Key().Name), err))
			break // the others would fail, too
		}
		fmt.Fprintf(&b, "%s\n\n", strings.Join(v.dropTaskOutput(lines), "\n"))
	}
	if b.Len() > 0 {
		v.archive.add("why.txt", scrubText(b.Bytes()))
	}
}

func needsExplanation(in health.Input, o meta.Object) bool {
	if t, ok := o.(*v1.Task); ok && t.Spec.Job != "" && t.Status.Phase.Terminal() {
		return false // the answer about its job covers it
	}
	return o.Key().Kind == v1.NodeKind.Name || health.Judge(in, o) != health.Healthy
}

// dropTaskOutput removes log lines of tasks, unless logs are included.
func (v *reportCollector) dropTaskOutput(lines []string) []string {
	return slices.DeleteFunc(lines, func(l string) bool { return !v.logs && taskOutput().MatchString(l) })
}
