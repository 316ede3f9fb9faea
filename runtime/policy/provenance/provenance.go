// Package provenance has the records that stay with the data of a volume: under which host names it was written, and
// by which versions. They are annotations of the Volume. Its node also stores them beside the data, from where they
// reach the report of kept data and the headers of backups, and so a later Volume that gets the data.
//
// The package is not for users, and may change in any release.
package provenance

import (
	"cmp"
	"encoding/json"
	"strconv"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

const (
	// NamedAfter on a Volume has the names that each replica has had as its writer, as JSON.
	NamedAfter = "warren.io/named-after"
	// WrittenBy has the Writers of a Volume, or of the host paths and uploaded files of a Service, as JSON.
	WrittenBy = "warren.io/written-by"
	// Incoming on a VolumeOperation has the Records of the backup that it restores.
	Incoming = "warren.io/incoming-records"
	// settledStep on a Volume is the step whose inherited records its annotations have taken up.
	settledStep = "warren.io/records-of-step"
)

// Records are the annotations that stay with the data of a volume.
type Records struct {
	NamedAfter string `json:"namedAfter,omitempty"`
	WrittenBy  string `json:"writtenBy,omitempty"`
	// Origin is that of the volume, whatever data it has got. It keeps another Compose project from getting kept data.
	Origin composename.Origin `json:"origin,omitzero"`
}

// Of returns the records that a volume has. Those that have come with other data replace its own.
func Of(v *v1.Volume) Records {
	own := Records{NamedAfter: v.Metadata.Annotations[NamedAfter], WrittenBy: v.Metadata.Annotations[WrittenBy],
		Origin: composename.OriginOf(v)}
	from := inheritanceOf(v)
	if from.Step == v.Status.Step.Turn || v.Metadata.Annotations[settledStep] == strconv.FormatInt(from.Step, 10) {
		return own
	}
	return Records{NamedAfter: cmp.Or(from.NamedAfter, own.NamedAfter), WrittenBy: cmp.Or(from.WrittenBy, own.WrittenBy), Origin: own.Origin}
}

// Set changes one of the records of a volume that has no step, and makes the inherited ones its own.
func Set(v *v1.Volume, annotation, text string) {
	if from, all := inheritanceOf(v), Of(v); from.Step != 0 {
		v.Metadata.Annotate(NamedAfter, all.NamedAfter)
		v.Metadata.Annotate(WrittenBy, all.WrittenBy)
		v.Metadata.Annotate(settledStep, strconv.FormatInt(from.Step, 10))
	}
	v.Metadata.Annotate(annotation, text)
}

// Decode is the inverse of Encode. Data need not have records.
func Decode(text string) (r Records) {
	if json.Unmarshal([]byte(text), &r) != nil {
		return Records{}
	}
	return r
}

// Encode returns the records as they are stored with the data, or "" if there are none.
func (r Records) Encode() string {
	if r == (Records{}) {
		return ""
	}
	text, _ := json.Marshal(r) // strings can always be encoded
	return string(text)
}

// inheritance is status.inherited of a volume. The annotations belong to the reconciler, which works only for services.
type inheritance struct {
	Step int64 `json:"step"`
	Records
}

func inheritanceOf(v *v1.Volume) (from inheritance) {
	if v.Status.Inherited == "" || json.Unmarshal([]byte(v.Status.Inherited), &from) != nil {
		return inheritance{}
	}
	return from
}

// Announce gives a volume the records of the data that its step is to put in place. They count once the step has ended.
func (r Records) Announce(v *v1.Volume) {
	if r != (Records{}) {
		text, _ := json.Marshal(inheritance{v.Status.Step.Turn, r}) // it is plain data
		v.Status.Inherited = string(text)
	}
}

// Withdraw undoes Announce, for a step that has failed.
func Withdraw(v *v1.Volume) {
	if inheritanceOf(v).Step == v.Status.Step.Turn {
		v.Status.Inherited = ""
	}
}

// Arriving returns the records of the data that a step is putting in the place of a volume's.
func Arriving(v *v1.Volume) Records {
	if from := inheritanceOf(v); from.Step == v.Status.Step.Turn {
		return from.Records
	}
	return Records{}
}

// OfKept returns the records of the newest kept data that a volume without data would get.
func OfKept(v *v1.Volume, nodes []*v1.Node) Records {
	var newest v1.KeptData
	for _, n := range nodes {
		for _, k := range n.Status.Kept {
			name, _ := v1.ParseDataID(k.ID)
			isOwn := k.ID == v.Spec.Adopt || v.Spec.Adopt == "" && name == v.Metadata.Name
			if isOwn && !v.Status.Made && k.Records != "" && !k.Since.Before(newest.Since) {
				newest = k
			}
		}
	}
	return Decode(newest.Records)
}
