package warrenctl

import (
	"cmp"
	"context"
	"embed"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/auth"
	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/projects"
)

//go:embed completion/*
var completionScripts embed.FS

func completionCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "completion", Usage: "print a shell completion script", ArgsUsage: "bash|zsh|fish",
		Description: "Names of resources are completed if the node answers quickly.\n\n" +
			"  bash   add to ~/.bashrc:   source <(warrenctl completion bash)\n" +
			"  zsh    add to ~/.zshrc:    source <(warrenctl completion zsh)\n" +
			"  fish   once:               warrenctl completion fish > ~/.config/fish/completions/warrenctl.fish",
		Action: func(c *cli.Context) error {
			if c.Args().Len() != 1 {
				return ctl.WithHint(ctl.Usagef("missing shell"), "warrenctl completion bash")
			}
			text, err := completionScripts.ReadFile("completion/" + c.Args().First())
			if err != nil {
				return ctl.Usagef("unsupported shell %q; use bash, zsh or fish", c.Args().First())
			}
			p.Printf("%s", text)
			return nil
		},
	}
}

// completeVerb is called by the completion scripts, not by users.
const completeVerb = "__complete"

// completeTimeout limits how long the user waits for names from the node.
var completeTimeout = 500 * time.Millisecond

// runComplete prints the possible completions of the last word, one per line. It ignores all errors.
func runComplete(p *ctl.Program, ctx context.Context, app *cli.App, words []string) int {
	if len(words) == 0 {
		words = []string{""}
	}
	ctx, cancel := context.WithTimeout(ctx, completeTimeout)
	defer cancel()
	p.Context = ctx
	t := &completion{p: p, ctx: ctx, app: app, word: words[len(words)-1]}
	for name, to := range map[string]*string{"WARREN_SERVER": &t.Server, "WARREN_KEYS": &t.Keys, "WARREN_CONTEXT": &t.Context,
		"WARREN_CONFIG": &t.Config} {
		*to = p.Getenv(name)
	}
	t.catalog = resource.NewCatalog(ctx, func() (*client.Store, error) { return p.Dial(t.ClientFlags) })
	t.parse(words[:len(words)-1])
	before := t.splitFlagValue()
	for _, c := range t.candidates() {
		if strings.HasPrefix(c, t.word) {
			p.Printf("%s%s\n", before, c)
		}
	}
	if p.Conn != nil {
		_ = p.Conn.Close()
	}
	return ctl.CodeOK
}

// completion is an unfinished command line.
type completion struct {
	p   *ctl.Program
	ctx context.Context
	app *cli.App
	ctl.ClientFlags
	catalog resource.Catalog
	line    commandLine
	flag    cli.Flag // the flag whose value comes next
	word    string   // the word to complete
}

// parse reads the words before the last as far as possible.
func (t *completion) parse(words []string) {
	for len(words) > 0 {
		if t.flag == nil {
			if words = t.line.expandAliases(words); len(words) == 0 {
				return
			}
		}
		w := words[0]
		words = words[1:]
		switch {
		case t.flag != nil:
			t.setFlag(t.flag, w)
			t.flag = nil
		case len(w) > 1 && w[0] == '-':
			name, value, given := strings.Cut(strings.TrimLeft(w, "-"), "=")
			f, _ := t.line.findFlag(t.app, name)
			if _, single := f.(*cli.BoolFlag); f == nil || single {
				continue
			}
			if given {
				t.setFlag(f, value)
			} else {
				t.flag = f
			}
		default:
			_ = t.line.addWord(t.app, w)
		}
	}
}

// splitFlagValue handles --output=js: it returns --output= and completes only the value.
func (t *completion) splitFlagValue() string {
	name, value, given := strings.Cut(t.word, "=")
	if !given || t.flag != nil || !strings.HasPrefix(name, "-") {
		return ""
	}
	if t.flag, _ = t.line.findFlag(t.app, strings.TrimLeft(name, "-")); t.flag == nil {
		return ""
	}
	t.word = value
	return name + "="
}

func (t *completion) setFlag(f cli.Flag, value string) {
	if t.line.hasFlag(f.Names()[0]) { // a flag of the verb, such as --config of service create
		return
	}
	switch f.Names()[0] {
	case "server":
		t.Server, t.ClientFlags.ServerSet = value, true
	case "keys":
		t.Keys = value
	case "context":
		t.Context = value
	case "config":
		t.Config = value
	}
}

func (t *completion) candidates() []string {
	switch verb := t.line.command; {
	case t.flag != nil:
		return t.flagValues(t.flag.Names()[0])
	case strings.HasPrefix(t.word, "-"):
		return t.flagNames()
	case verb == nil:
		return commandNames(t.app.Commands)
	case len(verb.Subcommands) > 0 && t.line.subcommand == nil:
		return commandNames(verb.Subcommands)
	}
	return t.arguments()
}

func (t *completion) flagNames() []string {
	var out []string
	for _, f := range append(slices.Clone(t.line.flagDefs()), t.app.Flags...) {
		out = append(out, "--"+f.Names()[0])
	}
	return append(out, "--help")
}

// flagWords are the values of flags, after the verb that they belong to.
var flagWords = map[string]string{
	"patch type": "strategic merge json", "expose type": "ClusterIP NodePort LoadBalancer", "expose protocol": "TCP UDP",
	"service mode": "replicated global", "service endpoint-mode": "vip dnsrr", "service restart-condition": "any on-failure none",
	"service update-order": "start-first stop-first", "service update-failure-action": "pause continue rollback",
}

// flagKinds are the kinds whose names flags take.
var flagKinds = map[string]*meta.Kind{
	"secret": v1.SecretKind, "secret-add": v1.SecretKind, "secret-rm": v1.SecretKind, "image-credentials": v1.SecretKind,
	"config-add": v1.ConfigKind, "config-rm": v1.ConfigKind,
	"node": v1.NodeKind, "to-node": v1.NodeKind, "standby-node": v1.NodeKind,
}

// flagValues returns the possible values of a flag. The shell completes file names.
func (t *completion) flagValues(flag string) []string {
	switch verb := t.verbName(); {
	case flag == "output" && verb == "get":
		return []string{"wide", "json", "yaml", "name", "jsonpath=", "custom-columns="}
	case flag == "output" && t.line.path() == "service ps":
		return []string{"wide", "json", "yaml", "name"}
	case flag == "output" && t.line.hasFlag("dry-run"):
		return []string{"yaml", "json", "name"}
	case flagWords[verb+" "+flag] != "":
		return strings.Fields(flagWords[verb+" "+flag])
	case flagKinds[flag] != nil && t.line.hasFlag(flag):
		return t.objectNames(flagKinds[flag])
	case flag == "output":
		return []string{"text", "dot"}
	case flag == "for" && verb == "wait":
		return []string{"condition=Available", "condition=Updated", "condition=Ready", "condition=Applied", "condition=Healthy", "delete", "jsonpath="}
	case flag == "for" && t.verbName() == "audit":
		return t.kindSlashNames(v1.ServiceKind, v1.NodeKind)
	case flag == "for":
		return t.kindSlashNames(v1.ServiceKind, v1.TaskKind, v1.NodeKind)
	case flag == "role":
		return auth.TokenRoles()
	case flag == "context":
		return t.contextNames()
	case flag == "set":
		return t.setNames()
	case flag == "project", flag == "project-name":
		return t.projectNames()
	case flag == "sort-by", flag == "field-selector":
		return t.fieldPaths("", ".")
	}
	return nil
}

func (t *completion) verbName() string {
	if t.line.command == nil {
		return ""
	}
	return t.line.command.Name
}

// arguments returns the candidates for positional arguments.
func (t *completion) arguments() []string {
	first := len(t.line.positional) == 0
	switch t.verbName() {
	case "get":
		if first {
			return append(t.kindsOrNames(), resource.AllKinds, "images")
		}
		return t.kindsOrNames()
	case "describe", "delete", "wait", "label", "annotate", "patch":
		return t.kindsOrNames()
	case "edit":
		return append(t.kindSlashNames(v1.ServiceKind), t.kindSlashNames(t.declaredKinds()...)...)
	case "restart", "scale", "expose":
		return t.kindSlashNames(v1.ServiceKind)
	case "set":
		return t.kindSlashNames(v1.ServiceKind, v1.CronJobKind)
	case "service":
		if t.line.path() != "service create" {
			return t.objectNames(v1.ServiceKind)
		}
	case "node":
		return t.objectNames(v1.NodeKind)
	case "why":
		builtIn := slices.DeleteFunc(health.Kinds(), func(k *meta.Kind) bool { return k == v1.CustomResourceKind })
		return append(t.kindSlashNames(builtIn...), t.kindSlashNames(t.declaredKinds()...)...)
	case "logs", "exec", "cp", "port-forward":
		return append(t.objectNames(v1.TaskKind), t.kindSlashNames(v1.ServiceKind)...)
	case "volume":
		return t.volumeNames()
	case "explain":
		return t.explainPaths()
	case "schema":
		return resource.KindPlurals()
	case "completion":
		return []string{"bash", "zsh", "fish"}
	case "help":
		return append(topicNames(), commandNames(t.app.Commands)...)
	}
	return nil
}

// kindsOrNames returns kinds, then names of the given kind; or names after KIND/.
func (t *completion) kindsOrNames() []string {
	if word, _, slash := strings.Cut(t.word, "/"); slash {
		k, err := t.catalog.KindOf(word)
		if err != nil {
			return nil
		}
		return t.kindSlashNames(k)
	}
	if len(t.line.positional) == 0 || strings.Contains(t.line.positional[0], "/") {
		return append(resource.KindPlurals(), ctl.Collect(t.declaredKinds(), func(k *meta.Kind) string { return k.Plural })...)
	}
	k, err := t.catalog.KindOf(t.line.positional[0])
	if err != nil {
		return nil
	}
	return t.objectNames(k)
}

// kindSlashNames returns KIND/NAME, with the kind as it was typed: svc/web.
func (t *completion) kindSlashNames(kinds ...*meta.Kind) []string {
	word, _, begun := strings.Cut(t.word, "/")
	var out []string
	for _, k := range kinds {
		prefix := ctl.RefName(k.Name, "")
		if begun && t.means(word, k) {
			prefix = word + "/"
		}
		for _, name := range t.objectNames(k) {
			out = append(out, prefix+name)
		}
	}
	return out
}

// means reports whether a word is one of the names of a kind.
func (t *completion) means(word string, k *meta.Kind) bool {
	written, _ := t.catalog.KindOf(word)
	return written == k
}

// declaredKinds returns the kinds that the cluster declares, if the node answers in time.
func (t *completion) declaredKinds() meta.Kinds {
	declared, _ := t.catalog.Declared()
	return declared
}

// list returns the objects of a kind, if the node answers in time.
func (t *completion) list(k *meta.Kind) []meta.Object {
	s, err := t.p.Dial(t.ClientFlags)
	if err != nil {
		return nil
	}
	all, _, err := s.Only(resource.StoredName(k)).List(t.ctx)
	if err != nil {
		return nil
	}
	return printer.SortedByKind(k, resource.OfKind(k, all))
}

func (t *completion) objectNames(k *meta.Kind) []string {
	return ctl.Collect(t.list(k), func(o meta.Object) string { return o.Key().Unwrap().Name })
}

// setNames returns the names of all sets.
func (t *completion) setNames() []string {
	seen := map[string]bool{}
	for _, o := range t.list(v1.ServiceKind) {
		if set := resource.SetLabel(o); set != "" {
			seen[set] = true
		}
	}
	return meta.SortedKeys(seen)
}

// projectNames returns the projects that have services.
func (t *completion) projectNames() []string {
	services := t.list(v1.ServiceKind)
	names := slices.Sorted(slices.Values(ctl.Collect(services, projects.NewIndex(services).StackOf)))
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// explainPaths returns kinds and, after a dot, their fields.
func (t *completion) explainPaths() []string {
	kind, _, dot := strings.Cut(t.word, ".")
	if dot {
		return t.fieldPaths(kind, "")
	}
	return ctl.Collect(slices.Concat(v1.Kinds, t.declaredKinds()), func(k *meta.Kind) string { return strings.ToLower(k.Name) })
}

// fieldPaths returns the fields one level below the typed path, with a trailing dot if they have fields of their own.
func (t *completion) fieldPaths(kind, before string) []string {
	word := kind
	if word == "" && len(t.line.positional) > 0 {
		word, _, _ = strings.Cut(t.line.positional[0], "/")
	}
	k, err := t.catalog.KindOf(word)
	if err != nil {
		return nil
	}
	path := t.word[:strings.LastIndex(t.word, ".")+1]
	inner := strings.TrimPrefix(strings.TrimPrefix(path, kind), ".")
	f, _, err := get.FindField(t.catalog, strings.TrimSuffix(k.Name+"."+inner, "."))
	if err != nil {
		return nil
	}
	for f.Item != nil {
		f = f.Item
	}
	path = cmp.Or(path, before)
	var out []string
	for _, x := range f.Fields {
		name := path + x.Name
		if out = append(out, name); len(x.Fields) > 0 || x.Item != nil && len(x.Item.Fields) > 0 {
			out = append(out, name+".")
		}
	}
	return out
}

// contextNames returns the names of all contexts.
func (t *completion) contextNames() []string {
	path, err := t.p.ConfigPath(t.ClientFlags)
	if err != nil {
		return nil
	}
	cfg, _ := contexts.Load(path)
	return append(ctl.Collect(cfg.Contexts, func(x contexts.Context) string { return x.Name }), t.siteNames()...)
}

// siteNames returns the sites of the user's relay, if that answers in time.
func (t *completion) siteNames() (names []string) {
	login, err := t.p.RelayLogin(t.ClientFlags)
	if err != nil || !login.Exists() {
		return nil
	}
	relay, err := login.Relay()
	if err != nil {
		return nil
	}
	sites, _ := relay.Sites(t.ctx)
	for _, s := range sites {
		if name, valid := login.Site(s.Name); valid { // the shell gets nothing but names
			names = append(names, name)
		}
	}
	return names
}
