package v1

import (
	"encoding/json"
	"time"

	"warren.io/warren/apis/meta"
)

// Delivery is a version of a Secret or Config for a node that runs a task with it. It is encrypted, so that only this node can read
// it. The leader creates and deletes deliveries. The node keeps a copy on disk for when it is disconnected.
type Delivery = meta.Resource[DeliverySpec, DeliveryStatus]

// DeliverySpec is immutable.
type DeliverySpec struct {
	// Node is the recipient.
	Node string `json:"node"`
	// Source is the Secret or Config, and its version.
	Source Source `json:"source"`
	// Sealed are the values by key, in JSON, encrypted to the node's key with HPKE, in base64.
	Sealed string `json:"sealed"`
}

// DeliveryStatus is empty in this release.
type DeliveryStatus struct{}

// Kind implements meta.Spec.
func (*DeliverySpec) Kind() string { return "Delivery" }

// Default implements meta.Spec.
func (*DeliverySpec) Default() {}

// Validate implements meta.Spec.
func (*DeliverySpec) Validate(*meta.Problems, string) {}

// Redact implements meta.Redacter.
func (s *DeliverySpec) Redact() { s.Sealed = "" }

// AssociatedData binds a delivery to its node, source and version: with any other it cannot be decrypted.
func (s Source) AssociatedData(node string) []byte {
	text, _ := json.Marshal([]any{"warren delivery 1", node, s.Kind, s.Name, s.Version})
	return text
}

// DeliveryFor returns the delivery that a task uses: the version for which the task was created or, if that was never delivered, the
// next one. A task that follows its source uses the latest. It returns nil if there is none yet.
func DeliveryFor(s Source, all []*Delivery) (found *Delivery) {
	for _, d := range all {
		is := d.Spec.Source
		if is.Key() != s.Key() || is.Version < s.Version {
			continue
		}
		if found == nil || (is.Version < found.Spec.Source.Version) == (s.Version > 0) {
			found = d
		}
	}
	return found
}

// AnnotationExactSources is "true" on a Task that has earlier versions of its Secrets and Configs, for which no later ones will do.
const AnnotationExactSources = "warren.io/exact-sources"

// TaskDelivery is DeliveryFor for a source of a task.
func TaskDelivery(t *Task, s Source, all []*Delivery) *Delivery {
	d := DeliveryFor(s, all)
	if d != nil && s.Version > 0 && d.Spec.Source.Version != s.Version && t.Metadata.Annotations[AnnotationExactSources] != "" {
		return nil
	}
	return d
}

// ReasonSourceMissing is the reason of the condition Updated of a service that uses a Secret, a Config or a key that does not exist.
const ReasonSourceMissing = "SourceMissing"

// ContentVersion returns the version of the content of a Secret or Config. It grows with each change, even if the object is deleted
// and created again.
func ContentVersion(o meta.Object) int64 { return o.Meta().UID + o.Meta().Generation }

var deliveryColumns = []meta.Column{
	column("NODE", func(d *Delivery, _ time.Time) string { return d.Spec.Node }),
	column("SOURCE", func(d *Delivery, _ time.Time) string { return d.Spec.Source.Key().String() }),
	column("AGE", func(d *Delivery, now time.Time) string { return Age(d.Metadata.Created, now) }),
}

func deliveryIndex(o meta.Object) []meta.IndexEntry {
	return []meta.IndexEntry{{Index: ByNode, Value: o.(*Delivery).Spec.Node}}
}
