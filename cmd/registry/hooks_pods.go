package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"

	"rollcall/internal/base/whereami"
	"rollcall/internal/model/pki"
	"rollcall/internal/ops/machines"
	"rollcall/internal/register/hooks"
	"rollcall/internal/register/kubernetes"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// runInPod runs work until ctx ends, and renews the certificate of a pod that has joined. When the cluster has new nodes, work starts
// again with a client that knows them. Its state is in the registry.
func (f *hooksFlags) runInPod(ctx context.Context, app *cli, work func(context.Context, *cli, *machines.Machines) error) error {
	renewer := enroll.NewRenewer(app.log, &f.faults)
	renewer.Version = app.build.Version
	stopRenewing := renewer.Start(ctx)
	defer stopRenewing()
	for ctx.Err() == nil {
		flags := f.keyFlags
		flags.endpoints = enroll.Endpoints(f.tls.Cert, f.endpoints)
		c, err := flags.client(app)
		if err != nil {
			return err
		}
		renewer.Use(map[client.TLSFiles][]string{f.tls: flags.endpoints})
		working, stop := context.WithCancel(ctx)
		go func() {
			select {
			case <-renewer.NewNodes():
				app.log.InfoContext(ctx, "the cluster has new nodes; reconnecting")
				stop()
			case <-working.Done():
			}
		}()
		err = work(working, app, &machines.Machines{Client: c, Reports: f.reports, Log: app.log})
		stop()
		c.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *hooksFlags) syncPods(ctx context.Context, app *cli, all *machines.Machines) error {
	api, err := kubernetes.InCluster(app.lookup)
	if err != nil {
		return fmt.Errorf("--kubernetes: %w", err)
	}
	pods := &kubernetes.Sync{
		API: api, Namespace: f.namespace, Group: f.group, Machines: all, DrainTimeout: f.drainTimeout, Log: app.log, Faults: &f.faults,
	}
	if id, _ := enroll.Joined(f.tls.Cert); id.Role == pki.Sync {
		_, suffix := whereami.PodSuffix(os.DirFS("/"))
		pods.Cluster = path.Ext(suffix)
		pods.Services = id.Services
	}
	pods.Run(ctx)
	return nil
}

func (f *hooksFlags) forgetPods(ctx context.Context, app *cli, all *machines.Machines) error {
	api, err := kubernetes.InCluster(app.lookup)
	if err != nil {
		return fmt.Errorf("--balancers: %w", err)
	}
	namespace, suffix := whereami.PodSuffix(os.DirFS("/"))
	if namespace == "" {
		return errors.New(`--balancers: the pod's service account directory has no file "namespace"; mount it beside the token`)
	}
	id, _ := enroll.Joined(f.tls.Cert)
	pods := kubernetes.Pods{API: api, Namespace: namespace, Deployment: f.deployment(), Suffix: suffix}
	balancers := &hooks.Balancers{
		Registry: all.Source(), Source: pods, OnlyOffline: id.Role == pki.Forget, Period: hooks.SyncPeriod, Faults: &f.faults, Log: app.log,
	}
	balancers.Run(ctx)
	return nil
}
