// Package yamlfile reads YAML files as people save them, within limits of size and depth, and says in plain words what is wrong with one
// and where.
package yamlfile

import (
	"cmp"
	"errors"
	"reflect"
	"slices"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/scanner"
	"github.com/goccy/go-yaml/token"

	"rollcall/internal/base/text"
)

const severalDocuments = "more than one YAML document"

// A Document is the content of a file.
type Document struct {
	// Body is nil if the file has nothing but comments.
	Body ast.Node

	name    string
	anchors anchors
}

// Parse reads a file with one document, or none, in whatever encoding the editor has saved it; name stands for the file in errors.
// The top-level keys in additive may be repeated, and their lists add up.
func Parse(name string, content []byte, additive ...string) (*Document, error) {
	if len(content) > maxBytes {
		return nil, tooLarge(name)
	}
	source := string(text.UTF8(content))
	if err := checkMarks(name, source); err != nil {
		return nil, err
	}
	tokens := tokenize(source)
	if err := checkNesting(name, tokens); err != nil {
		return nil, err
	}
	if err := checkCharacters(name, source, tokens); err != nil {
		return nil, err
	}
	markRepeats(tokens, additive)
	file, err := parser.Parse(tokens, 0)
	if err != nil {
		return nil, fault(name, err)
	}
	docs := slices.DeleteFunc(file.Docs, func(d *ast.DocumentNode) bool {
		return d.Body == nil || d.Body.Type() == ast.CommentType || d.Body.Type() == ast.DirectiveType
	})
	switch len(docs) {
	case 0:
		return &Document{name: name}, nil
	case 1:
		d := &Document{Body: docs[0].Body, name: name, anchors: anchorsOf(docs[0].Body)}
		return d, cmp.Or(d.mergeRepeats(), checkAliases(name, d.Body, d.anchors))
	}
	return nil, At(name, docs[1].Body.GetToken(), severalDocuments)
}

// tokenize stops after the first invalid token, which the parser reports. The library's lexer would continue, with a token for each byte.
func tokenize(source string) (tokens token.Tokens) {
	var s scanner.Scanner
	s.Init(source)
	for {
		more, err := s.Scan()
		tokens.Add(more...)
		if err != nil {
			return tokens
		}
	}
}

// Decode fills a struct that has a field for each key that may be there.
//
// A key without a value counts as missing, and is returned unless it is a mere heading of a list or a section.
func (d *Document) Decode(to any) ([]Unset, error) {
	if d.Body == nil {
		return nil, nil
	}
	w := walker{Document: d, seen: map[*token.Token]bool{}}
	w.value(&d.Body, reflect.TypeOf(to).Elem())
	if err := yaml.NodeToValue(d.Body, to, yaml.Strict()); err != nil {
		return nil, fault(d.name, err)
	}
	return w.unset, errors.Join(w.faults...)
}
