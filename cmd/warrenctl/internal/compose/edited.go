package compose

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
)

// checkDelivered refuses to start services in place after an edit of the files that they mount, which they would see
// under Docker. Files that cannot be read or compared are no obstacle, as they are none there.
func (st *stack) checkDelivered(services []*v1.Service) error {
	files, err := st.files()
	if err != nil || slices.Contains(files, "-") || !slices.ContainsFunc(services, func(s *v1.Service) bool { return len(s.Spec.Mounts) > 0 }) {
		return nil
	}
	o := ctl.LoadOptions(st.p, st.c)
	o.Project = st.name
	for _, s := range services {
		o.Profiles = append(o.Profiles, resource.Profiles(s)...)
	}
	o.Decrypter, o.Site = ctl.UserDecrypter(st.p), loader.SiteIn(st.s)
	read, err := loader.Load(st.c.Context, o, files...)
	if err != nil {
		return nil
	}
	var sources []meta.Object
	mountedBy := map[meta.Key]*v1.Service{}
	for _, deployed := range services {
		for _, key := range mountedFiles(deployed, resource.Find[*v1.Service](read.Objects(), deployed.Metadata.Name)) {
			mountedBy[key] = deployed
		}
	}
	for _, o := range read.Objects() {
		if mountedBy[o.Key()] != nil {
			sources = append(sources, o)
		}
	}
	if len(sources) == 0 {
		return nil
	}
	plan, _ := manifest.Compare(st.c.Context, resource.WritableKinds(st.s), sources, manifest.Options{Set: string(st.project)})
	for _, step := range plan.Steps {
		if s := mountedBy[step.Key]; s != nil && (step.From == nil || meta.SpecChanged(step.From, step.To)) {
			return ctl.WithHint(fmt.Errorf("files that service %s mounts have changed, and only up delivers them", s.Metadata.Name),
				"warrenctl compose up -d; or, with the files as they are deployed: warrenctl compose -p %s %s", st.name,
				strings.Join(append([]string{st.c.Command.Name}, st.c.Args().Slice()...), " "))
		}
	}
	return nil
}

// mountedFiles returns the Secrets and Configs that the files, which may lack the service, have for its deployed mounts.
func mountedFiles(deployed, written *v1.Service) (keys []meta.Key) {
	if written == nil {
		return nil
	}
	for _, m := range written.Spec.Mounts {
		key, isSource := m.Source()
		if m.Seed.Follow {
			key, isSource = meta.Key{Kind: v1.SecretKind.Name, Name: m.Seed.Secret}, true
		}
		isDeployed := slices.ContainsFunc(deployed.Spec.Mounts, func(was v1.Mount) bool {
			wasKey, _ := was.Source()
			isSameVolume := m.Volume != "" && was.Volume == m.Volume
			return was.Target() == m.Target() && (wasKey == key || isSameVolume)
		})
		if isSource && isDeployed && !v1.HoldsPrivateValues(key) {
			keys = append(keys, key)
		}
	}
	return keys
}
