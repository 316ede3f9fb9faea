package sets

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
)

// Limits of what a set says about the files of a revision.
const (
	maxSkipped  = 20
	maxWarnings = 5
	maxRemark   = 300  // bytes
	maxFinding  = 1000 // bytes; its advice comes last
	maxDigests  = 1000 // of files that are passed over
)

// digestSize is the length of the digest of a name. A thousand names would be most of a set.
const digestSize = 8

func digestOf(name string) string {
	sum := sha256.Sum256([]byte(name))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:digestSize]
}

// asSkipped returns the name under which a file that is passed over has its digest among those of the manifests.
func asSkipped(name string) string { return "\x00" + name }

// describe returns what a set keeps of a listing. Notes go before its warnings.
func describe(l manifest.Listing, notes ...string) v1.SetFiles {
	names := slices.Concat(l.Manifests, l.Links)
	for _, name := range l.Skipped[:min(len(l.Skipped), maxDigests)] {
		names = append(names, asSkipped(name))
	}
	digests, warnings := make([]string, len(names)), make([]string, len(l.Warnings))
	for i, name := range names {
		digests[i] = digestOf(name)
	}
	for i, w := range l.Warnings {
		warnings[i] = w.String()
	}
	slices.Sort(digests)
	return v1.SetFiles{Manifests: strings.Join(slices.Compact(digests), ""), Skipped: first(l.Skipped, maxSkipped, maxRemark),
		Warnings: first(slices.Concat(notes, warnings), maxWarnings, maxRemark), Projects: l.Projects}
}

func first(all []string, most, size int) (some []string) {
	for _, text := range all[:min(len(all), most)] {
		some = append(some, strings.ToValidUTF8(text[:min(len(text), size)], ""))
	}
	if len(all) > most {
		some = append(some, fmt.Sprintf("and %d more", len(all)-most))
	}
	return some
}

// warnings returns the findings about a new revision, one line each. They stay with it, so they say when they held.
func (s Store) warnings(ctx context.Context, set *v1.Set, r Request) (lines []string) {
	o := s.requestOptions(ctx, set, r)
	if o.PrunesLater = o.Prune; o.Prune { // what has left the files is no second writer
		o.Keeps = func(meta.Key) bool { return true }
	}
	o.Check, o.Prune = true, false            // pruning lists the whole store, and adds no findings
	plan, _ := s.changesTo(ctx, r.Objects, o) // the controller reports mistakes
	for _, f := range s.noteLeftOut(ctx, set, r.Objects, forSource(plan.Findings)) {
		line := "on arrival: " + f.Line()
		if f.ListsGrants() && len(line) > maxFinding { // a path that is cut short would grant more
			line = "on arrival: many permissions or settings are missing; warrenctl diff -f lists them"
		}
		lines = append(lines, line)
	}
	return first(lines, maxWarnings, maxFinding)
}

// forSource omits the findings about failed jobs, whose runs a set manages itself.
func forSource(all []manifest.Finding) []manifest.Finding {
	return slices.DeleteFunc(all, func(f manifest.Finding) bool {
		return f.Reason == manifest.JobFailed || f.Object.Kind == v1.UserKind.Name // only admins see Users
	})
}

// formerManifests returns a function that reports whether a file was a manifest in the applied revision.
func formerManifests(set *v1.Set) func(name string) bool {
	all := map[string]bool{}
	for digest := range slices.Chunk([]byte(set.Status.Applied.Files.Manifests), digestSize) {
		all[string(digest)] = true
	}
	return func(name string) bool { return all[digestOf(name)] }
}

// checkManifests refuses files of which a manifest of the applied revision has turned into something else, such as the error page of a
// server. Passing it over would prune its objects, now or when prune is turned on.
func checkManifests(set *v1.Set, l manifest.Listing) error {
	was := formerManifests(set)
	lost := &manifest.Problems{}
	for _, name := range l.Others {
		if p := (manifest.Problem{File: name}); was(name) && len(lost.List) < manifest.MaxShown {
			p.Reason = "is no longer a manifest; restore it, delete it, or name it in .warrenignore"
			lost.List = append(lost.List, p)
		}
	}
	if len(lost.List) == 0 {
		return nil
	}
	return lost
}

// requestOptions returns how a request would be applied. Any file that is passed over may be a damaged manifest, perhaps under a new name,
// unless the applied revision has passed it over, too, and has pruned: then no object is left that could be from it.
func (s Store) requestOptions(ctx context.Context, set *v1.Set, r Request) manifest.Options {
	r.Version.Files.Projects = r.Files.Projects
	o := s.options(ctx, r.Set, r.Version)
	o.Asked = r.Files.Asked
	if was := formerManifests(set); !r.Version.Force {
		isHarmless := func(name string) bool { return set.Status.Applied.Prune && was(asSkipped(name)) }
		o.Skipped = slices.DeleteFunc(slices.Clone(r.Files.Skipped), isHarmless)
	}
	return o
}

// checkFiles refuses a request that would prune the objects of a file that is passed over.
func (s Store) checkFiles(ctx context.Context, set *v1.Set, r Request) error {
	o := s.requestOptions(ctx, set, r)
	if err := checkManifests(set, r.Files); err != nil || len(o.Skipped) == 0 || !o.Prune {
		return err
	}
	keeps, err := s.keepJobs(ctx, sets.Job{Version: r.Version}, set, r.Objects, o.Keeps)
	if err != nil {
		return err
	}
	o.Guard, o.Keeps = manifest.GuardNone, keeps
	if _, err := s.changesTo(ctx, r.Objects, o); errors.Is(err, manifest.ErrSkipped) || IsTemporary(err) {
		return err
	}
	return nil // the controller reports other mistakes
}
