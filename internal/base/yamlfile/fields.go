package yamlfile

import (
	"log/slog"
	"reflect"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"rollcall/internal/base/text"
)

// An Unset is a key without a value.
type Unset struct {
	Key string
	// Warning says that, with the place.
	Warning *Error
}

// A walker goes through a document beside the type that it is decoded into. What does not fit that type is left to the decoder.
type walker struct {
	*Document
	unset  []Unset
	faults []error
	seen   map[*token.Token]bool // keys in unset: an alias leads to them again
}

// value visits the value at a place of the document, which it may replace by an equal one.
func (w *walker) value(place *ast.Node, typ reflect.Type) {
	for typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	if anchor, ok := (*place).(*ast.AnchorNode); ok {
		place = &anchor.Value
	}
	node := w.resolve(*place)
	if node.Type() != ast.NullType && reflect.PointerTo(typ).Implements(reflect.TypeFor[yaml.BytesUnmarshaler]()) {
		*place = detach(node)
		return
	}
	switch n := node.(type) {
	case *ast.IntegerNode:
		if number := text.Decimal(n.Token.Value); number != n.Token.Value && typ.ConvertibleTo(reflect.TypeFor[int]()) {
			*place = ast.Integer(token.New(number, number, n.Token.Position))
		}
	case *ast.MappingNode:
		for _, entry := range n.Values {
			w.entry(entry, typ)
		}
	case *ast.SequenceNode:
		for i := 0; i < len(n.Values) && typ.Kind() == reflect.Slice; i++ {
			w.value(&n.Values[i], typ.Elem())
		}
	}
}

// resolve returns the value behind anchors and aliases. [checkAliases] has refused loops.
func (w *walker) resolve(node ast.Node) ast.Node {
	switch n := node.(type) {
	case *ast.AnchorNode:
		return w.resolve(n.Value)
	case *ast.AliasNode:
		if values := w.anchors[n.Value.GetToken().Value]; len(values) > 0 {
			return w.resolve(values[len(values)-1])
		}
	}
	return node
}

// detach copies a scalar without the links to its neighbours. For each value that unmarshals itself, the decoder goes through all tokens
// that it can reach, which would take quadratic time.
func detach(node ast.Node) ast.Node {
	if node.Type() == ast.AliasType {
		return node // It has no anchor, which the decoder reports.
	}
	tk := node.GetToken()
	return ast.String(token.String(tk.Value, tk.Value, tk.Position))
}

// entry visits a key of a struct or a map.
func (w *walker) entry(entry *ast.MappingValueNode, of reflect.Type) {
	if entry.Key.IsMergeKey() {
		w.value(&entry.Value, of)
		return
	}
	key := entry.Key.GetToken()
	typ, known := typeOf(of, key.Value)
	switch value := w.resolve(entry.Value); {
	case of.Kind() == reflect.Struct && !known && isLiteral(entry.Key): // The decoder would silently drop the whole mapping.
		w.faults = append(w.faults, At(w.name, key, "unknown field %q", key.Value))
	case !known:
	case value.Type() == ast.NullType:
		w.empty(key, typ.Kind())
	default:
		w.value(&entry.Value, typ)
	}
}

// isLiteral reports whether YAML takes a key for something else than a text.
func isLiteral(key ast.Node) bool {
	t := key.Type()
	return t == ast.IntegerType || t == ast.FloatType || t == ast.BoolType || t == ast.NullType
}

// typeOf returns the type of the value at a key of a struct or a map.
func typeOf(of reflect.Type, key string) (reflect.Type, bool) {
	switch of.Kind() {
	case reflect.Interface:
		return of, true
	case reflect.Map:
		return of.Elem(), true
	case reflect.Struct:
		for field := range of.Fields() {
			name, option, _ := strings.Cut(field.Tag.Get("yaml"), ",")
			if option != "inline" && name == key {
				return field.Type, true
			}
			if option == "inline" {
				if inner, found := typeOf(field.Type, key); found {
					return inner, true
				}
			}
		}
	default: // Other types have no keys.
	}
	return nil, false
}

// empty records a key without a value.
func (w *walker) empty(key *token.Token, kind reflect.Kind) {
	if w.seen[key] || kind == reflect.Struct || kind == reflect.Map || kind == reflect.Slice {
		return
	}
	w.seen[key] = true
	w.unset = append(w.unset, Unset{key.Value, At(w.name, key, "%s has no value: set one, or remove the key", key.Value)})
}

// Warn logs keys without a value in one line of bounded length.
func Warn(log *slog.Logger, unset []Unset) {
	const most = 10
	var places []string
	for _, u := range unset[:min(len(unset), most)] {
		places = append(places, u.Warning.Error())
	}
	if len(unset) > 0 {
		log.Warn("the file has keys without a value", "count", len(unset), "keys", strings.Join(places, "; "))
	}
}
