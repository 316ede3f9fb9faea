package upgrades

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// specFlags returns the flags that change the spec.
func specFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "image", Usage: "image of the release in a registry"},
		&cli.StringFlag{Name: "window", Usage: `schedule on which nodes may begin, like "0 2 * * *"; "" removes it`},
		&cli.DurationFlag{Name: "window-duration", Usage: "how long the window stays open", DefaultText: "1h"},
		&cli.StringFlag{Name: "time-zone", Usage: "time zone of the window (default: UTC)"},
		&cli.DurationFlag{Name: "probation", Usage: "how long a node must work before the next begins", DefaultText: "2m"},
		&cli.DurationFlag{Name: "confirm-after", Usage: "how long the nodes can go back", DefaultText: "24h"},
		&cli.BoolFlag{Name: "ignore-health", Usage: "upgrade to this version although something is unhealthy"},
		&cli.BoolFlag{Name: "pause", Usage: "let no further node begin, and do not confirm"},
		&cli.BoolFlag{Name: "resume", Usage: "end a pause"},
	}
}

// wanted is the release that the command line names. It is empty if only settings change.
type wanted struct{ version, image, file string }

func readWanted(c *cli.Context) (wanted, error) {
	word := c.Args().First()
	if info, err := os.Stat(word); word == "" || isVersion(word) && (err != nil || info.IsDir()) {
		return wanted{version: word}, nil
	}
	if c.IsSet("image") {
		return wanted{}, ctl.Usagef("--image needs a version; a file brings its own image")
	}
	r, err := release.ReadFile(word)
	if err != nil {
		return wanted{}, ctl.WithHint(err, "a file like warren-release_%s.tar, or a version like %[1]s", meta.Release)
	}
	if !r.Signed() {
		return wanted{}, ctl.WithHint(fmt.Errorf("%s is not signed, so no node would run it", word), "warrenctl help releases")
	}
	w := wanted{version: r.Version, file: word}
	if r.Image != v1.ReleaseImage(r.Version) {
		w.image = r.Image
	}
	return w, nil
}

func isVersion(word string) bool {
	return validate(v1.UpgradeSpec{Version: word}) == nil && !strings.HasSuffix(word, ".tar")
}

func validate(spec v1.UpgradeSpec) error {
	var problems meta.Problems
	spec.Default()
	spec.Validate(&problems, "spec")
	return problems.Err()
}

// declare imports the release if it is a file, writes the Upgrade, and waits if there is something to wait for.
func declare(p *ctl.Program, c *cli.Context) error {
	w, err := readWanted(c)
	if err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	u, err := changed(c, s, w)
	if err != nil {
		return err
	}
	warnOfReplacement(c.Context, p, s, u)
	if w.file != "" {
		// The upload may take long, so a missing right is to show before it.
		if _, err := store.Preview(c.Context, s, u); err != nil {
			return err
		}
		if err := images.Import(p, c, s, w.file, u.Spec.EffectiveImage()); err != nil {
			return err
		}
		if u, err = changed(c, s, w); err != nil {
			return err
		}
	}
	plan, err := manifest.Apply(c.Context, s, []meta.Object{manifest.UserPart(u)}, manifest.Options{Check: true})
	if err != nil {
		return err
	}
	p.Printf("%s %s\n", ref, plan.Steps[0].Action)
	resource.Warn(p, plan.Findings)
	if set := resource.SetLabel(u); set != "" && plan.Changes() > 0 && !isOverridden(c.Context, s, u) {
		p.Note("warning: %s belongs to the set %s, whose next revision reverts this change; to prevent that: %s", ref, set, override)
	}
	starts := w.version != "" || c.Bool("resume") || c.Bool("ignore-health")
	if !starts || c.Bool("no-wait") || c.Bool("pause") {
		return nil
	}
	return await(c.Context, p, s, u.Spec.Version, running, timeoutOf(c))
}

// warnOfReplacement says what is at stake if u, which still has its old status, ends an unconfirmed upgrade.
func warnOfReplacement(ctx context.Context, p *ctl.Program, s store.Store, u *v1.Upgrade) {
	if u.Spec.Version == u.Status.Version || u.Status.Phase == v1.UpgradeConfirmed || health.IsUpgradeStopped(u) {
		return
	}
	for _, n := range resource.All[*v1.Node](manifest.StateOf(ctx, s)(v1.NodeKind)) {
		runs, fallback := ctl.Sanitize(n.Status.Version), ctl.Sanitize(n.Status.FallbackVersion)
		if n.Status.FallbackVersion == "" || u.Spec.Version == fallback || u.Spec.Version == runs {
			continue
		}
		p.Note("warning: this replaces the upgrade to %s, which is not confirmed: "+
			"if %s fails or is rolled back, the nodes go back to %s", runs, u.Spec.Version, fallback)
		p.Note("to keep %s, declare it again and confirm it first; see warrenctl help self-upgrade", runs)
		return
	}
}

// changed returns the Upgrade as the command line wants it.
func changed(c *cli.Context, s store.Store, w wanted) (*v1.Upgrade, error) {
	was, err := current(c.Context, s)
	switch {
	case err != nil:
		return nil, err
	case was == nil && w.version == "":
		return nil, notDeclared()
	case was == nil:
		was = meta.New[v1.Upgrade](v1.UpgradeName)
	}
	u := meta.CloneOf(was)
	if w.version != "" && w.version != u.Spec.Version {
		u.Spec.Version, u.Spec.Image, u.Spec.IgnoreHealth = w.version, "", false
	}
	if w.file != "" {
		u.Spec.Image = w.image
	}
	if err := applyFlags(c, &u.Spec); err != nil {
		return nil, ctl.Usagef("%v", err)
	}
	if !meta.SpecChanged(was, u) {
		return u, nil
	}
	if err := checkKiosk(c.Context, s, was, u); err != nil {
		return nil, err
	}
	return u, checkRepository(c.Context, s, u)
}

func applyFlags(c *cli.Context, spec *v1.UpgradeSpec) (err error) {
	var window v1.UpgradeWindow
	if spec.Window != nil {
		window = *spec.Window
	}
	setText := func(flag string, field *string) {
		if c.IsSet(flag) {
			*field = c.String(flag)
		}
	}
	setDuration := func(flag string, field *meta.Duration) {
		if !c.IsSet(flag) {
			return
		}
		*field = meta.Duration(c.Duration(flag))
		if c.Duration(flag) < time.Second { // 0 would turn into the default
			err = fmt.Errorf("--%s must be at least 1s", flag)
		}
	}
	setText("image", &spec.Image)
	setText("window", &window.Schedule)
	setText("time-zone", &window.TimeZone)
	setDuration("window-duration", &window.Duration)
	setDuration("probation", &spec.Probation)
	setDuration("confirm-after", &spec.ConfirmAfter)
	if c.IsSet("ignore-health") {
		spec.IgnoreHealth = c.Bool("ignore-health")
	}
	if c.IsSet("pause") || c.Bool("resume") {
		spec.Paused = c.Bool("pause")
	}
	spec.Window = nil
	switch {
	case err != nil:
		return err
	case window.Schedule != "":
		spec.Window = &window
	case c.IsSet("time-zone"), c.IsSet("window-duration"):
		return errors.New("--time-zone and --window-duration need --window")
	}
	spec.Default()
	return validate(*spec)
}

// override is the command after which no source changes the Upgrade.
const override = "warrenctl gitops suspend --object " + ref

func isOverridden(ctx context.Context, s store.Store, u *v1.Upgrade) bool {
	return resource.IsOverridden(resource.Overrides(ctx, s), u)
}

// checkKiosk refuses another release than that of the kiosk directory. A manager applies the directory whenever it
// starts, so its own turn would take all nodes back.
func checkKiosk(ctx context.Context, s store.Store, was, u *v1.Upgrade) error {
	sameRelease := was.Spec.Version == u.Spec.Version && was.Spec.EffectiveImage() == u.Spec.EffectiveImage()
	if sameRelease || resource.SetLabel(u) != v1.KioskSet || isOverridden(ctx, s, u) {
		return nil
	}
	_, err := s.Get(ctx, meta.Key{Kind: v1.SetKind.Name, Name: v1.KioskSet})
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return ctl.WithHint(fmt.Errorf("%s comes from the kiosk directory, which would revert this change", ref),
		"change it there, or first run: %s; if no manager runs with --manifests any more: warrenctl delete set/%s", override, v1.KioskSet)
}

// checkRepository refuses a change that a repository would revert: the nodes would restart twice for nothing.
func checkRepository(ctx context.Context, s store.Store, u *v1.Upgrade) error {
	name, fromGit := strings.CutPrefix(resource.SetLabel(u), v1.GitSetPrefix)
	if !fromGit || isOverridden(ctx, s, u) {
		return nil
	}
	source, err := s.Get(ctx, meta.Key{Kind: v1.GitSourceKind.Name, Name: name})
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	if err != nil || v1.IsSuspended(source.(*v1.GitSource)) {
		return err
	}
	return ctl.WithHint(fmt.Errorf("%s comes from gitsource %s, which would revert this change", ref, name),
		"change it in the repository, or first run: warrenctl gitops suspend %s, or %s", name, override)
}
