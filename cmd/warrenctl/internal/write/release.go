package write

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
)

// CheckRelease refuses objects with fields that the manager would silently drop, since it runs the last release.
func CheckRelease(ctx context.Context, s *client.Store, objects ...meta.Object) error {
	for _, o := range objects {
		fields := newerFields(o)
		if len(fields) == 0 {
			continue
		}
		stored, err := s.Preview(ctx, o)
		if err != nil {
			continue // the commit says what is wrong
		}
		kept := newerFields(stored)
		if lost := slices.DeleteFunc(fields, func(path string) bool { return slices.Contains(kept, path) }); len(lost) > 0 {
			return ctl.WithHint(fmt.Errorf("%s: this manager runs a release that does not know %s; nothing changed",
				refOf(o), strings.Join(lost, ", ")), "warrenctl help upgrade")
		}
	}
	return nil
}

func newerFields(o meta.Object) []string { return v1.UnsupportedFields(o, meta.LastRelease) }
