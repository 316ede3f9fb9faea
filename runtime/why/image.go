package why

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// ImageSource is where the image of a task comes from.
type ImageSource struct {
	// Nodes have the image. A task that was given no digest turns to them only if the registry does not answer.
	Nodes []string
	// Remote are nodes at other sites that have it. They are asked after the registry.
	Remote []string
	// Fetcher is the node that fetches it for the others, and FetcherProgress how far it is.
	Fetcher, FetcherProgress string
	// Progress is how far the node of the task is.
	Progress string
}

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
		s.addDetail("no other node has it either")
		s.addCommand("warrenctl image import FILE.tar   # one node passes it on to the others")
	}
}
