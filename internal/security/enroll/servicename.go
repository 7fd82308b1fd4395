package enroll

import (
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/registry"
	"rollcall/registry/client"
)

// ServiceDir returns the directory that the name of a service stands for, in a label or a flag. A name with a slash is a directory.
//
// A plain name is /services/NAME in a cluster that machines join, and wherever load balancers follow nothing but /services. It is /NAME
// elsewhere, and where that directory is a service already.
func ServiceDir(ctx context.Context, r snapshot.Source, name string) (string, error) {
	top := path.Clean("/" + name)
	if !pool.IsServiceName(name) {
		return top, nil
	}
	_, err := Admin{r.Client}.pin(ctx)
	isJoined := err == nil
	if !isJoined && !errors.Is(err, ErrNoCA) {
		return "", err
	}
	followed, err := followedDirs(ctx, r)
	if err == nil && !isJoined && len(followed) == 0 {
		followed, err = awaitFollowedDirs(ctx, r)
	}
	isElsewhere := func(dir string) bool { return !registry.Key(dir).IsBelow(ServicesDir) }
	if err != nil || slices.Contains(followed, top) || !isJoined && (len(followed) == 0 || slices.ContainsFunc(followed, isElsewhere)) {
		return top, err
	}
	below := string(ServicesDir.Child(name))
	if used, err := isServiceDir(ctx, r.Client, top, !slices.Contains(followed, below)); used || err != nil {
		return top, err
	}
	return below, nil
}

// followedDirs returns the directories of all load balancers, the silent ones too.
func followedDirs(ctx context.Context, r snapshot.Source) (dirs []string, err error) {
	balancers, err := r.Balancers(ctx)
	for _, b := range balancers {
		for _, prefix := range b.Prefixes {
			dirs = append(dirs, path.Clean("/"+prefix))
		}
	}
	return dirs, err
}

// firstReportTime is how long a load balancer that starts together with the caller takes to report.
const firstReportTime = 2 * time.Second

// awaitFollowedDirs gives load balancers time for their first reports, if /services is in use.
func awaitFollowedDirs(ctx context.Context, r snapshot.Source) ([]string, error) {
	if _, err := r.Client.Get(ctx, dirs.Services, client.GetOptions{}); err == nil {
		sleep.For(ctx, firstReportTime)
	}
	return followedDirs(ctx, r)
}

// isServiceDir reports whether a directory has hosts. They leave an empty one behind, and settings have no TTL.
func isServiceDir(ctx context.Context, c *client.Client, dir string, orEmpty bool) (bool, error) {
	resp, err := c.Get(ctx, dir, client.GetOptions{})
	if client.IsNotFound(err) || snapshot.IsDenied(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	entries := resp.Node.Nodes
	return resp.Node.Dir && (orEmpty && len(entries) == 0 || slices.ContainsFunc(entries, func(n *client.Node) bool { return n.TTL > 0 })), nil
}
