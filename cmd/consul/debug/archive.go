package debug

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

const archiveExt = ".tar.gz"

// archiveDirectory packs dir into dir.tar.gz and removes dir. It leaves no partial archive behind
// on failure.
func archiveDirectory(dir string) error {
	tmp, err := os.CreateTemp(filepath.Dir(dir), ".consul-debug-*") // mode 0600
	if err != nil {
		return err
	}
	z := gzip.NewWriter(tmp)
	w := tar.NewWriter(z)
	err = errors.Join(addTree(w, dir), w.Close(), z.Close(), tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), dir+archiveExt)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return os.RemoveAll(dir)
}

// addTree adds dir and its contents to w, under dir's base name.
func addTree(w *tar.Writer, dir string) error {
	base := filepath.Base(dir)
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		h, err := tar.FileInfoHeader(info, "")
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		h.Name = filepath.ToSlash(filepath.Join(base, rel))
		if d.IsDir() {
			h.Name += "/"
			return w.WriteHeader(h)
		}
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(w, f)
		return errors.Join(err, f.Close())
	})
}
