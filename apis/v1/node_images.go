package v1

import "warren.io/warren/apis/meta"

// ImageOrder asks a node to download an image for a revision that is not applied yet, and to keep it.
type ImageOrder struct {
	// ID changes whenever the node has to answer anew.
	ID string `json:"id"`
	// Set is the name of the set.
	Set string `json:"set"`
	// Image is as the manifests name it. Without a Digest, the node resolves its tag.
	Image  string `json:"image"`
	Digest string `json:"digest,omitempty"`
	// LastDigest is what the tag has meant so far. It is used if no registry answers.
	LastDigest string `json:"lastDigest,omitempty"`
	// PullPolicy is that of the container.
	PullPolicy PullPolicy `json:"pullPolicy,omitempty"`
	// Platform is that of the template.
	Platform string `json:"platform,omitempty"`
	// Credentials names the Secret with the login for the registry.
	Credentials string `json:"credentials,omitempty"`
}

// ImageReport is a node's answer to an ImageOrder.
type ImageReport struct {
	// ID is that of the order.
	ID string `json:"id"`
	// Digest and Size describe the image, once they are known.
	Digest string     `json:"digest,omitempty"`
	Size   meta.Bytes `json:"size,omitempty"`
	// Percent is the progress, in steps of 10. It is 100 when a task could start.
	Percent int `json:"percent,omitempty"`
	// Failed is set while attempts bring nothing. The node keeps trying.
	Failed bool `json:"failed,omitempty"`
	// OtherPlatform is set, with Failed, if the image can never run on the node.
	OtherPlatform bool `json:"otherPlatform,omitempty"`
	// Message says why the download has failed, or what it waits for.
	Message string `json:"message,omitempty"`
}

// Done reports whether the node has the image.
func (r ImageReport) Done() bool { return r.Percent == 100 }

// ReportOn returns the node's answer to an order, which is empty until there is one.
func (s *NodeStatus) ReportOn(order ImageOrder) ImageReport {
	for _, r := range s.ImageReports {
		if r.ID == order.ID {
			return r
		}
	}
	return ImageReport{}
}

// Names reports whether the order is for an image, which is a name or a digest.
func (o ImageOrder) Names(image string) bool {
	return image != "" && (image == o.Digest || image == o.LastDigest || ImageName(image) == ImageName(o.Image))
}
