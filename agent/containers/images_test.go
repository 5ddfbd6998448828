package containers

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestImageIsRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web+"i:e:TAGS=secret")
		m.start("named", "i:NAME=db p:1:80/tcp")
		m.open().do(func() {
			m.broken["/images/image-a/json"], m.broken["/images/image-named/json"] = http.NotFound, http.NotFound
		})
		m.setHealth("a", "unhealthy")
		m.pass(time.Minute)
		m.want("without the image", "a critical")
		m.end("a")
		m.emit("die", "a", "")
		m.restart(func() { m.start("a", web) })
		m.want("after both have restarted", "a")
		m.wantLines("only its image gives it a name", "only its image gives it a name")
		if saved, err := os.ReadFile(m.source.cfg.File); err != nil || strings.Contains(string(saved), "secret") {
			t.Errorf("saved file = %s, %v; want it without the secret", saved, err)
		}
	})
}

// TestImageWasRebuilt checks containers whose image was replaced before the agent saw it.
func TestImageWasRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMock(t)
		m.start("a", web)
		m.start("named", "i:NAME=db p:1:80/tcp")
		m.broken["/images/image-a/json"], m.broken["/images/image-named/json"] = http.NotFound, http.NotFound
		m.broken["/images/registry.example:5000/team/redis:7/json"] = say(`{"Config":{"Labels":{"SERVICE_NAME":"db"}}}`)
		m.open().want("with the new image", "a")
		m.wantLines("only its image gives it a name")
	})
}

func TestUnknownImage(t *testing.T) {
	for advice, reply := range map[string]http.HandlerFunc{"create the container anew": http.NotFound, "GET /images": hang} {
		synctest.Test(t, func(t *testing.T) {
			m := newMock(t)
			m.start("old", web+"ID=one p:2:81/tcp 81_IGNORE=1 i:80_NAME=db")
			m.open().restart(func() {
				if err := os.Remove(m.source.cfg.File); err != nil { // an earlier release has registered it
					t.Fatal(err)
				}
				m.start("new", web)
				m.setHealth("old", "unhealthy")
				m.do(func() {
					m.containers["old"].NetworkSettings.Ports["80/tcp"][0].HostPort = "8081"
					m.broken["/images/image-old/json"], m.broken["/images/image-new/json"] = reply, reply
				})
			})
			m.pass(time.Minute)
			m.want("without the images", "old critical")
			m.do(func() {
				if in := m.owned["one:80"]; in == nil || in.Service.Name != "web-80" || in.Service.Port != 8081 {
					t.Errorf("owned instances = %v, want one:80 as web-80 on port 8081", m.owned)
				}
				clear(m.broken)
			})
			m.wantLines(advice)
			m.pass(2 * compareEvery)
			m.want("with the images", "new", "old critical")
		})
	}
}

func TestImagesAreBounded(t *testing.T) {
	s := &Source{known: map[string]*cacheEntry{"a": {image: "0"}}}
	for i := range 2 * maxImages {
		s.remember(&image{ID: fmt.Sprint(i)})
	}
	if len(s.images) != maxImages || s.remembered("0") == nil || s.remembered("1") != nil {
		t.Errorf("%d images, beginning with %v", len(s.images), s.images[0])
	}
}
