package reports

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"
)

func TestParseAbout(t *testing.T) {
	addr := netip.MustParseAddrPort("10.0.1.1:80")
	r := Report{Version: 1, Name: `"hosts":[ "fe1 `, Failing: []netip.AddrPort{addr}}
	for _, key := range []string{"fe1", "fe10", "zone/fe1", RemoteKey + "fe1", "fe1"} {
		r.Hosts = append(r.Hosts, Host{Key: key, Addr: addr, State: "up", Hash: Unknown})
	}
	for _, key := range []string{"fe1", "zone/fe1", "fe2", ""} {
		want := r
		want.Hosts = slices.DeleteFunc(slices.Clone(r.Hosts), func(h Host) bool { return h.Key != key })
		if got, err := ParseAbout(r.Text(), key); err != nil || !got.Equal(want) {
			t.Errorf("%q: %+v, %v", key, got, err)
		}
	}
}

// Equal names the fields one by one, so a new one must be added there.
func TestEqualSeesEachField(t *testing.T) {
	for field := range reflect.TypeFor[Report]().Fields() {
		if !field.IsExported() { // It is no part of what lbsync writes.
			continue
		}
		var r Report
		switch v := reflect.ValueOf(&r).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Int:
			v.SetInt(1)
		case reflect.String:
			v.SetString("x")
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case reflect.Map:
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
		default:
			v.Set(reflect.ValueOf(time.Now()))
		}
		if same := r; r.Equal(Report{}) || !r.Equal(same) {
			t.Errorf("%s is not compared", field.Name)
		}
	}
}
