package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Images is the image store of a node.
type Images interface {
	// ImportImage reads an OCI or docker archive, a tar that may be compressed, and returns the images it added. An image without a name is named
	// by its digest.
	ImportImage(ctx context.Context, r io.Reader, o ImportOptions) ([]Image, error)
	ListImages(ctx context.Context) ([]Image, error)
	// RemoveImage deletes an image by name or digest. It fails if a container uses the image.
	RemoveImage(ctx context.Context, ref string) error
	// PinImage protects an image, by name or digest, from garbage collection, or allows that again.
	PinImage(ctx context.Context, ref string, pinned bool) error
	// TagImage gives an image, found by name or digest, another name, and returns the full name.
	TagImage(ctx context.Context, ref, name string) (string, error)
	// ResolveImage returns what a tag means in its registry now. It uses the logins of the node, and that of a task that names the image.
	ResolveImage(ctx context.Context, ref string) (digest string, err error)
	// PullImage fetches an image from other nodes, and calls progress now and then. It does nothing if the image is here.
	PullImage(ctx context.Context, r PullRequest, progress func(Pull) error) (Image, error)
}

// ErrImported means that the image of a registry would replace one that may exist nowhere else.
var ErrImported = errors.New("an image was pushed to the cluster or imported under that name, and takes precedence over the one in the registry")

// PullRequest says which image to fetch from other nodes.
type PullRequest struct {
	Image  string // name or digest
	Digest string // what the name refers to; "": what it refers to on other nodes
	// Registry fetches from the registry what no other node has. It needs the Digest that ResolveImage has returned.
	Registry bool
	// AllPlatforms fetches the variants for other machines, too, as far as other nodes have them.
	AllPlatforms bool
	// Exact, with AllPlatforms, also fetches the layers that are here in another compression.
	Exact bool
	// WhileNeeded, for a name with a digest, keeps the image only as long as a task or a rollback needs it.
	WhileNeeded bool
	// Source is where to get it; the zero value means that this node asks a manager.
	Source ImageSource
}

// ImageSource is where to get an image.
type ImageSource struct {
	Image  string      // that the permit is for
	Peers  []ImagePeer // the best first
	Permit string
}

// ImagePeer is a route to a node that has an image, or is fetching it.
type ImagePeer struct {
	Node    string
	Address string // in the mesh; empty for the route through a manager's port
	Rank    PeerRank
	// Remote says that the node is beyond the link of the asker's site, so that a delta from the registry costs less.
	Remote bool
	// Compress says that the route crosses the link of a site, so that plain layers should be compressed.
	Compress bool
}

// PeerRank says when a node is asked for an image.
type PeerRank int32

// The values of PeerRank, with the numbers that they have in the API.
const (
	PeerOrdinary   PeerRank = iota // before the registry
	PeerPreferred                  // first, and it is waited for: it saves a transfer over the site's link
	PeerLastResort                 // after the registry: the image would leave a site over its link
)

// Image is a named image on this node.
type Image struct {
	Name      string    `json:"name"`
	Digest    string    `json:"digest"`
	Size      int64     `json:"size"` // bytes of content on this node
	Platforms []string  `json:"platforms"`
	Created   time.Time `json:"created"`
	Pinned    bool      `json:"pinned,omitempty"` // never garbage collected
	// Status is empty while the image is complete, and otherwise describes the problem.
	Status string `json:"status,omitempty"`
	// Source is where most recently content of the image came from. It is empty if that is not known.
	Source string `json:"source,omitempty"`
}

// Sources of images.
const (
	FromRegistry = "Registry"
	FromNode     = "Node" // another one of the cluster
	FromArchive  = "Import"
	FromPush     = "Push" // by a client of registries, such as docker
)

// ImportOptions control an import.
type ImportOptions struct {
	Pin bool // protect the images from garbage collection
	// Name names the only image in the archive, whatever the archive says. Without a tag it gets that of the archive.
	Name string
	// Archive identifies the imported file, if not empty. It is stored with the images after all of them were imported.
	Archive Archive
}

// Archive is a file with images: its name, and something that changes when the file does, like its size and time.
type Archive struct{ Name, Version string }

// ImageRetainer knows which images are needed on this machine.
type ImageRetainer interface {
	// Protect replaces the set of images that must not be garbage collected: digests, and names as users write them. Nothing is collected before
	// the first call. Asking for the same set again is free.
	Protect(ctx context.Context, images []string) error
}

// ImportKeeper is an ImageRetainer that removes images when its disk fills up.
type ImportKeeper interface {
	// KeepImports replaces the digests of the images that no registry has. Lack of space removes none of them.
	KeepImports(digests []string)
}

// Downloads are what a machine receives from registries.
type Downloads interface {
	// Downloading reports whether it receives something now, at a limited rate.
	Downloading() bool
	// ShareRate sets how many machines share the rate, with this one.
	ShareRate(machines int)
	// SetClosedRanges sets the ranges into which no registry may send the machine.
	SetClosedRanges(ranges []netip.Prefix)
}

// ImageCopies keeps copies of images that no task of this machine needs.
type ImageCopies interface {
	// SetImageCopies replaces the set of images to fetch from other nodes. It does not wait for them, and removes nothing.
	SetImageCopies(want []ImageCopy)
}

// ImageCopy is an image of which a machine has to have a copy.
type ImageCopy struct {
	Image  string // its name, maybe with a digest
	Digest string // what the name refers to, if not empty
	Pinned bool
	// Exact and WhileNeeded are as in PullRequest.
	Exact       bool `json:",omitempty"`
	WhileNeeded bool `json:",omitempty"`
}

// ContentStore has the content of images, for transfers to other machines.
type ContentStore interface {
	DeltaApplier
	// ImportAllPlatforms imports an archive as Images.ImportImage does, and also keeps its content for other kinds of machines.
	ImportAllPlatforms(ctx context.Context, r io.Reader) ([]Image, error)
	// ExportImages writes images, found by name or digest, as an OCI archive, except layers with the given digests.
	ExportImages(ctx context.Context, w io.Writer, images, without []string) error
	// ImageContents returns the content of those images that are complete here.
	ImageContents(ctx context.Context, images []string) ([]ImageContent, error)
	// MissingContent returns those digests of which this machine has no content.
	MissingContent(ctx context.Context, digests []string) ([]string, error)
}

// ImageReader reads images for other nodes.
type ImageReader interface {
	// OpenContent opens the part with a digest of an image, which is found by name or digest; without part, what the name refers to. While this
	// node is pulling the image, it waits until more than the first bytes of the part are here, and reading waits for the rest. The error is
	// ErrArriving if ctx ends before. A layer may come in another compression, and then has another digest.
	OpenContent(ctx context.Context, image, part string, first int64) (*Content, error)
}

// Content is an open part of an image.
type Content struct {
	SizedReaderAt
	Digest, MediaType string
}

// SizedReaderAt reads anywhere in something of a known size.
type SizedReaderAt interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// ImageContent is the content of an image.
type ImageContent struct {
	Name, Digest string
	Layers       []string // digests
}

// Pulls reports which images a node is pulling. It is known in memory only.
type Pulls interface {
	// WatchPulls calls emit with all current pulls, at once and then after each change, about four times a second at most, until ctx ends.
	WatchPulls(ctx context.Context, emit func([]Pull) error) error
}

// Pull is an image that is being pulled.
type Pull struct {
	Name    string    `json:"name"` // in full
	Refs    []string  `json:"refs"` // as tasks name it
	Phase   PullPhase `json:"phase"`
	Done    int64     `json:"done"`  // bytes that are here
	Total   int64     `json:"total"` // bytes in all, as far as known
	Rate    int64     `json:"rate"`  // bytes per second over the last seconds
	Started time.Time `json:"started"`
	// Downloaded is how many bytes have come over the network in this attempt, and Saved how many more it would have
	// taken without deltas and the parts of other layers.
	Downloaded int64 `json:"downloaded,omitempty"`
	Saved      int64 `json:"saved,omitempty"`
}

// PullPhase is the progress of a pull.
type PullPhase string

// Phases of a pull, in their order.
const (
	PullResolving PullPhase = "Resolving" // asking for the digest of the name
	PullFetching  PullPhase = "Pulling"
	PullUnpacking PullPhase = "Unpacking" // all content is here
)

// Progress returns how far a pull is, like 42% 12Mi/30Mi 3Mi/s. It is empty while nothing is being fetched.
func (p Pull) Progress() string {
	if p.Phase != PullFetching || p.Total == 0 {
		return ""
	}
	text := fmt.Sprintf("%d%% %s/%s", 100*p.Done/p.Total, v1.Size(meta.Bytes(p.Done)), v1.Size(meta.Bytes(p.Total)))
	if p.Rate > 0 {
		text += " " + v1.Size(meta.Bytes(p.Rate)) + "/s"
	}
	if p.Saved > 0 {
		text += ", saving " + v1.Size(meta.Bytes(p.Saved))
	}
	return text
}

// Cost says what a pull has cost, like: downloaded 104Ki, saved 2.4Mi.
func (p Pull) Cost() string {
	text := "downloaded " + v1.Size(meta.Bytes(p.Downloaded))
	if p.Saved > 0 {
		text += ", saved " + v1.Size(meta.Bytes(p.Saved))
	}
	return text
}
