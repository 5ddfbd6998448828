package containers

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"consul.internal/model/definition"
)

// maxImages is the size of the image cache. Images of running containers are kept even beyond this limit.
const maxImages = 1024

var errImageGone = errors.New("the engine does not have its image any more")

// image holds the cached settings of an image. They are cached because they never change for an image ID, and because the engine
// can delete an image that containers still use.
type image struct {
	ID      string
	Digests []string // sorted digests of the settings, whose plain values may be secret
}

func newImage(id string, v variables) *image {
	im := &image{ID: id}
	for _, s := range v.all() {
		if len(im.Digests) <= maxSettings { // containers with more than maxSettings are refused anyway
			im.Digests = append(im.Digests, s.digest())
		}
	}
	slices.Sort(im.Digests)
	return im
}

func (s setting) digest() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%t %q %q", s.label, s.key, s.value))
	return base64.RawStdEncoding.EncodeToString(sum[:12])
}

func (im *image) has(s setting) bool {
	_, found := slices.BinarySearch(im.Digests, s.digest())
	return found
}

// origin determines which of a container's settings are inherited from its image.
type origin struct {
	image      *image
	err        error                 // why image is nil
	registered []*definition.Service // the container's registered services; set only if image is nil
}

// inherits reports whether the container inherits setting s from its image. The engine does not record a setting's origin, so
// inherits looks for an identical setting in the image. If the image is unknown, only the names and IDs of already registered
// services count as the container's own.
func (o origin) inherits(s setting) bool {
	if o.image != nil {
		return o.image.has(s)
	}
	_, name := split(strings.ToUpper(s.key))
	return !slices.ContainsFunc(o.registered, func(r *definition.Service) bool {
		switch name {
		case "NAME":
			port, ok := strings.CutPrefix(r.Name, s.value+"-")
			return r.Name == s.value || (ok && parsePort(port) != 0)
		case "ID":
			return r.ID == s.value || strings.HasPrefix(r.ID, s.value+":")
		}
		return false
	})
}

// originOf looks up the image of c, first in the cache and then at the engine.
func (s *Source) originOf(ctx context.Context, c *container) origin {
	if c.Image == "" || len(c.Config.all()) == 0 {
		return origin{image: &image{}}
	}
	if im := s.remembered(c.Image); im != nil {
		return origin{image: im}
	}
	v, err := s.engine.image(ctx, c.Image)
	if errors.Is(err, statusError(http.StatusNotFound)) && c.Config.Image != "" {
		// With Docker's containerd store, a rebuild deletes the previous image of the same name. Use the new image instead.
		v, err = s.engine.image(ctx, c.Config.Image)
	}
	switch {
	case err == nil:
		return origin{image: s.remember(newImage(c.Image, v))}
	case errors.Is(err, statusError(http.StatusNotFound)):
		err = errImageGone
	}
	owned, ownedErr := s.target.Owned(ctx)
	o := origin{err: errors.Join(err, ownedErr)}
	for _, in := range owned {
		if in.ContainerID == c.ID && in.Service != nil {
			o.registered = append(o.registered, in.Service)
		}
	}
	return o
}

func (s *Source) remembered(id string) *image {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.images, func(im *image) bool { return im.ID == id }); i >= 0 {
		return s.images[i]
	}
	return nil
}

// remember adds im to the image cache. An image stays cached after its last container has stopped, because the container may start
// again.
func (s *Source) remember(im *image) *image {
	s.mu.Lock()
	defer s.mu.Unlock()
	used := map[string]bool{}
	for _, k := range s.known {
		used[k.image] = true
	}
	excess := len(s.images) + 1 - maxImages
	s.images = slices.DeleteFunc(s.images, func(old *image) bool {
		drop := old.ID == im.ID || (excess > 0 && !used[old.ID])
		if drop {
			excess--
		}
		return drop
	})
	s.images = append(s.images, im)
	return im
}
