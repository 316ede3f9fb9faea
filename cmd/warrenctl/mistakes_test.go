package warrenctl

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
)

// right is one command line without a mistake for each verb. Those that ask a node are marked, so that the walks below can
// take the node away from them.
var right = map[string]struct {
	args string
	asks bool
}{
	"apply":                  {"-f FILE", true},
	"diff":                   {"-f FILE", true},
	"compose up":             {"", false}, // these need a compose.yaml, and then run other verbs
	"compose down":           {"", false},
	"compose ps":             {"", false},
	"compose logs":           {"", false},
	"compose stop":           {"", false},
	"compose start":          {"", false},
	"compose restart":        {"", false},
	"compose config":         {"", false},
	"compose top":            {"", false},
	"compose cp":             {"web:/etc/passwd OUT", false},
	"compose run":            {"web echo", false},
	"compose build":          {"", false},
	"compose pull":           {"", false},
	"compose exec":           {"web echo", false},
	"get":                    {"services", true},
	"describe":               {"service/web", true},
	"create secret":          {"db --from-literal a=b", true},
	"create config":          {"web --from-file FILE", true},
	"create volume":          {"db", true},
	"create deployment":      {"web --image a:1", true},
	"create ingress":         {"web --rule a.example.org/*=web", true},
	"create job":             {"once --image a:1", true},
	"certificate renew":      {"shop.lan", true},
	"certificate authority":  {"", true},
	"create cronjob":         {"web --image a:1 --schedule @daily", true},
	"service create":         {"web --image a:1", true},
	"service update":         {"web --image a:1", true},
	"service ps":             {"", true},
	"service rollback":       {"web", true},
	"service rm":             {"web", true},
	"secret create":          {"db FILE", true},
	"run":                    {"--rm a:1", true},
	"set image":              {"service/web web=a:1", true},
	"set env":                {"service/web A=1", true},
	"patch":                  {"service/web -p {}", true},
	"expose":                 {"service/web --port 80", true},
	"delete":                 {"service/web", true},
	"edit":                   {"service/web", true},
	"label":                  {"service/web a=b", true},
	"annotate":               {"service/web a=b", true},
	"scale":                  {"service/web=3", true},
	"restart":                {"service/web", true},
	"rollout status":         {"service/web", true},
	"rollout history":        {"service/web", true},
	"rollout undo":           {"service/web", true},
	"rollout pause":          {"service/web", true},
	"rollout resume":         {"service/web", true},
	"rollout restart":        {"service/web", true},
	"rollout promote":        {"service/web", true},
	"rollout abort":          {"service/web", true},
	"gitops status":          {"", true},
	"gitops diff":            {"site", true},
	"gitops sync":            {"site", true},
	"gitops suspend":         {"site", true},
	"gitops resume":          {"site", true},
	"notification test":      {"office", true},
	"confirm":                {"", true},
	"wait":                   {"service/web --for delete", true},
	"logs":                   {"web-1-1", true},
	"exec":                   {"web-1-1 -- echo", true},
	"cp":                     {"web-1-1:/etc/passwd OUT", true},
	"port-forward":           {"web-1-1 0:80", true},
	"docker-socket":          {"--config OUT", true},
	"top tasks":              {"--interval 1ms", true},
	"top nodes":              {"--interval 1ms", true},
	"events":                 {"", true},
	"audit":                  {"", true},
	"why":                    {"service/web", true},
	"ui":                     {"--port 0 --no-browser", false}, // it waits for a node, and says so on its page
	"graph":                  {"", true},
	"network list":           {"", true},
	"network reach":          {"web 192.0.2.9:443", true},
	"image delta":            {"127.0.0.1:1/web:1", false},
	"image import":           {"FILE", true},
	"image list":             {"", true},
	"image pull":             {"registry.example/web:1", true},
	"image rm":               {"warren.io/hello:1", true},
	"image tag":              {"warren.io/hello:1 shop/web:2", true},
	"image pin":              {"warren.io/hello:1", true},
	"image unpin":            {"warren.io/hello:1", true},
	"volume snapshot":        {"db now", true},
	"volume snapshots":       {"db", true},
	"volume restore":         {"db now", true},
	"volume backup":          {"db -o OUT --passphrase-file FILE", true},
	"volume verify":          {"FILE --passphrase-file FILE", false},
	"volume move":            {"db --to n1", true},
	"volume import":          {"db ARCHIVE", true},
	"volume export":          {"db -o OUT", true},
	"volume kept":            {"", true},
	"volume adopt":           {"db db-17", true},
	"volume convert":         {"db", true},
	"volume promote":         {"db", true},
	"volume reset":           {"db", true},
	"volume rm":              {"db@now", true},
	"backup create":          {"-o OUT --passphrase-file FILE", true},
	"backup run":             {"offsite", true},
	"backup list":            {"ARCHIVE --passphrase-file FILE", false},
	"backup extract":         {"ARCHIVE state --to OUT --passphrase-file FILE", false},
	"backup prune":           {"ARCHIVE --passphrase-file FILE", false},
	"backup rm":              {"ARCHIVE --site X --passphrase-file FILE", false},
	"backup restore":         {"FILE --passphrase-file FILE", false},
	"backup verify":          {"FILE --passphrase-file FILE", false},
	"bundle create":          {"-f FILE --key KEY --allow-missing -o OUT", false},
	"release create":         {"FILE --version 0.2.3 --built 2026-11-01T12:00:00Z -o OUT", false},
	"release sign":           {"FILE --key KEY", false},
	"release verify":         {"FILE --signers KEY.pub", false},
	"bundle verify":          {"FILE --signers KEY.pub", false},
	"bundle apply":           {"FILE", true},
	"node logs":              {"n1", true},
	"node check":             {"n1", true},
	"node restart":           {"n1", true},
	"node reboot":            {"n1", true},
	"node cordon":            {"n1", true},
	"node uncordon":          {"n1", true},
	"node drain":             {"n1", true},
	"node rm":                {"n1", true},
	"node promote":           {"n1", true},
	"node demote":            {"n1", true},
	"cluster set":            {"pull-rate=1Mi", true},
	"cluster unset":          {"pull-rate", true},
	"cluster status":         {"", true},
	"cluster rotate-ca":      {"", true},
	"cluster upgrade":        {"", true},
	"cluster takeover":       {"", true},
	"cluster ca":             {"", true},
	"cluster rotate-key":     {"", true},
	"debug task":             {"web-1-1 --image a:1", true},
	"debug node":             {"n1 --image a:1", true},
	"debug bundle":           {"-o OUT", true},
	"explain":                {"service", false},
	"schema":                 {"", false},
	"completion":             {"bash", false},
	"version":                {"", true},
	"help":                   {"", false},
	"token create":           {"--role worker", true},
	"token list":             {"", true},
	"token revoke":           {"abcd2345", true},
	"user list":              {"", true},
	"user set-role":          {"anna viewer", true},
	"user rm":                {"anna", true},
	"site login":             {"TOKEN", false},
	"site add":               {"shop", false},
	"site connect":           {"--address 127.0.0.1:1", true},
	"site list":              {"", false},
	"site rm":                {"shop", false},
	"site each":              {"all whoami", false},
	"site forward":           {"shop 0", false},
	"site invite":            {"bob", false},
	"site grant":             {"bob viewer all", false},
	"site revoke":            {"bob all", false},
	"site token":             {"image", false},
	"site reboots":           {"", false},
	"site tokens":            {"", false},
	"site approve":           {"k7qm-2xwd-9f4h shop", false},
	"site replace":           {"shop k7qm-2xwd-9f4h --from /backups", false},
	"site adopt":             {"all", false},
	"site retire":            {"shop", false},
	"site cancel":            {"k7qm-2xwd-9f4h", false},
	"site users":             {"", false},
	"whoami":                 {"", true},
	"login":                  {"127.0.0.1:1 --token warren1.aaaaaaaaaaaaaaaaaaaaaaaaaa.aaaaaaaa.aaaaaaaaaaaaaaaaaaaaaaaaaa", false},
	"config get-contexts":    {"", false},
	"config current-context": {"", false},
	"config use-context":     {"lab", false},
	"config set-context":     {"lab --servers h:1", false},
	"config delete-context":  {"lab", false},
}

// verbs calls f with each verb that does something, "get" or "image rm", and a right command line of it.
func verbs(t *testing.T, f func(t *testing.T, verb string, c *cli.Command, line []string)) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file.yaml")
	if err := os.WriteFile(file, []byte("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: 'a:1'}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := packed(dir); err != nil {
		t.Fatal(err)
	}
	places := strings.NewReplacer("FILE", file, "ARCHIVE", t.TempDir(), "OUT", filepath.Join(dir, "out"), "KEY", filepath.Join(dir, "key"))
	var walk func(path string, all []*cli.Command)
	walk = func(path string, all []*cli.Command) {
		for _, c := range all {
			verb := strings.TrimSpace(path + " " + c.Name)
			if len(c.Subcommands) > 0 {
				walk(verb, c.Subcommands)
				continue
			}
			r, known := right[verb]
			if !known {
				t.Errorf("%s: who adds a verb puts a right command line of it into the table in mistakes_test.go", verb)
				continue
			}
			line := append(strings.Fields(verb), strings.Fields(places.Replace(r.args))...)
			t.Run(verb, func(t *testing.T) { f(t, verb, c, line) })
		}
	}
	walk("", newApp(&ctl.Program{}).Commands)
}

// outcome is how a call of warrenctl ended.
type outcome struct {
	code     int
	out, err string
}

// say runs warrenctl within this process.
func say(ctx context.Context, server string, args ...string) outcome {
	var out, err bytes.Buffer
	p := &ctl.Program{In: strings.NewReader(""), Out: &out, Err: &err, Now: func() time.Time { return ctltest.Noon },
		Getenv: func(name string) string {
			return map[string]string{"EDITOR": "true"}[name]
		}}
	code := execute(p, ctx, append([]string{"--server", server}, args...))
	return outcome{code, out.String(), err.String()}
}

// jargon is what only those understand who know the libraries below, or what is no text at all.
var jargon = regexp.MustCompile(`goroutine|panic|runtime error|rpc error|desc =|code =|transport|preface|context (deadline|canceled)|\bEOF\b|%!|<nil>|0x[0-9a-f]{6}|\n\n|urfave|Incorrect Usage|flag provided`)

// clear fails unless an outcome is one clear line, with what to do next if it needs one, and nothing else.
func (o outcome) clear(t *testing.T, what string, code int, next bool, words ...string) {
	t.Helper()
	lines := strings.Split(strings.TrimSuffix(o.err, "\n"), "\n")
	switch {
	case o.code != code:
		t.Errorf("%s: exit code %d, want %d\n%s%s", what, o.code, code, o.out, o.err)
	case o.out != "":
		t.Errorf("%s: prints %q", what, o.out)
	case jargon.MatchString(o.err):
		t.Errorf("%s: is not for people: %s", what, o.err)
	case !strings.HasPrefix(lines[0], "warrenctl: ") || len(lines) > 2 || len(lines) == 2 && !strings.HasPrefix(lines[1], "try: "):
		t.Errorf("%s: is not one line, and what to try: %s", what, o.err)
	case next && len(lines) < 2 && !strings.Contains(o.err, "did you mean"):
		t.Errorf("%s: does not say what to do next: %s", what, o.err)
	}
	for _, w := range words {
		if !strings.Contains(o.err, w) {
			t.Errorf("%s: lacks %q: %s", what, w, o.err)
		}
	}
}

const nowhere = "unix:///nowhere/warren.sock"

// What is written wrongly is told before any node is asked: the one that is named here is not there.
func TestEveryVerbRefusesWhatIsWrittenWrongly(t *testing.T) {
	verbs(t, func(t *testing.T, verb string, c *cli.Command, line []string) {
		ask := func(args ...string) outcome { return say(t.Context(), nowhere, args...) }
		words := len(strings.Fields(verb))
		with := append(append([]string{}, line[:words]...), "--no-such-flag")
		ask(append(with, line[words:]...)...).clear(t, "unknown flag", ctl.CodeUsage, true, "unknown flag --no-such-flag of "+verb,
			"try: warrenctl "+verb+" --help")
		for _, f := range c.Flags {
			name := f.Names()[0]
			if _, single := f.(*cli.BoolFlag); !single {
				ask(append(line[:words:words], "--"+name)...).clear(t, "--"+name+" without a value", ctl.CodeUsage, false,
					"flag --"+name+" needs a value")
			}
			if len(name) > 4 {
				wrong := "--" + name[:2] + name[3:]
				ask(append(line[:words:words], wrong)...).clear(t, wrong, ctl.CodeUsage, true, "unknown flag "+wrong, "did you mean")
			}
			switch f.(type) {
			case *cli.DurationFlag, *cli.IntFlag, *cli.BoolFlag:
				ask(append(line[:words:words], "--"+name+"=x y")...).clear(t, "--"+name+"='x y'", ctl.CodeUsage, false, "--"+name, `"x y"`)
			}
		}
		for i := 1; i <= words; i++ { // a typing error in each word of the verb
			wrong := append([]string{}, line...)
			wrong[i-1] = wrong[i-1][:1] + "xq" + wrong[i-1][1:]
			ask(wrong...).clear(t, "unknown verb", ctl.CodeUsage, true, "unknown verb ")
		}
	})
}

// A verb without anything says what it needs; those that need nothing refuse what is too much.
func TestEveryVerbSaysWhatItNeeds(t *testing.T) {
	verbs(t, func(t *testing.T, verb string, c *cli.Command, line []string) {
		words := strings.Fields(verb)
		if r := right[verb]; r.args != "" && !strings.HasPrefix(r.args, "--") && verb != "debug bundle" {
			say(t.Context(), nowhere, words...).clear(t, "nothing", ctl.CodeUsage, true)
		}
		if c.ArgsUsage == "" {
			say(t.Context(), nowhere, append(line, "surplus")...).clear(t, "too much", ctl.CodeUsage, true, "surplus")
		}
		for _, kind := range []string{"frobs/x", "servces/x", "service/", "/web", "service/a/b"} {
			switch verb {
			case "describe", "delete", "edit", "restart", "why", "get":
				say(t.Context(), nowhere, append(words, kind)...).clear(t, kind, ctl.CodeUsage, false, strings.SplitN(kind, "/", 2)[0])
			case "label", "annotate":
				say(t.Context(), nowhere, append(words, kind, "a=b")...).clear(t, kind, ctl.CodeUsage, false)
			case "wait":
				say(t.Context(), nowhere, append(words, kind, "--for", "delete")...).clear(t, kind, ctl.CodeUsage, false)
			case "scale":
				say(t.Context(), nowhere, append(words, kind+"=3")...).clear(t, kind, ctl.CodeUsage, false)
			case "events":
				say(t.Context(), nowhere, append(words, "--for", kind)...).clear(t, kind, ctl.CodeUsage, false)
			}
		}
	})
}

// Whatever is wrong with the way to a node, each verb says it in the same words.
func TestEveryVerbWithoutANode(t *testing.T) {
	dir, err := os.MkdirTemp("", "wctl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	dead := filepath.Join(dir, "dead.sock")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: dead})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	_ = l.Close() // as after kill -9: the socket is there, and nobody behind it
	for name, x := range map[string]struct {
		server string
		code   int
		words  string
	}{
		"no socket":            {nowhere, ctl.CodeFailed, "there is no such socket"},
		"nobody at the socket": {"unix://" + dead, ctl.CodeFailed, "nothing is listening there"},
		"nobody at the port":   {"127.0.0.1:1", ctl.CodeFailed, "nothing is listening there"},
		"no folder":            {"unix://" + dead + "/x/y", ctl.CodeFailed, "cannot reach warren"},
		"elsewhere":            {"node.example.org:7070", ctl.CodeUsage, "needs a certificate"},
		"no address":           {"nonsense", ctl.CodeUsage, "write unix:///PATH or HOST:PORT"},
	} {
		t.Run(name, func(t *testing.T) {
			verbs(t, func(t *testing.T, verb string, c *cli.Command, line []string) {
				if !right[verb].asks {
					return
				}
				o := say(t.Context(), x.server, line...)
				if verb == "version" {
					o.out = strings.Replace(o.out, "warrenctl  "+Version+"\n", "", 1)
				}
				o.clear(t, name, x.code, name != "no address", x.words)
			})
		})
	}
}

// Nothing is there: each verb that names something says so.
func TestEveryVerbOnNothing(t *testing.T) {
	n := newLive(t, someLogs{})
	at := "unix://" + filepath.Join(n.dir, "warren.sock")
	verbs(t, func(t *testing.T, verb string, c *cli.Command, line []string) {
		switch verb {
		case "describe", "delete", "edit", "label", "annotate", "scale", "restart", "logs", "exec", "cp", "port-forward", "why":
			say(t.Context(), at, line...).clear(t, "nothing there", ctl.CodeFailed, true, "not found", "try: warrenctl get ")
		}
	})
	if _, _, err := n.mem.List(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, k := range []string{"nodes", "services", "tasks", "events", "clusters", "all"} {
		if o := say(t.Context(), at, "get", k); o.code != ctl.CodeOK || o.out != "" || !strings.HasPrefix(o.err, "no ") {
			t.Errorf("get %s of nothing: %+v", k, o)
		}
	}

}

// Ctrl-C ends each verb that waits for a node that does not answer, with the code for it and no other word.
func TestEveryVerbEndsWhenInterrupted(t *testing.T) {
	dir, err := os.MkdirTemp("", "wctl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	silent, err := net.Listen("unix", filepath.Join(dir, "silent.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	verbs(t, func(t *testing.T, verb string, c *cli.Command, line []string) {
		if !right[verb].asks || verb == "edit" { // in an editor Ctrl-C is for the editor
			return
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan outcome, 1)
		go func() { ended <- say(ctx, "unix://"+silent.Addr().String(), line...) }()
		conn, err := silent.Accept() // now it waits
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		stop()
		select {
		case o := <-ended:
			if o.code != ctl.CodeInterrupted || o.err != "" {
				t.Errorf("interrupted: %+v", o)
			}
		case <-time.After(ctltest.Soon):
			t.Errorf("does not end when interrupted")
		}
	})
}
