package backup

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// lineOf returns the line of an object. Releases up to 0.2.3 refuse unknown fields in an object, but not beside it.
func (b *Backup) lineOf(o store.RawObject) line {
	if downgraded, ok := b.Downgraded[o.Key]; ok {
		switch whole, err := decode(v1.Kinds, o); {
		case err != nil:
		case len(v1.UnreadableFields(whole, "0.2.6")) > 0:
			return line{Object: downgraded, Full: o.JSON}
		case len(v1.UnreadableFields(whole, "0.2.5")) > 0:
			return line{Object: downgraded, Newest: o.JSON}
		case len(v1.UnreadableFields(whole, "0.2.4")) > 0:
			return line{Object: downgraded, Latest: o.JSON}
		}
		return line{Object: downgraded, Whole: o.JSON}
	}
	return line{Object: o.JSON}
}

// addObject is the reverse of lineOf.
func (b *Backup) addObject(key meta.Key, l line) {
	if l.Latest != nil {
		l.Whole = l.Latest
	}
	if l.Newest != nil {
		l.Whole = l.Newest
	}
	if l.Full != nil {
		l.Whole = l.Full
	}
	o := store.RawObject{Key: key, JSON: l.Object}
	if l.Whole != nil {
		if b.Downgraded == nil {
			b.Downgraded = map[meta.Key][]byte{}
		}
		o.JSON, b.Downgraded[key] = l.Whole, l.Object
	}
	b.Objects = append(b.Objects, o)
}
