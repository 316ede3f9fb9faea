package build

import (
	"strings"
	"testing"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/compose"
)

func TestSourcesOfABuild(t *testing.T) {
	for _, c := range []struct{ dockerfile, flags, want string }{
		{"from --platform=$BUILDPLATFORM golang:1 as Base\nFROM base\nFROM scratch\nCOPY --from=0 a b", "", "golang:1"},
		{"ARG A=shop\nARG TAG\nARG B=\"${A}-base\"\nFROM $B:${TAG:-1}", "", "shop-base:1"},
		{"ARG B=a\nFROM ${B}\nARG B=c\nFROM x-$TARGETARCH", "--build-arg=B=b", "b"},
		{"# FROM a\nFROM \\\r\n b\nCOPY --link --from=c . .\nRUN --mount=type=bind,from=d,target=/d true", "", "b c d"},
		{"FROM base\nCOPY --from=more . .", "--build-context=base=docker-image://shop-base --build-context=more=/more", "shop-base"},
	} {
		found := sourcesOf(compose.Build{Inline: c.dockerfile, Flags: strings.Fields(c.flags)})
		if got := strings.Join(ctl.Collect(found, func(s source) string { return s.image }), " "); got != c.want {
			t.Errorf("%q with %q: %q, want %q", c.dockerfile, c.flags, got, c.want)
		}
	}
}
