package why

import (
	"cmp"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/imagechoice"
)

// describeImageSource continues "its image is fetched".
func (s *explainer) describeImageSource(t *v1.Task) string {
	if s.ImageSource == nil {
		return ""
	}
	from, known := s.ImageSource(t)
	if !known {
		return ""
	}
	text, nodes := " from the registry", "node "+strings.Join(from.Nodes, " or ")
	switch pinned := t.Spec.ImageDigest != "" || v1.ImageDigest(t.Spec.Image) != ""; {
	case from.Fetcher != "":
		origin := "the registry"
		if len(from.Nodes) > 0 {
			origin = nodes
		}
		text = " from node " + from.Fetcher + ", which pulls it from " + origin + " for all nodes"
		if from.FetcherProgress != "" {
			text += " (" + from.FetcherProgress + ")"
		}
	case len(from.Nodes) > 0 && pinned:
		text = " from " + nodes
	case len(from.Nodes) > 0:
		text += ", or from " + nodes + " if the registry does not answer"
	}
	if from.Progress != "" {
		text += ": " + from.Progress
	}
	return text
}

// awaitsRecoveredImage reports whether a task lacks an image that is to come from a backup rather than a registry.
func (s *explainer) awaitsRecoveredImage(t *v1.Task) bool {
	isFetching := t.Status.Reason == health.ReasonImagePull || t.Status.Phase == v1.TaskPreparing && t.Status.Reason == ""
	return s.ImportsRecovered && isFetching && slices.ContainsFunc(health.ObjectsOf[v1.ImageCopy](&s.Input), func(c *v1.ImageCopy) bool {
		isSame := v1.ImageName(c.Spec.Name) == v1.ImageName(t.Spec.Image) || c.Spec.Digest == v1.ImageDigest(t.Spec.Image)
		return c.Spec.Imported && isSame
	})
}

// addMissingImage says who has an image that cannot be fetched.
func (s *explainer) addMissingImage(t *v1.Task) {
	if s.ImageSource == nil {
		return
	}
	from, known := s.ImageSource(t)
	switch {
	case !known || from.Fetcher != "":
	case len(from.Nodes)+len(from.Remote) > 0:
		s.addDetail("node %s has it", strings.Join(slices.Concat(from.Nodes, from.Remote), " and "))
	default:
		s.addAbsentHolders(t)
		s.addCommand("warrenctl image import FILE.tar   # one node passes it on to the others")
	}
}

// addWaysToRoom adds the commands for an image that does not fit on a node.
func (s *explainer) addWaysToRoom(node string) {
	s.addCommandOnce("warrenctl image list --node " + node + "   # remove images, free other space, or make the image smaller")
	s.addCommandOnce("warrenctl help images")
}

// addAbsentHolders names the nodes that last reported the image of a task, but are not asked for it.
func (s *explainer) addAbsentHolders(t *v1.Task) {
	var absent []string
	for _, n := range health.ObjectsOf[v1.Node](&s.Input) {
		isAbsent := n.Metadata.Name != t.Spec.Node && n.Status.State != v1.NodeReady
		if isAbsent && v1.HasImage(n, t) {
			absent = append(absent, n.Metadata.Name)
		}
	}
	if len(absent) == 0 {
		s.addDetail("no other node has it either")
		return
	}
	slices.Sort(absent)
	s.addDetail("only nodes that are not ready have it: %s", strings.Join(absent, ", "))
}

// addNewContent names the tags under which a service has other content than before its last change.
func (s *explainer) addNewContent(svc *v1.Service) {
	image := svc.Status.Image
	for _, x := range imagechoice.ImagesOf(&svc.Spec.TaskTemplate) {
		before, now := image.Before.Digest(imagechoice.TagOf(x)), cmp.Or(v1.ImageDigest(x.Image), image.DigestOfTag(x))
		isAboutSpec := image.Template == v1.WantedTemplate(svc) && svc.Status.ObservedGeneration == svc.Metadata.Generation
		if isAboutSpec && before != "" && now != "" && now != before {
			s.addDetail("its last change has brought other content for %s: %.19s instead of %.19s", imagechoice.TagOf(x), now, before)
		}
	}
}
