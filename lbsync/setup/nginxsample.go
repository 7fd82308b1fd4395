package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
)

// The packages of nginx come with a server block for a welcome page. That is no site of the operator's.

var (
	// sampleDirectives are all that such a block has on Debian, on Red Hat and from nginx.org.
	sampleDirectives = []string{
		"", "server", "listen", "server_name", "root", "index", "location", "try_files", "error_page", "include", "access_log",
	}
	sampleNames = []string{"_", "localhost"}
	// samplePages are the files that the packages put into its root, by the end of that path.
	samplePages = map[string][]string{
		"/var/www/html": {"index.nginx-debian.html"},
		"/usr/share/nginx/html": {
			"index.html", "404.html", "50x.html", "icons", "nginx-logo.png", "poweredby.png", "system_noindex_logo.png",
		},
	}
)

// isSample reports whether a server block serves nothing but a package's welcome page.
func isSample(server *nginxconf.Directive) bool {
	return !slices.ContainsFunc(server.All(), isOperators)
}

// isOperators reports whether no package's server block has a directive.
func isOperators(d *nginxconf.Directive) bool {
	switch d.Name() {
	case "listen":
		return portOf(d) != "80"
	case "server_name":
		return slices.ContainsFunc(d.Words[1:], func(name string) bool { return !slices.Contains(sampleNames, name) })
	case "root":
		return len(d.Words) != 2 || !hasOnlySamplePages(filepath.Clean(d.Words[1]))
	}
	return !slices.Contains(sampleDirectives, d.Name())
}

func portOf(listen *nginxconf.Directive) string {
	address := listen.Words[min(1, len(listen.Words)-1)]
	return address[strings.LastIndexByte(address, ':')+1:]
}

func hasOnlySamplePages(root string) bool {
	entries, _ := os.ReadDir(root) // A missing directory has no site.
	for end, pages := range samplePages {
		if strings.HasSuffix(root, end) {
			return !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !slices.Contains(pages, e.Name()) })
		}
	}
	return false
}

// sampleLink returns the symbolic link that enables a sample, as in Debian's sites-enabled, or "".
func sampleLink(sample *nginxconf.Directive, conf *nginxconf.Config) string {
	isItsFile := func(d *nginxconf.Directive) bool { return len(d.Block) == 1 && d.Block[0] == sample && d.Name() == "" }
	if _, err := os.Readlink(sample.File.Path); err != nil || !slices.ContainsFunc(conf.Main.All(), isItsFile) {
		return ""
	}
	return sample.File.Path
}

// checkYields returns an error if a sample that stays is the default server of its port.
func checkYields(sample *nginxconf.Directive) error {
	for _, listen := range sample.Find("listen") {
		if slices.Contains(listen.Words, "default_server") {
			return fmt.Errorf(`the package's welcome page is the default server; delete the word "default_server" in %s, and repeat this command`,
				nginxroutes.Place(listen))
		}
	}
	return nil
}
