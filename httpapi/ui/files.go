package ui

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"strings"

	"consul.internal/httpapi/edge"
)

// customFiles returns a handler for the files in cfg.Dir. Security headers are left to
// http_config.response_headers. Unknown paths without an extension fall back to index.html, to
// support client-side routing.
func customFiles(cfg *Config) (edge.Handler, error) {
	if info, err := os.Stat(cfg.Dir); err != nil || !info.IsDir() {
		return nil, fmt.Errorf("ui_config.dir: %q is not a directory: %w", cfg.Dir, cmpErr(err))
	}
	files, at := os.DirFS(cfg.Dir), cfg.At()
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		name := strings.TrimPrefix(path.Clean("/"+strings.TrimPrefix(r.URL.Path, at)), "/")
		if name == "" {
			name = "."
		}
		info, err := fs.Stat(files, name)
		if err == nil && info.IsDir() {
			name = path.Join(name, "index.html")
			info, err = fs.Stat(files, name)
		}
		if err != nil && path.Ext(name) == "" {
			name = "index.html"
			info, err = fs.Stat(files, name)
		}
		if err != nil || info.IsDir() {
			return nil, edge.Failed(http.StatusNotFound, "ui_config.dir has no file with this name")
		}
		edge.LimitWriting(w)
		http.ServeFileFS(w, r, files, name)
		return edge.SentResponse{}, nil
	}, nil
}

func cmpErr(err error) error {
	if err == nil {
		return errors.New("ui_config.dir is a regular file, not a directory of web pages")
	}
	return err
}
