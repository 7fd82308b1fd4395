// Web is a web server for containers. It answers with its host name. It takes BOOT to start. After SIGTERM it continues for LINGER, and finishes its requests.
// With BROKEN, its pages fail.
package main

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	if len(os.Args) > 1 { // As a health check.
		if _, err := os.Stat(os.Args[1]); err == nil {
			os.Exit(1)
		}
		return
	}
	boot, _ := time.ParseDuration(os.Getenv("BOOT"))
	time.Sleep(boot)
	name, _ := os.Hostname()
	server := &http.Server{Addr: ":8080", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		time.Sleep(5 * time.Millisecond)
		if os.Getenv("BROKEN") != "" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		io.WriteString(w, name)
	})}
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	go server.ListenAndServe()
	<-ctx.Done()
	linger, _ := time.ParseDuration(os.Getenv("LINGER"))
	time.Sleep(linger)
	server.Shutdown(context.Background())
}
