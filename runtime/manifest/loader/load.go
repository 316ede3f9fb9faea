package loader

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/store"
)

// Decrypter is the part of package sops in one Load. Files are read with tokens in place of their encrypted values.
type Decrypter interface {
	// Mask is like Options.Decrypt.
	Mask(name string, data []byte) ([]byte, error)
	// Reveal gives the objects their values, or returns the error of reading them in terms of the files.
	Reveal(ctx context.Context, r *Result, site Site, readErr error) error
	// Explain does only the latter.
	Explain(error) error
	// CheckBuild refuses a build that needs an encrypted value.
	CheckBuild(compose.Build) []manifest.Problem
}

// Load reads files and directories, and makes their objects ready to be applied. Its result and errors are like those of Read.
func Load(ctx context.Context, o Options, paths ...string) (*Result, error) {
	site, usedSite := o.Site, false
	if site.Connect != nil {
		site.Connect = func() (store.Store, error) {
			usedSite = true
			return o.Site.Connect()
		}
	}
	r, err := readValues(ctx, o, site, paths)
	if err == nil {
		err = r.FitToSite(ctx, site)
	}
	if err == nil {
		err = r.keepUnmarked(site)
	}
	if err == nil {
		err = r.HideValues(ctx, site) // those of the env files that are not encrypted
	}
	if r.UsedSite = usedSite; err != nil {
		r.Documents = nil
		return r, err
	}
	r.dropGranted(ctx, o.Site)
	r.checkBuilds(o.Decrypter)
	return r, nil
}

func readValues(ctx context.Context, o Options, site Site, paths []string) (*Result, error) {
	if o.Decrypter != nil {
		o.Decrypt = o.Decrypter.Mask
	}
	var errSite func() error
	o.Deployed, errSite = site.Volumes(ctx)
	r, err := Read(ctx, o, paths...)
	if err == nil {
		err = errSite()
	}
	if o.Decrypter != nil {
		err = o.Decrypter.Reveal(ctx, r, site, err)
	}
	return r, err
}

// Outline reads Compose files as compose.Outline does. It needs Options.Decrypter, and leaves its tokens in the result.
func Outline(ctx context.Context, o Options, paths ...string) (*Result, error) {
	o.OnlyOutlines, o.Decrypt = true, o.Decrypter.Mask
	r, err := Read(ctx, o, paths...)
	if err != nil {
		return r, o.Decrypter.Explain(err)
	}
	r.checkBuilds(o.Decrypter)
	return r, nil
}

// checkBuilds adds to the Problems of each build.
func (r *Result) checkBuilds(d Decrypter) {
	if d == nil {
		return
	}
	for _, p := range r.projects {
		for i, b := range p.Builds {
			p.Builds[i].Problems = append(b.Problems, d.CheckBuild(b)...)
		}
	}
}

// dropGranted removes the warnings that ask for what the site gives already.
func (r *Result) dropGranted(ctx context.Context, s Site) {
	for _, w := range r.Warnings {
		if w.Asks != (manifest.Grant{}) {
			r.Asked = append(r.Asked, w.Asks)
		}
	}
	if s.Connect == nil || len(r.Asked) == 0 {
		return
	}
	site, err := s.Connect()
	if err != nil { // applying reports that
		return
	}
	state, objects := manifest.StateOf(ctx, site), r.Objects()
	r.Warnings = slices.DeleteFunc(r.Warnings, func(w manifest.Problem) bool { return w.Asks.IsGiven(state, objects) })
}

// laterAnnotations are those of Compose objects that a revision of the last release may lack.
var laterAnnotations = []string{v1.AnnotationHealthcheck,
	composename.AnnotationContainerName, composename.AnnotationExpose, composename.ProjectLabel, composename.ServiceLabel,
	composename.AnnotationSource, composename.AnnotationProfiles}

// keepUnmarked leaves out the annotations that the submitted objects lack, until a file is saved.
// Otherwise the same files would be a new revision, and one that was rolled back would be tried again.
func (r *Result) keepUnmarked(s Site) error {
	isMarked := func(o meta.Object) bool {
		return slices.ContainsFunc(laterAnnotations, func(name string) bool { return o.Meta().Annotations[name] != "" })
	}
	if s.Submitted == nil || !slices.ContainsFunc(r.Objects(), isMarked) {
		return nil
	}
	submitted, err := s.Submitted(r)
	for _, o := range r.Objects() {
		i := slices.IndexFunc(submitted, func(earlier meta.Object) bool { return earlier.Key() == o.Key() })
		for _, name := range laterAnnotations {
			if i >= 0 && submitted[i].Meta().Annotations[name] == "" {
				delete(o.Meta().Annotations, name)
			}
		}
	}
	return err
}
