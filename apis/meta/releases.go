package meta

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// The current release, and the one before it. The comment of a field that LastRelease lacks ends with "Since" and the
// number of Release. Nodes and clients of the two work together, and a cluster can go from one to the other and back.
const (
	Release     = "0.2.7"
	LastRelease = "0.2.6"
)

var versionPattern = Pattern(`^v?([0-9]+\.[0-9]+(?:\.[1-9][0-9]*)?)([-+.]|$)`)

// ReleaseOf returns the release of a version like 1.4+f186aae or v1.4.0. Versions without a number belong to the first release.
func ReleaseOf(version string) string {
	if m := versionPattern().FindStringSubmatch(version); m != nil {
		return m[1]
	}
	return FirstRelease
}

// IsOlder reports whether version a belongs to an earlier release than version b.
func IsOlder(a, b string) bool { return a != b && isNewer(ReleaseOf(b), ReleaseOf(a)) }

// isNewer reports whether release a came after b: 0.10 after 0.9.
func isNewer(a, b string) bool {
	return a != b && releaseNumber(a) > releaseNumber(b)
}

// releaseNumber does not allocate, since the scheduler compares the release of each field with that of each node.
func releaseNumber(release string) (n int) {
	for range 3 {
		var part string
		part, release, _ = strings.Cut(release, ".")
		n *= 1000
		if part != "" {
			x, _ := strconv.Atoi(part)
			n += x
		}
	}
	return n
}

// Supports reports whether a release has what the comment doc is about.
func Supports(release, doc string) bool {
	_, since := sinceOf(doc)
	return !isNewer(since, release)
}

// NewerFields are the fields of a type whose comments name a release, and the fields that contain such.
type NewerFields []newerField

type newerField struct {
	name  string // as in JSON; "" for an embedded struct
	index int
	since string // "" if only fields below are newer
	below NewerFields
}

// NewerFields returns the newer fields of a type according to their comments.
func (d Docs) NewerFields(t reflect.Type) (out NewerFields) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.IsExported() || name == "-" || name == "" && !f.Anonymous {
			continue
		}
		a := newerField{name: name, index: i, below: d.NewerFields(f.Type)}
		if _, since := sinceOf(d[typeKey(t)+"."+name]); since != FirstRelease {
			a.since = since
		}
		if a.since != "" || len(a.below) > 0 {
			out = append(out, a)
		}
	}
	return out
}

// UnknownTo returns the paths of the fields that are set in v and unknown to a release.
func (as NewerFields) UnknownTo(v reflect.Value, path, release string) (out []string) {
	if len(as) == 0 {
		return nil
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			out = as.UnknownTo(v.Elem(), path, release)
		}
	case reflect.Slice:
		for i := range v.Len() {
			out = append(out, as.UnknownTo(v.Index(i), path+"["+strconv.Itoa(i)+"]", release)...)
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			out = append(out, as.UnknownTo(it.Value(), joinPath(path, it.Key().String()), release)...)
		}
	case reflect.Struct:
		for _, a := range as {
			field, at := v.Field(a.index), path
			if a.name != "" {
				at = joinPath(path, a.name)
			}
			switch {
			case !isNewer(a.since, release):
				out = append(out, a.below.UnknownTo(field, at, release)...)
			case isSet(field):
				out = append(out, at)
			}
		}
	}
	return out
}

// isSet reports whether a field has a value. An empty list or map has none: it is stored like one that is left out.
func isSet(field reflect.Value) bool {
	if field.Kind() == reflect.Slice || field.Kind() == reflect.Map {
		return field.Len() > 0
	}
	return !field.IsZero()
}

// KnownTo reports whether a release knows all of the fields.
func (as NewerFields) KnownTo(release string) bool {
	return !slices.ContainsFunc(as, func(a newerField) bool { return isNewer(a.since, release) || !a.below.KnownTo(release) })
}

// Keep copies from old to v the fields that a release does not know, and has therefore dropped when it made v from old. What the
// release has removed, such as an item of a list, stays removed with all of its fields. v shares memory with old afterwards.
func (as NewerFields) Keep(old, v reflect.Value, release string) {
	if len(as) == 0 {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !old.IsNil() && !v.IsNil() {
			as.Keep(old.Elem(), v.Elem(), release)
		}
	case reflect.Slice:
		for _, p := range pairItems(old, v) {
			as.Keep(old.Index(p.was), v.Index(p.is), release)
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			if was := old.MapIndex(key); was.IsValid() {
				is := reflect.New(was.Type()).Elem() // values of a map cannot be changed in place
				is.Set(v.MapIndex(key))
				as.Keep(was, is, release)
				v.SetMapIndex(key, is)
			}
		}
	case reflect.Struct:
		for _, a := range as {
			switch was, is := old.Field(a.index), v.Field(a.index); {
			case !isNewer(a.since, release):
				a.below.Keep(was, is, release)
			case is.IsZero():
				is.Set(was)
			}
		}
	}
}

// itemPair has the positions of an item in two versions of a list, and the number of fields that are the same in both.
type itemPair struct{ was, is, same int }

// pairItems finds the items of a list of structs in its next version. The first field identifies an item: the name of a variable, the
// path of a mount. Among items that share it, such as a port for TCP and UDP, the most similar ones are paired.
func pairItems(old, v reflect.Value) (pairs []itemPair) {
	if v.Type().Elem().Kind() != reflect.Struct {
		return nil
	}
	id := func(list reflect.Value, i int) string { return fmt.Sprint(reflect.Indirect(list.Index(i).Field(0))) }
	byID := map[string][]int{}
	for was := range old.Len() {
		byID[id(old, was)] = append(byID[id(old, was)], was)
	}
	for is := range v.Len() {
		for _, was := range byID[id(v, is)] {
			pairs = append(pairs, itemPair{was, is, sameFields(old.Index(was), v.Index(is))})
		}
	}
	slices.SortStableFunc(pairs, func(a, b itemPair) int { return b.same - a.same })
	from, to := make([]bool, old.Len()), make([]bool, v.Len())
	return slices.DeleteFunc(pairs, func(p itemPair) bool {
		if from[p.was] || to[p.is] {
			return true
		}
		from[p.was], to[p.is] = true, true
		return false
	})
}

func sameFields(a, b reflect.Value) (n int) {
	for i := range a.NumField() {
		if a.Field(i).CanInterface() && equalValues(a.Field(i), b.Field(i)) {
			n++
		}
	}
	return n
}
