package registry

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// miss is why a layer crosses the link whole, although an earlier version of its image is here.
type miss struct {
	kind   missKind
	detail string
}

// missKind is the reason of an event. A node keeps only the last message for each reason, so every cause has its own.
type missKind string

const (
	missNotPublished missKind = "DeltaNotPublished"
	missNotMirrored  missKind = "DeltaNotMirrored"
	missSentByNode   missKind = "DeltaNoRegistry"
	missOtherVersion missKind = "DeltaNoBase"
	missNoSaving     missKind = "DeltaNoSaving"
	missDamaged      missKind = host.ReasonDeltaInvalid
	missRefused      missKind = "DeltaRefused"
	missFailed       missKind = "DeltaFailed"
)

// missTexts has the cause and the remedy of each kind of miss.
var missTexts = map[missKind]string{
	missNotPublished: "no deltas are published for it; run warrenctl image delta IMAGE after the push, before you deploy",
	missNotMirrored: "DETAIL has no deltas for it; run warrenctl image delta IMAGE before you deploy, " +
		"and let the mirror have the tags that end in " + deltaSuffix,
	missSentByNode: "it came from a node at another site, and nodes send no deltas; " +
		"push it to a registry that this node can reach, and run warrenctl image delta before you deploy",
	missOtherVersion: "no delta starts from the version here, DETAIL; name that with --from for warrenctl image delta, or raise --versions",
	missNoSaving:     "a delta would save too little; warrenctl image delta IMAGE says why",
	missDamaged:      "its delta has failed: DETAIL; if that happens on other nodes, too, publish the deltas again",
	missRefused:      "the registry refuses its deltas: DETAIL; check its permissions and its cleanup rules for tags that end in " + deltaSuffix,
	missFailed:       "its deltas could not be fetched or stored: DETAIL; check the registry, any proxy before it, and the disk",
}

// missAfter returns the miss that an error has caused. It leaves out URLs, which may have a signature.
func missAfter(err error) *miss {
	m := &miss{kind: missFailed, detail: err.Error()}
	if request, ok := errors.AsType[*url.Error](err); ok {
		m.detail = request.Err.Error()
	}
	if status := statusOf(err); status != 0 {
		m.detail = fmt.Sprint(status, " ", http.StatusText(status))
	}
	switch {
	case isDamage(err):
		m.kind = missDamaged
	case errdefs.IsNotFound(err):
		m.kind, m.detail = missRefused, "one is missing"
	case isRefusal(err):
		m.kind = missRefused
	}
	return m
}

// wholeLayers are those of a pull that have the same kind of miss.
type wholeLayers struct {
	miss
	count int
	bytes int64
}

// reportMisses emits an event for each kind of miss among the layers that a pull has completed. A layer is completed
// once, so a pull that keeps failing reports nothing again.
func (p *Pull) reportMisses() {
	if p.onEvent == nil {
		return
	}
	byKind := map[missKind]wholeLayers{}
	p.board.mu.Lock()
	image := append(slices.Clone(p.refs), p.name)[0] // as a user has written it, if one has
	for _, b := range p.blobs {
		b.update(func() {
			cameWhole := b.have >= b.size && b.came > 0 && b.saved <= 0
			if b.miss != nil && cameWhole {
				w := byKind[b.miss.kind]
				byKind[b.miss.kind], b.miss = wholeLayers{*b.miss, w.count + 1, w.bytes + b.size}, nil
			}
		})
	}
	p.board.mu.Unlock()
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		p.onEvent(byKind[kind].event(image))
	}
}

func (w wholeLayers) event(image string) host.Event {
	what := "a layer"
	if w.count > 1 {
		what = fmt.Sprint(w.count, " layers")
	}
	why := strings.NewReplacer("IMAGE", image, "DETAIL", fmt.Sprintf("%.300s", w.detail)).Replace(missTexts[w.kind])
	isFault := slices.Contains([]missKind{missDamaged, missRefused, missFailed}, w.kind)
	return host.Event{Warning: isFault, Reason: string(w.kind),
		Message: fmt.Sprintf("image %s: downloaded %s of %s whole, since %s", image, what, v1.Size(meta.Bytes(w.bytes)), why)}
}
