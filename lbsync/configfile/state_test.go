package configfile

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"rollcall/internal/model/pool"
)

func TestStateRoundTrip(t *testing.T) {
	for name, dir := range map[string]string{"in a directory": filepath.Join(t.TempDir(), "state"), "beside the file": ""} {
		t.Run(name, func(t *testing.T) {
			d := openState(dir, diskFile{path: filepath.Join(t.TempDir(), "x.cfg")})
			if s, err := d.load(); err != nil || s.pools != nil || s.file != nil {
				t.Errorf("without a file: %v, %v", s, err)
			}
			s := pool.Server{Addr: netip.MustParseAddrPort("10.0.1.1:80"), State: pool.Up}
			s.Host, s.Weight, s.Backup, s.Zone, s.MaxConn, s.SlowStart = "fe1.example", 7, true, "a", 9, time.Minute
			s.Key, s.Tags = "fe1", "canary=true"
			services := map[string]SavedPool{"a": {Index: 7, Hosts: []pool.Member{{Key: "fe1", Server: s}}}}
			if err := d.save(new(poolEncoder).encode(services), []byte("file\n")); err != nil {
				t.Fatal(err)
			}
			services["a"].Hosts[0].Server.Host = ""
			saved, err := d.load()
			if err != nil || dir != "" && string(saved.file) != "file\n" {
				t.Fatalf("%q, %v", saved.file, err)
			}
			if got := saved.pools["a"]; got.Index != 7 || !slices.Equal(got.Hosts, services["a"].Hosts) {
				t.Errorf("got %+v", got)
			}
			if err := d.pools.write([]byte(`{"services":{"a":{"hosts":[
				{"key":"fe1","value":"10.0.1.1:80"},{"key":"fe2","value":"*:80\nx"},{"key":"fe3","value":"fe1.example:80"},
				{"key":"f e","value":"10.0.1.1:80"}]}}}`)); err != nil {
				t.Fatal(err)
			}
			if saved, err = d.load(); err != nil || len(saved.pools["a"].Hosts) != 1 {
				t.Errorf("a damaged file: %v, %v", saved.pools, err)
			}
			if err := d.pools.write([]byte(`{"services":`)); err != nil {
				t.Fatal(err)
			}
			if saved, err = d.load(); err == nil || saved.pools != nil || dir != "" && saved.file == nil {
				t.Errorf("half a file: %v, %v", saved, err)
			}
		})
	}
}

// Whatever it has encoded before, the encoder writes what package json writes.
func TestPoolEncoder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var e poolEncoder
	services := map[string]SavedPool{}
	for range 2000 {
		name := []string{"a", "b", "a<remote>", `"`}[random.IntN(4)]
		saved := services[name]
		switch random.IntN(4) {
		case 0:
			saved.Index = random.Uint64()
		case 1:
			saved.Hosts = saved.Hosts[:random.IntN(len(saved.Hosts)+1)]
		default:
			s := pool.Server{Addr: netip.MustParseAddrPort("10.0.1.1:80"), State: pool.Up, Weight: 1 + random.IntN(3)}
			saved.Hosts = append(slices.Clone(saved.Hosts[random.IntN(len(saved.Hosts)+1):]), pool.Member{Key: "fe1", Server: s})
		}
		if services[name] = saved; random.IntN(5) == 0 {
			delete(services, name)
		}
		if random.IntN(4) == 0 { // Several changes come together.
			continue
		}
		form := savedForm{Services: map[string]savedPoolForm{}}
		for name, saved := range services {
			form.Services[name] = savedPoolForm{saved.Index, hostForms(saved.Hosts), saved.Prefix, nil}
		}
		if got, want := string(e.encode(services)), string(toJSON(form))+"\n"; got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

// Whatever content is expected, reread returns the one on the disk.
func TestReread(t *testing.T) {
	f, long := diskFile{path: filepath.Join(t.TempDir(), "x.cfg")}, bytes.Repeat([]byte("line\n"), 20000)
	short := long[:len(long)-1]
	texts := [][]byte{nil, {}, long[:5], long[:32<<10], short, long, slices.Concat([]byte("x"), long[1:]), slices.Concat(short, []byte("x"))}
	for i, want := range texts {
		if want != nil {
			if err := os.WriteFile(f.path, want, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for j, known := range texts {
			if got, err := f.reread(known); err != nil || !bytes.Equal(got, want) || (got == nil) != (want == nil) {
				t.Errorf("text %d, expecting %d: %d bytes, %v", i, j, len(got), err)
			}
		}
	}
}
