package relay

import (
	"strings"
	"testing"
)

const siteToken = "warrensite1.shop-1.cmVsYXk6NDQz.aaaaaaaaaaaaaaaaaaaaaaaaaa.bbbbbbbbbbbbbbbbbbbbbbbbbb~c.d~e"

func TestParseToken(t *testing.T) {
	want := Token{SiteToken, "shop-1", "relay:443", strings.Repeat("a", 26), strings.Repeat("b", 26), "c.d~e"}
	for _, text := range []string{siteToken, "\ufeff" + siteToken + "\r\n", siteToken[:40] + "\n " + siteToken[40:]} {
		if got, err := ParseToken(SiteToken, text); got != want {
			t.Errorf("ParseToken(%q) = %v, %v", text, got, err)
		}
	}
	for i := range strings.Index(siteToken, "~") {
		if _, err := ParseToken(SiteToken, siteToken[:i]); err == nil || strings.Contains(err.Error(), "bbb") {
			t.Errorf("the first %d characters: error = %v", i, err)
		}
	}
	if _, err := ParseToken(UserToken, siteToken); err == nil {
		t.Error("a site token passes for a user token")
	}
}

func FuzzParseToken(f *testing.F) {
	for i := range len(siteToken) {
		f.Add(siteToken[:i] + "." + siteToken[i+1:])
	}
	f.Fuzz(func(t *testing.T, text string) {
		token, err := ParseToken(SiteToken, text)
		if err != nil {
			return
		}
		if again, err := ParseToken(SiteToken, token.Encode()); again != token {
			t.Errorf("%v has become %v, %v", token, again, err)
		}
	})
}
