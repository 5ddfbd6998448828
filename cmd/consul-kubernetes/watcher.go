package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"reflect"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"consul.internal/internal/sleep"
)

const (
	pageSize = 250
	// watchSeconds is how long the API server keeps a watch open. A watch that is still open requestTimeout later is treated as
	// hung.
	watchSeconds = 60
	// relistEvery is how often all objects are listed again, to recover from dropped events.
	relistEvery = 5 * time.Minute
	// firstRetry and lastRetry bound the pause before a watch is opened again, or a list is read again.
	firstRetry, lastRetry = 250 * time.Millisecond, 10 * time.Second
)

// watcher keeps an up-to-date list of all Kubernetes objects of one kind. Unlike a client-go informer, it never lists from the API
// server's cache, which can be older than the catalog. It also reports when its list is stale.
type watcher[T object] struct {
	kube    *rest.RESTClient
	path    string
	changed func()
	log     *zap.Logger
	tried   chan struct{} // closed after the first attempt to list

	mu      sync.Mutex
	objects map[objectName]*T // the objects are never modified
	err     error             // why objects is stale; nil if it is current
}

func newWatcher[T object](kube *rest.RESTClient, path string, log *zap.Logger) *watcher[T] {
	return &watcher[T]{kube: kube, path: path, log: log, tried: make(chan struct{})}
}

// current returns the last known objects, or nil if listing has never succeeded. A non-nil error means that the objects may be
// stale.
func (w *watcher[T]) current(ctx context.Context) (map[objectName]*T, error) {
	select {
	case <-w.tried:
	case <-ctx.Done():
		return nil, fmt.Errorf("fetching the list of %s takes too long: %w", path.Base(w.path), context.Cause(ctx))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.objects), w.err
}

// run lists and watches until ctx is done, and calls changed after each change.
func (w *watcher[T]) run(ctx context.Context, changed func()) {
	w.changed = changed
	tried := sync.OnceFunc(func() { close(w.tried) })
	for failures := 0; ctx.Err() == nil; {
		began := time.Now()
		objects, version, err := w.list(ctx)
		if err == nil {
			// Clear the error only once the watch is open. Otherwise, if RBAC allows "list" but not "watch", the error would be
			// logged again on every attempt.
			opened := sync.OnceFunc(func() {
				w.set(objects, nil)
				tried()
			})
			for err == nil && time.Since(began) < relistEvery {
				if version, err = w.watch(ctx, version, opened); err == nil && !sleep.For(ctx, firstRetry) {
					return
				}
			}
		}
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			failures = 0
			continue
		case time.Since(began) > lastRetry:
			failures = 0
		}
		if failures == 0 && (apierrors.IsResourceExpired(err) || apierrors.IsGone(err)) {
			w.log.Info("a watch has expired; the full list is read again", zap.String("object", path.Base(w.path)))
		} else {
			w.set(objects, fmt.Errorf("cannot follow %s; check the API server, and the role of the manifest: %w", path.Base(w.path), err))
			tried()
		}
		failures++
		sleep.For(ctx, sleep.Backoff(failures, firstRetry, lastRetry))
	}
}

// set stores objects and err, and calls w.changed. If objects is nil, the previous objects are kept.
func (w *watcher[T]) set(objects map[objectName]*T, err error) {
	w.mu.Lock()
	if objects != nil {
		w.objects = objects
	}
	w.err = err
	w.mu.Unlock()
	w.changed()
}

// list reads all objects as they are now, and returns the version to watch from.
func (w *watcher[T]) list(ctx context.Context) (objects map[objectName]*T, version string, err error) {
	objects = map[objectName]*T{}
	for next := ""; ; {
		var page struct {
			Metadata metav1.ListMeta
			Items    []*T
		}
		if err := fetch(ctx, w.kube.Get().AbsPath(w.path).Param("limit", strconv.Itoa(pageSize)).Param("continue", next), &page); err != nil {
			return nil, "", err
		}
		if version = page.Metadata.ResourceVersion; version == "" {
			return nil, "", errors.New("the answer is not a list of Kubernetes")
		}
		for _, o := range page.Items {
			if o != nil {
				objects[(*o).id()] = o
			}
		}
		if next = page.Metadata.Continue; next == "" {
			return objects, version, nil
		}
	}
}

// watch applies the changes after a version until the API server ends the watch, and returns the version that it has reached.
func (w *watcher[T]) watch(ctx context.Context, version string, opened func()) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, watchSeconds*time.Second+requestTimeout)
	defer cancel()
	body, err := w.kube.Get().AbsPath(w.path).Param("watch", "true").Param("resourceVersion", version).
		Param("allowWatchBookmarks", "true").Param("timeoutSeconds", strconv.Itoa(watchSeconds)).Stream(ctx)
	if err != nil {
		return "", err
	}
	defer body.Close()
	opened()
	for events := json.NewDecoder(body); ; {
		var event struct {
			Type   string
			Object json.RawMessage
		}
		switch err := events.Decode(&event); {
		case err == io.EOF:
			return version, nil
		case err != nil:
			return "", err
		case event.Type == "ERROR":
			failure := new(apierrors.StatusError)
			return "", errors.Join(failure, json.Unmarshal(event.Object, &failure.ErrStatus))
		}
		var o T
		var at struct{ Metadata metav1.ListMeta }
		if err := errors.Join(json.Unmarshal(event.Object, &o), json.Unmarshal(event.Object, &at)); err != nil {
			return "", err
		}
		version = at.Metadata.ResourceVersion
		if w.apply(event.Type, &o) {
			w.changed()
		}
	}
}

// apply applies an event, and reports whether it has changed the list.
func (w *watcher[T]) apply(event string, o *T) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	id := (*o).id()
	switch {
	case event == "DELETED":
		delete(w.objects, id)
	case event == "BOOKMARK", reflect.DeepEqual(w.objects[id], o):
		return false
	default:
		w.objects[id] = o
	}
	return true
}
