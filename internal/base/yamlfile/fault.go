package yamlfile

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// An Error is one fault of a file and its place.
type Error struct {
	File    string
	Line    int // From 1; 0 when the fault has no place.
	Column  int // From 1.
	Message string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %s", e.File, e.Message)
	}
	return fmt.Sprintf("%s:%d:%d: %s", e.File, e.Line, e.Column, e.Message)
}

// At returns a fault at a token of a file.
func At(name string, tk *token.Token, format string, args ...any) *Error {
	e := &Error{File: name, Message: fmt.Sprintf(format, args...)}
	if tk != nil && tk.Position != nil {
		e.Line, e.Column = tk.Position.Line, tk.Position.Column
	}
	return e
}

// fault puts an error of the YAML decoder in the words of the file. It never quotes a value, which may be a secret.
func fault(name string, err error) *Error {
	e, ok := errors.AsType[yaml.Error](err)
	if !ok {
		return &Error{File: name, Message: "invalid YAML"}
	}
	tk := e.GetToken()
	fault := At(name, tk, "%s", e.GetMessage())
	if strings.HasPrefix(fault.Message, "found character '\t'") {
		fault.Message = "found a tab; indent with spaces"
	}
	if wanted := wants(err); wanted != "" {
		fault.Message = keyOf(tk) + " must be " + wanted
	}
	// In {a: [http://host:80]}, the decoder takes host:80 for a key and its value.
	if e, ok := errors.AsType[*yaml.TypeError](err); ok && e.SrcType != nil && e.SrcType.Kind() == reflect.Map && e.DstType.Kind() == reflect.String {
		fault.Message = "a string that contains a colon must be quoted here"
	}
	return fault
}

var (
	nodes = map[ast.NodeType]string{ast.SequenceType: "a list, such as [a, b]", ast.MappingType: "a mapping, such as {a: b}"}
	kinds = map[reflect.Kind]string{reflect.Bool: "true or false", reflect.Int: "a whole number", reflect.Uint16: "a whole number", reflect.String: "a string"}
)

// wants says what should stand in the place of a value of a wrong type. It is empty for other errors.
func wants(err error) string {
	if e, ok := errors.AsType[*yaml.UnexpectedNodeTypeError](err); ok {
		return nodes[e.Expected]
	}
	if e, ok := errors.AsType[*yaml.OverflowError](err); ok {
		return fmt.Sprintf("a whole number up to %d", uint64(1)<<e.DstType.Bits()-1)
	}
	if e, ok := errors.AsType[*yaml.TypeError](err); ok {
		return kinds[e.DstType.Kind()]
	}
	return ""
}

// keyOf returns the key whose value begins with a token.
func keyOf(tk *token.Token) string {
	if tk != nil && tk.Prev != nil && tk.Prev.Type == token.MappingValueType && tk.Prev.Prev != nil {
		return tk.Prev.Prev.Value
	}
	return "this"
}
