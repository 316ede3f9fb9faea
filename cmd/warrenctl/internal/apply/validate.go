package apply

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// ValidateCommand returns the verb validate.
func ValidateCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "validate", Usage: "check manifests or Compose files without a cluster", ArgsUsage: "-f FILE|DIR|- ...",
		Description: "The check runs offline, on a laptop or in CI: warrenctl help repository\n" +
			"Problems are printed as FILE:LINE: MESSAGE. The exit code is 1 if there are any; warnings do not count.\n" +
			"Without an age key, only the form of files that SOPS has encrypted is checked.",
		Flags: slices.Concat(ctl.FileFlags(), ctl.KustomizeFlags(), ctl.ComposeFlags(), []cli.Flag{
			&cli.StringFlag{Name: "set", Usage: "name of the set or Compose project, as for apply"}}),
		Action: p.Action(runValidate),
	}
}

func runValidate(p *ctl.Program, c *cli.Context) error {
	read, hasValues, err := loadWithOptionalKeys(p, c)
	if err != nil {
		return err
	}
	o := manifest.Options{Set: c.String("set"), Check: true, MayStartEmpty: true} // only a site knows its volumes
	if err := chooseSet(c, read, &o); err != nil {
		return err
	}
	if hasValues {
		for _, warning := range manifest.CheckIngressSecrets(read.Documents) {
			p.Note("warning: %s", warning)
		}
	}
	objects := read.Objects()
	for _, x := range objects {
		if secret, ok := x.(*v1.Secret); ok {
			assumeKeptValues(&secret.Spec)
		}
	}
	if err := admitEach(c.Context, assumedCluster(objects), read.Documents); err != nil {
		return err
	}
	plan, err := manifest.Apply(c.Context, assumedCluster(objects, assumeDefinitions(p, objects)...), objects, o)
	if errors.Is(err, store.ErrTooLarge) {
		p.Note("warning: only a repository, a bundle or a kiosk directory can deploy this much at once: %v", err)
	} else if err != nil {
		return err
	}
	printNotes(p, read)
	dependsOnSite := func(f manifest.Finding) bool { return !slices.Contains(findingsAboutFiles, f.Reason) }
	resource.Warn(p, slices.DeleteFunc(plan.Findings, dependsOnSite))
	p.Printf("%s checked, no problems\n", ctl.Plural(len(objects), "object"))
	return nil
}

// LoadForNewCluster reads the files of a command with more values, and checks them as a new cluster would.
func LoadForNewCluster(p *ctl.Program, c *cli.Context, values map[string]string) (*loader.Result, error) {
	o := ctl.LoadOptions(p, c)
	o.Values, o.Decrypter = values, ctl.UserDecrypter(p)
	read, err := loader.Load(c.Context, o, ctl.FileNames(c)...)
	if err == nil {
		err = read.CheckAllSet(c.Context)
	}
	if err != nil {
		return nil, err
	}
	ctl.PrintRemarks(p, read.Listing)
	docs := slices.Clone(read.Documents)
	for i := range docs {
		docs[i].Object = docs[i].Object.Clone() // admission would seal the Secrets that the caller passes on
	}
	return read, admitEach(c.Context, assumedCluster(manifest.Objects(docs)), docs)
}

// findingsAboutFiles hold at every new site.
var findingsAboutFiles = []manifest.FindingReason{manifest.SingleWriter, manifest.KeyMissing, manifest.ReferenceBroken}

// assumeKeptValues gives a value to the keys that keep one which only a cluster has.
func assumeKeptValues(s *v1.SecretSpec) {
	for _, k := range s.Keys {
		_, isText := s.StringData.Values[k.Name]
		if _, isData := s.Data.Values[k.Name]; !isText && !isData {
			s.Put(k.Name, []byte("kept"))
		}
	}
	s.Keys = nil
}

// loadWithOptionalKeys is ctl.Load for a user who may have no age key. A key that is given has to fit.
// hasValues is false if Secrets may lack their values, because a file was not decrypted.
func loadWithOptionalKeys(p *ctl.Program, c *cli.Context) (read *loader.Result, hasValues bool, err error) {
	if _, err := sops.UserKeys(p.Getenv); !errors.Is(err, sops.ErrNoUserKey) {
		read, err = ctl.Load(p, c)
		return read, true, err
	}
	d := sops.WithoutKeys()
	read, err = ctl.LoadWith(c, d, ctl.LoadOptions(p, c))
	for _, name := range d.Unopened() {
		p.Note("warning: %s: its encrypted values and its MAC are not checked; for that, set SOPS_AGE_KEY_FILE", name)
	}
	if err == nil {
		err = read.CheckAllSet(c.Context)
	}
	if err == nil {
		ctl.PrintRemarks(p, read.Listing)
	}
	return read, len(d.Unopened()) == 0, err
}

// assumeDefinitions returns a definition that accepts any spec for each kind that the objects use but do not declare.
func assumeDefinitions(p *ctl.Program, objects []meta.Object) (assumed []meta.Object) {
	known := map[meta.Key]bool{}
	for _, o := range objects {
		known[o.Key()] = true
	}
	for _, o := range objects {
		kind := o.Key().Unwrap().Kind
		key := v1.DefinitionKey(kind)
		if _, isCustom := o.(*v1.CustomResource); !isCustom || known[key] {
			continue
		}
		known[key] = true
		p.Note("warning: the files do not declare the kind %s, so its specs are not checked; "+
			"add its CustomResourceDefinition with -f, or use apply --dry-run", kind)
		d := meta.New[v1.CustomResourceDefinition](key.Name)
		d.Spec.KindName = kind
		_ = d.Spec.Schema.UnmarshalJSON([]byte(`{"type": "object", "additionalProperties": true}`))
		assumed = append(assumed, d)
	}
	return assumed
}

// assumedCluster returns a store in memory that admits objects as a manager does. It already has those of the objects
// that users cannot create, such as nodes. It permits everything, unless the Cluster is among them.
func assumedCluster(objects []meta.Object, existing ...meta.Object) store.Store {
	hasCluster := false
	for _, o := range objects {
		if kind, _ := v1.Kinds.ByName(o.Key().Kind); !kind.UserWrites {
			o = o.Clone()
			o.SetDefaults()
			existing = append(existing, o)
			hasCluster = hasCluster || kind == v1.ClusterKind
		}
	}
	var kinds meta.Kinds
	for _, k := range v1.Kinds {
		kind := *k
		if !hasCluster {
			kind.CheckPermissions = nil
		}
		kinds = append(kinds, &kind)
	}
	return store.Admit(memstore.New(existing...), kinds, time.Now)
}

// admitEach commits the objects one by one, so that each refusal has a place in the files.
func admitEach(ctx context.Context, s store.Store, docs []manifest.Document) error {
	var all []manifest.Problem
	for _, d := range docs {
		key := d.Object.Key()
		_, err := s.Commit(ctx, store.Op{Verb: store.Put, Key: key, Object: d.Object, Guard: store.Any})
		for _, problem := range problemsIn(key, err) {
			all = append(all, manifest.Problem{File: d.File, Line: d.Line, Object: key.String(), Problem: problem})
		}
	}
	if len(all) == 0 {
		return nil
	}
	shown := min(len(all), manifest.MaxShown)
	return &manifest.Problems{List: all[:shown], More: len(all) - shown}
}

func problemsIn(key meta.Key, err error) []meta.Problem {
	if err == nil {
		return nil
	}
	if invalid, ok := errors.AsType[*store.InvalidError](err); ok {
		return invalid.List
	}
	return []meta.Problem{{Reason: strings.TrimPrefix(err.Error(), key.String()+": ")}}
}
