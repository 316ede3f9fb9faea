package compose

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mattn/go-shellwords"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/oneoff"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/policy/composename"
)

// overrides are what the command line of run changes of a service.
type overrides struct {
	name, user, workdir string
	entrypoint, command []string
	hasEntrypoint       bool
	env                 v1.Env
	inherited           []string // variables that get the value of the environment, or else of .env
	stdin, tty          bool
}

func (x *call) overrides() (o overrides, err error) {
	o = overrides{name: x.c.String("name"), user: x.c.String("user"), workdir: x.c.String("workdir"), command: x.c.Args().Tail(),
		hasEntrypoint: x.c.IsSet("entrypoint"), stdin: x.c.Bool("interactive"), tty: x.wantsTTY()}
	if o.entrypoint, err = shellwords.Parse(x.c.String("entrypoint")); err != nil {
		return o, ctl.Usagef("--entrypoint: %v", err)
	}
	if o.hasEntrypoint && len(o.entrypoint)+len(o.command) == 0 {
		return o, ctl.Usagef("an empty --entrypoint needs a command")
	}
	for _, assignment := range x.c.StringSlice("env") {
		name, value, hasValue := strings.Cut(assignment, "=")
		if name == "" {
			return o, ctl.Usagef("--env has no name before the '='") // the value may be a password
		}
		if hasValue {
			o.env = append(o.env, v1.EnvVar{Name: name, Value: value})
		} else {
			o.inherited = append(o.inherited, name)
		}
	}
	return o, nil
}

// checkOneOff refuses a service that no job can stand in for. Without the network of a VPN, for one, it would go around that.
func checkOneOff(svc *v1.Service) error {
	var key string
	switch t := &svc.Spec; {
	case t.NamespaceOwner() != "":
		key = "the namespaces of another service"
	case len(t.LAN) > 0:
		key = "an address on the LAN"
	case t.DockerSocket != "":
		key = "the Docker socket"
	case t.Mode == v1.Global && len(t.Volumes()) > 0:
		key = "a volume on each node"
	default:
		return nil
	}
	return ctl.WithHint(fmt.Errorf("service/%s has %s, which a one-off task cannot have", svc.Metadata.Name, key),
		"warrenctl compose exec SERVICE COMMAND")
}

// apply changes a template.
func (o overrides) apply(t *v1.TaskTemplate, lacksEntrypoint bool) {
	literal := func(text string) string {
		if t.ExpandEnv {
			return strings.ReplaceAll(text, "$", "$$")
		}
		return text
	}
	command := ctl.Collect(o.command, literal)
	switch {
	case len(o.entrypoint) > 0:
		t.Command, t.Args = ctl.Collect(o.entrypoint, literal), command
	case len(command) == 0:
	case o.hasEntrypoint, lacksEntrypoint:
		t.Command, t.Args = command, nil
	default:
		t.Args = command
	}
	for _, v := range o.env {
		t.Env = slices.DeleteFunc(t.Env, func(was v1.EnvVar) bool { return was.Name == v.Name })
		t.Env = append(t.Env, v1.EnvVar{Name: v.Name, Value: literal(v.Value)})
	}
	t.User, t.WorkingDir, t.Stdin, t.TTY = cmp.Or(o.user, t.User), cmp.Or(o.workdir, t.WorkingDir), o.stdin, o.tty
}

// newOneOff returns the job for a service that apply has withheld, with what is made only for it.
func newOneOff(project resource.Project, w *resource.OneOff, o overrides) (oneoff.Request, error) {
	svc := w.Service
	job := jobOf(svc)
	for _, name := range o.inherited {
		if value, ok := w.Environment[name]; ok {
			o.env = append(o.env, v1.EnvVar{Name: name, Value: value})
		}
	}
	o.apply(&job.Spec.TaskTemplate, w.LacksEntrypoint)
	parts := ownCopies(job, w.Sources, strings.Fields(svc.Metadata.Annotations[v1.AnnotationAnonymousVolumes]))
	if values := loader.HideVariables(job, ctl.Collect(o.env, func(v v1.EnvVar) string { return v.Name })); values != nil {
		parts = append(parts, values)
	}
	for _, made := range append(parts, job) {
		made.Meta().Labels = map[string]string{composename.OneOffLabel: "True"}
		made.Meta().Annotate(composename.ServiceLabel, w.Name)
		composename.OriginOf(svc).Record(made)
	}
	if o.name != "" {
		job.Metadata.Name = string(project) + "-" + strings.TrimPrefix(composename.Label(o.name), string(project)+"-")
	}
	if why := job.Spec.CheckName(job.Metadata.Name); why != "" {
		return oneoff.Request{}, ctl.Usagef("--name: %s %s", job.Metadata.Name, why)
	}
	return oneoff.Request{Job: job, Parts: parts}, nil
}

// jobOf returns a job that runs the template of a service once, without its checks, hooks, ports and names.
func jobOf(svc *v1.Service) *v1.Job {
	s := meta.CloneOf(&svc.Spec)
	job := meta.New[v1.Job](svc.Metadata.Name + "-run-" + strings.ToLower(rand.Text()[:6]))
	job.Spec = v1.JobSpec{TaskTemplate: s.TaskTemplate, Placement: v1.Placement{Constraints: s.Placement.Constraints}, Priority: s.Priority,
		Eviction: s.Eviction, Networks: s.Networks, Egress: s.Egress, DependsOn: s.DependsOn, BackoffLimit: new(0)}
	t := &job.Spec.TaskTemplate
	t.Restart, t.Readiness, t.PreStop, t.UpdateLock = v1.Restart{Policy: v1.RestartNever}, nil, nil, nil
	t.Labels = map[string]string{composename.OneOffLabel: "True"}
	maps.Copy(t.Labels, s.Labels)
	for i := range job.Spec.DependsOn {
		job.Spec.DependsOn[i].Restart = false
	}
	for m := range t.AllMounts() {
		m.Writable = false // only a replica has a place for its changes of an upload
	}
	job.Metadata.Annotate(v1.AnnotationPullPolicy, string(v1.PullPolicyOf(&svc.Metadata, "")))
	for _, key := range []string{v1.AnnotationCompose, v1.AnnotationCreateHostPaths} {
		job.Metadata.Annotate(key, svc.Metadata.Annotations[key])
	}
	return job
}

// ownCopies gives a job copies of some Secrets and Configs, since a change of the service's own would restart that. As in
// Docker, it also gets new anonymous volumes.
func ownCopies(job *v1.Job, sources []meta.Object, anonymous []string) (made []meta.Object) {
	add := func(o meta.Object) string {
		o.Meta().Name = fmt.Sprintf("%s-%d", job.Metadata.Name, len(made)+1)
		made = append(made, o)
		return o.Meta().Name
	}
	names := map[meta.Key]string{}
	rename := func(kind *meta.Kind, name *string) {
		key := meta.Key{Kind: kind.Name, Name: *name}
		i := slices.IndexFunc(sources, func(o meta.Object) bool { return o.Key() == key })
		if i < 0 {
			return
		}
		if names[key] == "" {
			names[key] = add(sources[i].Clone())
		}
		*name = names[key]
	}
	for m := range job.Spec.AllMounts() {
		rename(v1.SecretKind, &m.Secret)
		rename(v1.ConfigKind, &m.Config)
		if slices.Contains(anonymous, m.Volume) {
			v := meta.New[v1.Volume]("")
			v.Spec.Retain = v1.RetainDelete
			m.Volume = add(v)
		}
	}
	for i := range job.Spec.Env {
		rename(v1.SecretKind, &job.Spec.Env[i].Secret)
	}
	return made
}
