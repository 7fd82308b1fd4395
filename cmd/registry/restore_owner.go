package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// giveToNode hands a data directory that root has filled to the user that the node runs as. That is the owner of the directory or, on a
// joined node, of the node's key.
func giveToNode(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	models := []string{dir}
	if filepath.Base(dir) == "registry" {
		models = append(models, filepath.Join(dir, "../node/key.pem"))
	}
	for _, path := range models {
		info, err := os.Stat(path)
		if err != nil {
			continue // The node has not joined.
		}
		if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 {
			return chownAll(dir, int(owner.Uid), int(owner.Gid))
		}
	}
	return nil
}

// chownAll follows no link out of the directory, and skips what belongs to the file system.
func chownAll(dir string, uid, gid int) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == "lost+found" && entry.IsDir():
			return fs.SkipDir
		}
		return root.Lchown(name, uid, gid)
	})
}
