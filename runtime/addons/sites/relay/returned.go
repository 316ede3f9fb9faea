package relay

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"time"

	"warren.io/warren/runtime/internal/dial"
)

// MaxUnsaved is how many volumes a replaced machine names.
const MaxUnsaved = 10

// UnsavedVolume is a volume of a replaced machine that has changed since its last backup. The times are that machine's.
type UnsavedVolume struct {
	Name string `json:"name"`
	// Path is the directory with its files.
	Path    string    `json:"path"`
	Changed time.Time `json:"changed"`
	// BackedUp is zero if the machine knows of no backup that its successor can have used.
	BackedUp time.Time `json:"backedUp,omitzero"`
}

// Unsaved is what a replaced machine has beyond its backups.
type Unsaved struct {
	Volumes []UnsavedVolume `json:"volumes,omitempty"`
	// MoreVolumes counts those beyond MaxUnsaved.
	MoreVolumes int `json:"moreVolumes,omitempty"`
}

// UnsavedReport is sent by a manager that has stood down. The relay knows it as it knows a link that it refuses.
type UnsavedReport struct {
	Hello
	Unsaved
}

// ReturnedBox is a replaced machine that has called the relay. Without volumes, it has not said what it has.
type ReturnedBox struct {
	Node string `json:"node"`
	// Time is when it first called, by the relay's clock.
	Time time.Time `json:"time"`
	Unsaved
}

// Describe says what the box has, as a clause about its site.
func (b ReturnedBox) Describe() string {
	if len(b.Volumes) == 0 {
		return fmt.Sprintf("its replaced box (node %s) has returned, and may have data that the site lacks", b.Node)
	}
	var all []string
	for _, v := range b.Volumes {
		backup := "no known backup from before the replacement"
		if !v.BackedUp.IsZero() {
			backup = "backed up " + v.BackedUp.UTC().Format(time.RFC3339)
		}
		all = append(all, fmt.Sprintf("volume %s (changed %s, %s) in %s", v.Name, v.Changed.UTC().Format(time.RFC3339), backup, v.Path))
	}
	if b.MoreVolumes > 0 {
		all = append(all, fmt.Sprintf("%d more", b.MoreVolumes))
	}
	return fmt.Sprintf("its replaced box (node %s) has returned with data that the site lacks: %s", b.Node, strings.Join(all, ", "))
}

// ReturnedRemedy says what to do about a returned box of a site.
func ReturnedRemedy(site string) string {
	return "copy the files from that box before it is reset (warrenctl help restore), then: warrenctl site replace " +
		site + " --dismiss"
}

// ReportUnsaved makes one attempt to tell the relay at an address what a replaced machine has.
func ReportUnsaved(ctx context.Context, address, fingerprint string, cert tls.Certificate, r UnsavedReport) error {
	c := Client{relay: endpoint{address: address, fingerprint: fingerprint, dialer: dial.FromEnvironment()}, cert: cert}
	return c.call(ctx, http.MethodPost, "/v1/unsaved", r, nil)
}

// DismissReturnedBoxes ends the notices about the replaced machines of a site.
func (c *Client) DismissReturnedBoxes(ctx context.Context, site string) error {
	return c.call(ctx, http.MethodDelete, sitePath(site)+"/returned", nil, nil)
}
