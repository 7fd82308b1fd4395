package httpapi

import (
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"rollcall/registry"
)

// field is a parameter of the keys API.
type field int

const (
	fieldValue field = iota
	fieldTTL
	fieldDir
	fieldPrevExist
	fieldPrevValue
	fieldPrevIndex
	fieldRefresh
	fieldNoValueOnSuccess
	fieldRecursive
	fieldSorted
	fieldQuorum
	fieldWait
	fieldWaitIndex
	fieldStream
	nFields
)

var fieldNames = [nFields]string{
	"value", "ttl", "dir", "prevExist", "prevValue", "prevIndex", "refresh", "noValueOnSuccess",
	"recursive", "sorted", "quorum", "wait", "waitIndex", "stream",
}

var fieldByName = func() map[string]field {
	byName := make(map[string]field, nFields)
	for f, name := range fieldNames {
		byName[name] = field(f)
	}
	return byName
}()

// form holds the raw parameters of a request. Of a parameter given twice the first
// counts; the body comes before the query. Unknown parameters are passed over.
type form struct {
	values [nFields]string
	given  [nFields]bool
	// other, if not nil, gets each parameter that is unknown.
	other func(name, value string)
}

var errSemicolon = errors.New("invalid semicolon separator in query")

// add reads URL-encoded pairs. It goes on after a malformed pair and returns the
// error that [url.ParseQuery] would: a semicolon, else the first bad escape.
func (f *form) add(query string) error {
	var worst error
	for query != "" {
		var pair string
		pair, query, _ = strings.Cut(query, "&")
		if err := f.addPair(pair); worst == nil || errors.Is(err, errSemicolon) {
			worst = err
		}
	}
	return worst
}

func (f *form) addPair(pair string) error {
	if pair == "" {
		return nil
	}
	if strings.Contains(pair, ";") {
		return errSemicolon
	}
	name, value, _ := strings.Cut(pair, "=")
	name, err := unescape(name)
	if err != nil {
		return err
	}
	if value, err = unescape(value); err != nil {
		return err
	}
	id, known := fieldByName[name]
	switch {
	case known && !f.given[id]:
		f.values[id], f.given[id] = value, true
	case !known && f.other != nil:
		f.other(name, value)
	}
	return nil
}

func unescape(s string) (string, error) {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s, nil
	}
	return url.QueryUnescape(s)
}

// bodies is a pool of buffers for request bodies of ordinary size.
var bodies = sync.Pool{New: func() any { b := make([]byte, 0, 512); return &b }}

// read reads the parameters of a request from its query and, for writes, from the form in its body. etcd takes a write
// whose parameters got lost for one of an empty value, and removes a key whatever the condition in the body of the DELETE
// says. Here such a write is refused.
func (f *form) read(w http.ResponseWriter, r *http.Request, maxBody int64) error {
	var emptyForm bool // go-etcd sets an empty value by it
	var err error
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		emptyForm, err = f.readBody(w, r, maxBody)
	}
	if e := f.add(r.URL.RawQuery); err == nil {
		err = e
	}
	creates := r.Method == http.MethodPut || r.Method == http.MethodPost
	if err == nil && creates && !emptyForm && f.given == [nFields]bool{} {
		err = errNoParameters
	}
	return err
}

var errNoParameters = errors.New("no known parameter in the body or the query; send a form such as value=10.0.0.1 (a redirect may have dropped the body)")

const formType = "application/x-www-form-urlencoded"

// readBody reads the form in a body, and tells whether it is one without any parameter. Any other body is refused.
func (f *form) readBody(w http.ResponseWriter, r *http.Request, maxBody int64) (empty bool, err error) {
	buf := bodies.Get().(*[]byte)
	defer bodies.Put(buf)
	body, err := appendAll((*buf)[:0], http.MaxBytesReader(w, r.Body, maxBody))
	if cap(body) <= 1<<16 {
		*buf = body
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return false, fmt.Errorf("the request body was truncated after %d bytes", len(body))
	}
	if err != nil {
		return false, err
	}
	isForm := hasFormType(r)
	if len(body) == 0 {
		return isForm, nil
	}
	if !isForm {
		return false, fmt.Errorf("the body is not a form: its Content-Type is %q and must be %s, as curl -d sends it",
			r.Header.Get("Content-Type"), formType)
	}
	return false, f.add(string(body))
}

// hasFormType tells whether a request's Content-Type is that of forms.
func hasFormType(r *http.Request) bool {
	ct := r.Header.Get("Content-Type")
	if ct == formType {
		return true
	}
	kind, _, err := mime.ParseMediaType(ct)
	return err == nil && kind == formType
}

// appendAll is io.ReadAll into a buffer.
func appendAll(b []byte, r io.Reader) ([]byte, error) {
	for {
		if len(b) == cap(b) {
			b = append(b, 0)[:len(b)]
		}
		n, err := r.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		if errors.Is(err, io.EOF) {
			return b, nil
		}
		if err != nil {
			return b, err
		}
	}
}

// params are a request's parameters, checked.
type params struct {
	value, prevValue     string
	prevIndex, waitIndex uint64
	ttl                  time.Duration // as in registry.PutOptions
	exist                registry.Presence

	recursive, wait, dir, quorum, stream bool
	noValueOnSuccess, refresh            bool
}

// checker collects params from a form and keeps the first error.
type checker struct {
	form *form
	err  *registry.Error
}

// check converts a form. Every field is checked whatever the method, in etcd's
// order, since of several bad fields the first is answered.
func (f *form) check(method string) (params, *registry.Error) {
	c := checker{form: f}
	p := params{value: f.values[fieldValue], prevValue: f.values[fieldPrevValue]}
	p.prevIndex = c.index(fieldPrevIndex)
	p.waitIndex = c.index(fieldWaitIndex)
	p.recursive = c.boolean(fieldRecursive, quoted)
	c.boolean(fieldSorted, quoted) // listings are always sorted
	p.wait = c.boolean(fieldWait, quoted)
	p.dir = c.boolean(fieldDir, quoted)
	p.quorum = c.boolean(fieldQuorum, quoted)
	p.stream = c.boolean(fieldStream, quoted)
	if p.wait && method != http.MethodGet {
		c.fail(registry.CodeInvalidField, `"wait" can only be used with GET requests`)
	}
	if f.given[fieldPrevValue] && p.prevValue == "" {
		c.fail(registry.CodePrevValueNeeded, `"prevValue" cannot be empty`)
	}
	p.noValueOnSuccess = c.boolean(fieldNoValueOnSuccess, quoted)
	p.ttl = c.ttl()
	if f.given[fieldPrevExist] {
		p.exist = registry.MustNotExist
		if c.boolean(fieldPrevExist, bare) {
			p.exist = registry.MustExist
		}
	}
	if p.refresh = c.boolean(fieldRefresh, bare); p.refresh {
		c.refresh()
	}
	return p, c.err
}

func (c *checker) fail(code registry.Code, cause string) {
	if c.err == nil {
		c.err = &registry.Error{Code: code, Cause: cause}
	}
}

// etcd quotes the name of a bad field in some messages and not in others.
const (
	quoted = `invalid value for "%s"`
	bare   = `invalid value for %s`
)

func (c *checker) boolean(id field, message string) bool {
	if !c.form.given[id] {
		return false
	}
	b, err := strconv.ParseBool(c.form.values[id])
	if err != nil {
		c.fail(registry.CodeInvalidField, fmt.Sprintf(message, fieldNames[id]))
	}
	return b
}

func (c *checker) index(id field) uint64 {
	if !c.form.given[id] {
		return 0
	}
	i, err := strconv.ParseUint(c.form.values[id], 10, 64)
	if err != nil {
		c.fail(registry.CodeIndexNaN, fmt.Sprintf(quoted, fieldNames[id]))
	}
	return i
}

// lastSecond is the last second that etcd's clock can count to, in the year 2262. A
// lease that ends later has no end, there and here.
const lastSecond = math.MaxInt64 / int64(time.Second)

func (c *checker) ttl() time.Duration {
	text := c.form.values[fieldTTL]
	if text == "" {
		return 0
	}
	seconds, err := strconv.ParseUint(text, 10, 64)
	switch {
	case err != nil:
		c.fail(registry.CodeTTLNaN, `invalid value for "ttl"`)
		return 0
	case seconds == 0:
		return registry.EndAtOnce
	case seconds > 1<<32 && seconds > uint64(lastSecond-time.Now().Unix()):
		return 0
	default:
		return time.Duration(seconds) * time.Second
	}
}

func (c *checker) refresh() {
	if c.form.values[fieldValue] != "" {
		c.fail(registry.CodeRefreshValue, "A value was provided on a refresh")
	}
	if c.form.values[fieldTTL] == "" {
		c.fail(registry.CodeRefreshTTL, "No TTL value set")
	}
}
