package warrenctl

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/cluster"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// commandsIn finds the commands in a text: what stands between `warrenctl ` and the end of the line, a quote, a pipe, a
// file or a remark.
func commandsIn(text string) []string {
	var out []string
	for _, line := range joinCodeSpans(text) {
		for _, part := range strings.Split(line, "warrenctl ")[1:] {
			if i := strings.IndexAny(part, "`\n|>;)"); i >= 0 {
				part = part[:i]
			}
			part, _, _ = strings.Cut(part, "   ")
			part, _, _ = strings.Cut(part, "  #")
			part = strings.TrimRight(part, `,. \`)
			verb, _, _ := strings.Cut(part, " ")
			if slices.Contains(commandNames(newApp(&ctl.Program{}).Commands), verb) || aliases[verb] != "" {
				out = append(out, part)
			}
		}
	}
	return out
}

// joinCodeSpans returns the lines of Markdown. Where a code span continues on the next line, the two are one.
func joinCodeSpans(text string) []string {
	var lines []string
	fenced, open := false, false
	for line := range strings.SplitSeq(text, "\n") {
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			fenced = !fenced
			continue
		case open:
			lines[len(lines)-1] += " " + strings.TrimSpace(line)
		default:
			lines = append(lines, line)
		}
		open = !fenced && strings.Count(lines[len(lines)-1], "`")%2 == 1
	}
	return lines
}

// The commands of every help topic, in their order, do what the topic says on a cluster whose controllers work at once.
func TestHelpRuns(t *testing.T) {
	Version = "0.1.0"
	dir := t.TempDir()
	for _, topic := range referenceTopics() { // e2e/guides runs the others
		text, err := topics.ReadFile("help/" + topic + ".md")
		if err != nil {
			t.Fatal(err)
		}
		script := "put cluster.json settings.json authority.json\nmkdir manifests\ncp stack.yaml manifests/stack.yaml\nsettles\nfar\ninvites operator anna\nenv WARREN_CONFIG=$WORK/config.yaml HOME=$WORK/home\n"
		if topic == "fields" { // the descriptions of fields name verbs without their arguments
			text = text[:strings.Index(string(text), "\n## ")]
		}
		if topic == "compose" { // in place of compose up, which looks in the working directory
			script += "helps apply -f compose.yaml --wait\n"
		}
		if topic == "backup" {
			script += "put volume.json\n"
		}
		if topic == "bundles" {
			script += "put trust.json\n"
		}
		for _, c := range commandsIn(string(text)) {
			script += "helps " + c + "\n"
		}
		start, err := topics.ReadFile("help/start.md")
		if err != nil {
			t.Fatal(err)
		}
		script += "-- stack.yaml --\n" + manifestIn(string(start)) + "-- hello.tar --\narchive\n-- id_ed25519 --\nkey\n-- known_hosts --\nkey\n-- passphrase --\ncorrect horse battery\n" +
			"-- north.agekey --\nkey\n-- compose.yaml --\nname: shop\nservices: {web: {image: hello}}\n" +
			`-- settings.json --` + "\n" + `{"apiVersion":"warren.io/v1","kind":"Cluster","metadata":{"name":"warren"},"spec":{"id":"X"}}` + "\n" +
			`-- authority.json --` + "\n" + `{"apiVersion":"warren.io/v1","kind":"Authority","metadata":{"name":"cluster"},"spec":{"certificate":"PEM"}}` + "\n" +
			`-- volume.json --` + "\n" + `{"apiVersion":"warren.io/v1","kind":"Volume","metadata":{"name":"db"},"status":{"node":"n1","made":true}}` + "\n"
		if topic == "custom-resources" {
			script += "-- camera.yaml --\n" + manifestIn(string(text)) + "-- camera-crd.yaml --\n" +
				"{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, spec: {group: example.org, names: {kind: Camera}, " +
				"versions: [{name: v1, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}\n"
		}
		if err := os.WriteFile(filepath.Join(dir, topic+".txtar"), []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	testscript.Run(t, testscript.Params{Dir: dir, Setup: setup, Cmds: map[string]func(*testscript.TestScript, bool, []string){
		"put": put, "settles": settles, "helps": helps, "far": far, "invites": invites,
	}})
}

// inProgress are the flags of commands that end only when they are interrupted.
var goesOn = []string{"-w", "--watch", "--follow", "drain", "rotate-ca"}

// movesData matches the commands that need a real node, a registry, a leader or a browser. They are only parsed here; e2e runs them.
var movesData = regexp.MustCompile(`^backup (list|verify|extract|rm) \S+://| --from (backuptarget/|\S+://)|` +
	`^debug .* --image |^release |^cp office-cups:|^backup (run|prune) |^why (backup|log)target/|` +
	`^cluster upgrade .|^image import .* --from |^(why|wait|delete) upgrade/|` +
	`^compose |^site |^--context shop-17 token |^label site[ /]|^(delete|why) relay|` +
	`^volume (import|export|adopt|reset|promote|rm --kept) | backups[/ ]| --pull|^image (pull|delta) |^notification test |^why (notification|gitsource)/|` +
	`^gitops (suspend|resume) --object |^patch gitsource/|^set image service/web web=registry|` +
	`^login( \S+ --fingerprint .*)?$|^--context shop-17 get services$|` +
	`^cluster takeover|^node promote .*--role|^(gitops sync|bundle apply) .*--wait|^wait gitsource/|^certificate |^(why|describe) certificate/|^delete issuer/|^(delete|why) ingress[ /]ui$|^token create --link |(^|--context \S+ )ui( |$)`)

// helps runs one command of a help text with the names of the demo cluster in it.
func helps(ts *testscript.TestScript, _ bool, args []string) {
	if movesData.MatchString(strings.Join(args, " ")) {
		_, err := parseArgs(newApp(&ctl.Program{}), args)
		ts.Check(err)
		return
	}
	endless := false
	for i, a := range args {
		a = strings.NewReplacer("task/NAME", "task/web-1-1", "node/NAME", "node/n1", "/NAME", "/web", "NAME", "web", "/etc/warren/manifests", "manifests", "/usr/share/warren/hello.tar", "hello.tar", "/usr/share/warren/hello.yaml", "stack.yaml", "192.0.2.1:7070", ts.Getenv("FAR"), "TOKEN", ts.Getenv("TOKEN")).Replace(a)
		if a == "ID" {
			a = "abcd2345"
		}
		if key, file, ok := strings.Cut(a, "="); ok && key != "" {
			if _, err := os.Stat(ts.MkAbs(file)); err == nil && file != "" {
				a = key + "=" + ts.MkAbs(file)
			}
		}
		if _, err := os.Stat(ts.MkAbs(a)); err == nil && a != "" && args[i-1] != "--set" {
			a = ts.MkAbs(a)
		}
		if i > 0 && args[i-1] == "-o" && slices.Contains([]string{".gz", ".backup", ".volume", ".bundle"}, filepath.Ext(a)) {
			a = ts.MkAbs(a)
		}
		if args[i] = a; slices.Contains(goesOn, a) || a == "-f" && args[0] == "logs" || a == "port-forward" || a == "docker-socket" {
			endless = true
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, errs := ts.Stdout(), ts.Stderr()
	if endless {
		out, errs = &enough{out, cancel}, &enough{errs, cancel}
		defer time.AfterFunc(time.Second, cancel).Stop() // there may be nothing to say
	}
	environment := func(name string) string {
		if name == "EDITOR" {
			return "sed -i s/replicas:.*/replicas:\\ 2/"
		}
		return ts.Getenv(name)
	}
	in := "archive"
	if slices.Contains(args, cluster.UnlockVerb) {
		in = testUnlockKey
	}
	p := &ctl.Program{In: strings.NewReader(in), Out: out, Err: errs, Now: func() time.Time { return ctltest.Noon }, Getenv: environment}
	code := execute(p, ctx, append([]string{"--server", ts.Getenv("WARREN_SERVER")}, args...))
	if interrupted := code == ctl.CodeInterrupted && endless; code != ctl.CodeOK && code != ctl.CodeNegative && !interrupted {
		ts.Fatalf("exit code %d", code)
	}
}

// enough interrupts a command that has no end by itself when it has said something.
type enough struct {
	io.Writer
	interrupt func()
}

func (e *enough) Write(b []byte) (int, error) {
	defer e.interrupt()
	return e.Writer.Write(b)
}

// settles stands in for the controllers: every service has its tasks at once; a deleted one, and a node that is drained by force, has
// none.
func settles(ts *testscript.TestScript, _ bool, _ []string) {
	mem := ts.Value("node").(*node).mem
	ctx, stop := context.WithCancel(context.Background())
	ts.Defer(stop)
	_, revision, err := mem.List(ctx)
	ts.Check(err)
	go func() {
		for b := range mem.Watch(ctx, revision) {
			for _, c := range b.Changes {
				settle(ctx, mem, c)
			}
		}
	}()
}

func settle(ctx context.Context, mem *memstore.Store, c store.Change) {
	s, ok := c.Object.(*v1.Service)
	hash := ""
	if ok {
		hash = v1.TemplateHash(s)
	}
	switch {
	case c.Key.Kind == "Service" && c.Object == nil:
		removeTasks(ctx, mem, func(t *v1.Task) bool { return t.Spec.Service == c.Key.Name })
	case c.Key.Kind == v1.VolumeOperationKind.Name && c.Object != nil:
		if op := meta.CloneOf(c.Object.(*v1.VolumeOperation)); op.Status.Phase == "" {
			op.Status.Phase = v1.OperationSucceeded
			_, _ = mem.Commit(ctx, store.UpdateOp(op)) // a conflict brings another change
		}
	case c.Key.Kind == v1.JobKind.Name && c.Object != nil && composename.IsOneOff(c.Object):
		t := v1.NewJobTask(c.Object.(*v1.Job), 1)
		t.Metadata.Finalizers, t.Status.Phase, t.Status.PID = nil, v1.TaskRunning, 4711
		_, _ = mem.Commit(ctx, store.CreateOp(t)) // it may exist
	case c.Key.Kind == v1.JobKind.Name && c.Object == nil:
		removeTasks(ctx, mem, func(t *v1.Task) bool { return t.Spec.Job == c.Key.Name && composename.IsOneOff(t) })
	case drained(c.Object):
		removeTasks(ctx, mem, func(t *v1.Task) bool { return t.Spec.Node == c.Key.Name })
	case ok && v1.IsStopped(s):
		if v1.HasOpenRunRequest(s) {
			_, _ = mem.Commit(ctx, stopped(meta.CloneOf(s))...) // a conflict brings another change
		}
	case ok && (s.Status.ObservedGeneration != s.Metadata.Generation || s.Status.Image.Template != hash || v1.HasOpenRunRequest(s)):
		s = s.Clone().(*v1.Service)
		n := 1
		if s.Spec.Replicas != nil {
			n = *s.Spec.Replicas
		}
		s.Status = v1.ServiceStatus{ObservedGeneration: s.Metadata.Generation, Desired: n, Tasks: n, Updated: n, Ready: n, Image: v1.ServiceImage{Template: hash},
			Conditions: meta.Conditions{{Type: v1.ConditionAvailable, Status: meta.True}}, RunRequest: v1.RunRequestOf(s).Number}
		if _, pinned := s.Spec.Sources(); len(pinned) > 0 {
			s.Status.Inputs = &v1.ServiceInputs{Template: hash}
		}
		_, _ = mem.Commit(ctx, append(readyTasks(s), store.UpdateOp(s))...) // a conflict brings another change
	}
}

// stopped returns the operations that carry out the request to stop a service.
func stopped(s *v1.Service) []store.Op {
	ops := readyTasks(s)
	for _, op := range ops {
		op.Object.(*v1.Task).Status = v1.TaskStatus{Phase: v1.TaskFailed, Reason: v1.StopRequested}
	}
	s.Status = v1.ServiceStatus{ObservedGeneration: s.Metadata.Generation, Image: s.Status.Image, Inputs: s.Status.Inputs,
		RunRequest: v1.RunRequestOf(s).Number}
	return append(ops, store.UpdateOp(s))
}

// readyTasks returns the operations that give each slot of a service a ready task.
func readyTasks(s *v1.Service) (ops []store.Op) {
	for slot := 1; slot <= s.Status.Desired; slot++ {
		t := of(s, ctltest.Task(fmt.Sprintf("%s-%d-%[2]d", s.Metadata.Name, slot), s.Metadata.Name, true))
		t.SetDefaults()
		t.Spec.Slot, t.Spec.Node = slot, "n1"
		t.Status.PID = 4711
		t.Status.StartedAt = time.Time{} // no wait for its uptime
		ops = append(ops, store.Op{Verb: store.Put, Key: t.Key(), Object: t, Guard: store.Any})
	}
	return ops
}

func drained(o meta.Object) bool {
	n, ok := o.(*v1.Node)
	return ok && n.Spec.Drain == v1.DrainForce
}

func removeTasks(ctx context.Context, mem *memstore.Store, which func(*v1.Task) bool) {
	all, _, _ := mem.List(ctx)
	for _, o := range all {
		if t, ok := o.(*v1.Task); ok && which(t) {
			_, _ = mem.Commit(ctx, store.DeleteOp(t))
		}
	}
}

func TestCommandsIn(t *testing.T) {
	got := commandsIn("  warrenctl get all     # remark\n  docker save x | warrenctl image import -\nwarrenctl talks. See `warrenctl logs NAME`.\n  warrenctl schema > x\nwarrenctl help a, warrenctl help b\n" +
		"```sh\nwarrenctl top  # a ` remark\n```\nRun `warrenctl get\n  nodes` now.\n| `warrenctl events \\| less` | a cell |\n")
	want := []string{"get all", "image import -", "logs NAME", "schema", "help a", "help b", "top", "get nodes", "events"}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %q", got)
	}
}
