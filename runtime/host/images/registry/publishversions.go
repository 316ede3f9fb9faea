package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
)

// MaxDeltaVersions is the most versions of an image's own series that a Publication can ask for.
const MaxDeltaVersions = 10

const (
	maxRemembered = 20 // images in a history
	maxSeries     = 8
	// These limit the search among the tags of a series, since some registries count each manifest as a pull.
	lastTags, maxTagsRead = 3, 12
)

var (
	numberOrHash = regexp.MustCompile(`[0-9a-f]{7,}|\d+`)
	numberOrDate = regexp.MustCompile(`^(\d{1,6}|20\d+)$`)
	// releaseSeries matches the series that sites are likely to follow.
	releaseSeries = regexp.MustCompile(`^(v#|v?#(\.#)+|latest|main|master)$|(^|[-_.])(prod|production|stable|release|live|staging)($|[-_.#])`)
)

// seriesOf returns what the tags of successive versions have in common, with # for a number and * for a hash.
func seriesOf(tag string) string {
	return numberOrHash.ReplaceAllStringFunc(tag, func(part string) string {
		if numberOrDate.MatchString(part) {
			return "#"
		}
		return "*"
	})
}

// hasOrder reports whether the tags of a series tell which version is the later one.
func hasOrder(series string) bool { return !strings.Contains(series, "*") }

// compareTags orders tags by the values of their numbers.
func compareTags(a, b string) int {
	pad := func(number string) string { return fmt.Sprintf("%020s", number) }
	return cmp.Compare(numberOrHash.ReplaceAllStringFunc(a, pad), numberOrHash.ReplaceAllStringFunc(b, pad))
}

// topSeries returns the series of some tags that matter most: that of the first, those of releases, and then the others.
func topSeries(tags []string) []string {
	own := seriesOf(tags[0])
	var releases, others []string
	for _, tag := range tags {
		if series := seriesOf(tag); releaseSeries.MatchString(series) {
			releases = append(releases, series)
		} else {
			others = append(others, series)
		}
	}
	return first(distinct(slices.Concat([]string{own}, releases, others), func(s string) string { return s }), maxSeries)
}

func tagsOf(versions []version) (tags []string) {
	for _, v := range versions {
		tags = append(tags, v.Tag)
	}
	return tags
}

// knownVersions returns an image, and then what the history and the tags tell of others, the newest of each series first.
func (p *publisher) knownVersions(ctx context.Context, image version, past history) ([]version, error) {
	tags, err := p.listTags(ctx)
	if err != nil {
		p.OnSkipped(fmt.Errorf("cannot list the tags of %s: %w", p.repository, err))
	}
	tags = slices.DeleteFunc(tags, func(t string) bool {
		isAttachment := strings.HasPrefix(t, "sha256-") || strings.HasSuffix(t, deltaSuffix)
		return t == image.Tag || isAttachment || !reference.TagRegexp.MatchString(t)
	})
	slices.SortFunc(tags, func(a, b string) int { return compareTags(b, a) })
	bySeries := map[string][]string{}
	for _, tag := range tags {
		bySeries[seriesOf(tag)] = append(bySeries[seriesOf(tag)], tag)
	}
	var newer, older []version
	for i, series := range topSeries(slices.Concat([]string{image.Tag}, tagsOf(past.Versions), tags)) {
		wanted := first(bySeries[series], lastTags)
		switch {
		case hasOrder(series) && i == 0:
			wanted = first(tagsBefore(bySeries[series], image.Tag), p.Versions)
		case !hasOrder(series) && len(past.Indexes) > 1:
			continue // the history grows with each build, which it cannot do where tags are immutable
		case !hasOrder(series):
			wanted = first(bySeries[series], maxTagsRead)
		}
		found, err := p.readTagged(ctx, wanted, past.Versions)
		if err != nil {
			return nil, err
		}
		if !hasOrder(series) {
			slices.SortStableFunc(found, func(a, b version) int { return cmp.Compare(b.Created, a.Created) })
		}
		for _, v := range found {
			hasMoved := slices.Contains(tagsOf(past.Versions), v.Tag)
			if hasMoved || !slices.ContainsFunc(past.Versions, v.precedes) {
				newer = append(newer, v)
			} else {
				older = append(older, v)
			}
		}
	}
	return slices.Concat([]version{image}, newer, past.Versions, older), nil
}

// tagsBefore returns those of some descending tags that come before a tag, and then the others.
func tagsBefore(tags []string, tag string) []string {
	i := max(slices.IndexFunc(tags, func(t string) bool { return compareTags(t, tag) < 0 }), 0)
	return slices.Concat(tags[i:], tags[:i])
}

// precedes reports whether another version is a later one of the same series.
func (v version) precedes(other version) bool {
	series := seriesOf(v.Tag)
	if hasOrder(series) {
		return seriesOf(other.Tag) == series && compareTags(v.Tag, other.Tag) < 0
	}
	return seriesOf(other.Tag) == series && v.Created <= other.Created
}

// readTagged returns the versions that some tags have now, except where a tag has not moved since it was remembered.
func (p *publisher) readTagged(ctx context.Context, tags []string, remembered []version) (found []version, _ error) {
	for _, tag := range tags {
		v, err := p.readVersion(ctx, p.repository+":"+tag, remembered)
		if err != nil && !p.skips(tag, err) {
			return nil, err
		}
		if i := slices.Index(tagsOf(remembered), tag); err == nil && (i < 0 || remembered[i].Digest != v.Digest) {
			found = append(found, v)
		}
	}
	return found, nil
}

// byImportance orders known versions: the image and the last n of its series, and then each series in turn. Those of
// releases have a head start, so that branches do not crowd them out.
func byImportance(known []version, n int) (own, others []version) {
	top := topSeries(tagsOf(known))
	var rounds [maxRemembered][]version
	for i, series := range top {
		versions := slices.DeleteFunc(slices.Clone(known), func(v version) bool { return seriesOf(v.Tag) != series })
		versions = distinct(versions, digestOf)
		round := lastTags
		if i == 0 {
			own, round = first(versions, n+1), n+1
			versions = versions[len(own):]
		} else if releaseSeries.MatchString(series) {
			round = 0
		}
		for j, v := range first(versions, maxRemembered-round) {
			rounds[round+j] = append(rounds[round+j], v)
		}
	}
	return own, slices.Concat(rounds[:]...)
}

// earlierVersions returns those of the known versions from which nodes are to get deltas. The first few are of the
// image's own series.
func earlierVersions(known []version, n int) (own, others []version) {
	own, others = byImportance(known, n)
	image := own[0]
	others = slices.DeleteFunc(others, func(v version) bool {
		return seriesOf(v.Tag) == seriesOf(image.Tag) || !slices.ContainsFunc(v.Variants, image.hasPlatformOf)
	})
	all := first(distinct(slices.Concat(own, others), digestOf), 1+2*n)
	for i, v := range all {
		if known[slices.Index(tagsOf(known), v.Tag)].Digest != v.Digest {
			all[i].Tag = v.Digest.String() // the tag means another version by now
		}
	}
	return all[1:len(own)], all[len(own):]
}

func (v version) hasPlatformOf(other variant) bool {
	return slices.ContainsFunc(v.Variants, func(own variant) bool { return own.Platform == other.Platform })
}

// worthRemembering returns the most important of the known versions, in their order.
func worthRemembering(known []version, n int) []version {
	own, others := byImportance(known, n)
	important := slices.Concat(own, others)
	images := first(distinct(important, digestOf), maxRemembered)
	return slices.DeleteFunc(distinct(known, version.key), func(v version) bool {
		isImportant := slices.ContainsFunc(important, func(other version) bool { return other.key() == v.key() })
		return !isImportant || !hasImage(images, v.Digest)
	})
}

func (v version) key() string          { return v.Tag + "@" + v.Digest.String() }
func digestOf(v version) digest.Digest { return v.Digest }

func hasImage(versions []version, sum digest.Digest) bool {
	return slices.ContainsFunc(versions, func(v version) bool { return v.Digest == sum })
}

func first[T any](list []T, n int) []T { return list[:min(len(list), n)] }

// distinct returns the first element with each key.
func distinct[T any, K comparable](list []T, key func(T) K) (kept []T) {
	seen := map[K]bool{}
	for _, element := range list {
		if k := key(element); !seen[k] {
			seen[k], kept = true, append(kept, element)
		}
	}
	return kept
}

// namedVersions returns the earlier versions that the user has named.
func (p *publisher) namedVersions(ctx context.Context, image version) ([]version, error) {
	found := []version{image}
	for _, word := range p.From {
		var v version
		ref, err := p.refOf(word)
		if err == nil {
			v, err = p.readVersion(ctx, ref, nil)
		}
		if err != nil {
			return nil, fmt.Errorf("earlier version %s: %w", word, err)
		}
		found = append(found, v)
	}
	return distinct(found, digestOf)[1:], nil
}

// skips reports whether a run goes on without a version that it cannot read, and that nobody has named. A registry may
// block a vulnerable image, or have one in a format of long ago.
func (p *publisher) skips(name string, cause error) bool {
	if errdefs.IsNotFound(cause) || errors.Is(cause, errNoImage) {
		return true
	}
	isLasting := isRefusal(cause) || isDamage(cause) || errdefs.IsNotImplemented(cause)
	if isLasting {
		p.OnSkipped(fmt.Errorf("no deltas from %s: %w", name, cause))
	}
	return isLasting
}

// refOf returns the full name of a version that a user has named.
func (p *publisher) refOf(word string) (string, error) {
	if digest.Digest(word).Validate() == nil {
		word = p.repository + "@" + word
	} else if !strings.ContainsAny(word, "/:@") {
		word = p.repository + ":" + word
	}
	named, err := reference.ParseDockerRef(word)
	if err != nil {
		return "", err
	}
	if named.Name() != p.repository {
		return "", fmt.Errorf("it must be a tag or a digest in %s", p.repository)
	}
	return named.String(), nil
}
