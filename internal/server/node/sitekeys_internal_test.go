package node

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"testing"

	"rollcall/registry/client"
)

func requestFor(keys []string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, client.OpenKeysPath, nil)
	r.PostForm = url.Values{"key": keys}
	return r
}

func TestSiteKeysAreSentOneByOne(t *testing.T) {
	keys := []string{"/a", "/a"}
	for i := range 5000 {
		keys = append(keys, "/"+strconv.Itoa(i))
	}
	w := httptest.NewRecorder()
	sent := -1
	writeSiteKeys(w, requestFor(keys), func(key string) (client.SiteKey, error) {
		if w.Body.Len() == sent {
			t.Fatal("the previous key is still in memory")
		}
		sent = w.Body.Len()
		return client.SiteKey{PEM: key}, errors.New("no")
	})
	var results []client.SiteKey
	err := json.Unmarshal(w.Body.Bytes(), &results)
	isFor := func(result client.SiteKey, key string) bool { return result == client.SiteKey{PEM: key, Error: "no"} }
	if err != nil || !slices.EqualFunc(results, keys, isFor) {
		t.Errorf("%v: %.200s", err, w.Body)
	}
}

func TestRepeatedSiteKeysAreRefused(t *testing.T) {
	var spellings []string
	for i := range 200 {
		spellings = append(spellings, "/"+strconv.Itoa(i)+"/../a")
	}
	for _, keys := range [][]string{slices.Repeat([]string{"/a"}, 200), spellings} {
		w := httptest.NewRecorder()
		writeSiteKeys(w, requestFor(keys), func(string) (client.SiteKey, error) { return client.SiteKey{}, nil })
		if w.Code != http.StatusBadRequest {
			t.Errorf("%s: status %d", keys[0], w.Code)
		}
	}
}
