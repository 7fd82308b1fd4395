package yamlfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"rollcall/internal/base/smallfile"
)

// The limits of a file, as in docs/reference/limits.md. Each is checked before the step of the YAML library whose cost it bounds.
const (
	maxBytes = smallfile.Limit
	// maxMarks bounds the tokens, of which the lexer makes at most two for a mark.
	maxMarks = 200_000
	// The parser stores with each value the path to it, so depth and long keys multiply its memory.
	maxDepth     = 32
	maxPathBytes = 512
	// The parser's time is quadratic in the entries of a block, and in documents.
	maxEntries   = 20_000
	maxDocuments = 10
	// maxPairs bounds that time for all blocks together: one may be full, and the others half as costly.
	maxPairs = maxEntries * maxEntries * 3 / 4
	// maxAliased bounds the values that aliases stand for. A text counts once more for each bytesPerValue.
	maxAliased    = 200_000
	bytesPerValue = 64
)

// Read returns the content of a file. It reads no more than a file may have.
func Read(path string) ([]byte, error) {
	content, err := smallfile.Read(path)
	if errors.Is(err, smallfile.LimitError(maxBytes)) {
		return nil, tooLarge(path)
	}
	return content, err
}

func tooLarge(name string) error {
	return &Error{File: name, Message: smallfile.LimitError(maxBytes).Error()}
}

// checkMarks counts the characters at which a token may begin or end.
func checkMarks(name, text string) error {
	marks := 0
	for i := range len(text) {
		next := byte('\n')
		if i+1 < len(text) {
			next = text[i+1]
		}
		switch c := text[i]; {
		case strings.IndexByte("\n[]{},:?&*!|>%\"'", c) >= 0, c == '-' && next <= ' ', c == '\r' && next != '\n':
			marks++
		}
	}
	if marks > maxMarks {
		return &Error{File: name, Message: fmt.Sprintf("the file has %d newlines and punctuation marks; the limit is %d", marks, maxMarks)}
	}
	return nil
}

// A level is a list or a mapping that is open at a token.
type level struct {
	opener    token.Type
	column    int // 0 for a bracket
	entries   int
	pathBytes int // of the keys that lead to its latest entry
}

// nesting follows the structure of a file through its tokens.
type nesting struct {
	levels     []level
	properties int // tags and anchors in a row: each nests the next
	documents  int
	pairs      int // of entries in the same block
}

// checkNesting refuses tokens that the parser would need much memory or time for.
func checkNesting(name string, tokens token.Tokens) error {
	var n nesting
	for _, tk := range tokens {
		n.step(tk)
		if excess := n.excess(); excess != "" {
			return At(name, tk, "%s", excess)
		}
	}
	return nil
}

func (n *nesting) step(tk *token.Token) {
	switch tk.Type {
	case token.TagType, token.AnchorType, token.AliasType:
		n.properties++
		return
	case token.CommentType:
		return
	case token.SequenceStartType, token.MappingStartType:
		n.levels = append(n.levels, level{opener: tk.Type, pathBytes: n.top().pathBytes})
	case token.SequenceEndType, token.MappingEndType:
		n.closeBlocks(0)
		n.levels = n.levels[:max(len(n.levels)-1, 0)]
	case token.CollectEntryType:
		n.closeBlocks(0)
	case token.SequenceEntryType, token.MappingKeyType:
		n.entry(tk.Type, tk.Position.Column, 0)
	case token.MappingValueType:
		key := keyBefore(tk)
		n.entry(tk.Type, key.Position.Column, len(key.Value))
	case token.DocumentHeaderType, token.DocumentEndType:
		n.documents++
	default:
		if previous := tk.PreviousType(); previous == token.AnchorType {
			return // This is the name of the anchor.
		}
	}
	n.properties = 0
}

func keyBefore(colon *token.Token) *token.Token {
	for tk := colon.Prev; tk != nil; tk = tk.Prev {
		if tk.Type != token.CommentType {
			return tk
		}
	}
	return colon
}

func (n *nesting) top() level {
	if len(n.levels) == 0 {
		return level{}
	}
	return n.levels[len(n.levels)-1]
}

// closeBlocks ends the blocks that are indented further than a column, up to the latest bracket.
func (n *nesting) closeBlocks(column int) {
	for n.top().column > column {
		n.levels = n.levels[:len(n.levels)-1]
	}
}

// entry counts a key or a list item.
func (n *nesting) entry(opener token.Type, column, keyBytes int) {
	column = max(column, 1)
	n.closeBlocks(column)
	// A list may stand at the column of its key. The next key ends it.
	if top := n.top(); top.column == column && top.opener != opener && top.opener != token.MappingValueType {
		n.levels = n.levels[:len(n.levels)-1]
	}
	entries := 1
	if top := n.top(); top.column == column && top.opener == opener {
		entries += top.entries
		n.levels = n.levels[:len(n.levels)-1]
	}
	n.pairs += entries
	n.levels = append(n.levels, level{opener: opener, column: column, entries: entries, pathBytes: n.top().pathBytes + keyBytes})
}

// excess says which limit is exceeded; empty for none.
func (n *nesting) excess() string {
	switch top := n.top(); {
	case len(n.levels)+n.properties > maxDepth:
		return fmt.Sprintf("values are nested deeper than the limit of %d levels; check brackets and indentation", maxDepth)
	case top.pathBytes > maxPathBytes:
		return fmt.Sprintf("this key and its parent keys are longer than the limit of %d bytes", maxPathBytes)
	case top.entries > maxEntries:
		return fmt.Sprintf("a list or mapping has more than the limit of %d entries", maxEntries)
	case n.pairs > maxPairs:
		return fmt.Sprintf("several lists or mappings are near the limit of %d entries; together they are too large", maxEntries)
	case n.documents > maxDocuments:
		return severalDocuments
	}
	return ""
}

// anchors are the values of a document that have names. A name may be defined again.
type anchors map[string][]ast.Node

func anchorsOf(body ast.Node) anchors {
	found := anchors{}
	for _, node := range ast.Filter(ast.AnchorType, body) {
		if anchor, ok := node.(*ast.AnchorNode); ok {
			name := anchor.Name.GetToken().Value
			found[name] = append(found[name], anchor.Value)
		}
	}
	return found
}

// expansion counts the values that aliases stand for, and stops at the first fault.
type expansion struct {
	name    string
	anchors anchors
	open    []string // the aliases that lead to the present value
	values  *int
	fault   *error
}

// checkAliases refuses aliases that contain themselves, or that multiply each other.
func checkAliases(name string, body ast.Node, all anchors) (err error) {
	ast.Walk(expansion{name: name, anchors: all, values: new(int), fault: &err}, body)
	return err
}

// Visit implements [ast.Visitor].
func (e expansion) Visit(node ast.Node) ast.Visitor {
	if node == nil || *e.fault != nil {
		return nil
	}
	if len(e.open) > 0 {
		*e.values += 1 + len(node.GetToken().Value)/bytesPerValue
	}
	alias, ok := node.(*ast.AliasNode)
	if !ok {
		return e
	}
	switch target := alias.Value.GetToken().Value; {
	case slices.Contains(e.open, target):
		*e.fault = At(e.name, alias.Start, "alias *%s is part of its own anchor; remove the loop", target)
	case len(e.open) >= maxDepth:
		*e.fault = At(e.name, alias.Start, "aliases are nested deeper than the limit of %d levels", maxDepth)
	default:
		e.open = append(slices.Clip(e.open), target)
		for _, value := range e.anchors[target] {
			ast.Walk(e, value)
		}
	}
	if *e.fault == nil && *e.values > maxAliased {
		*e.fault = At(e.name, alias.Start, "aliases expand to more than the limit of %d values", maxAliased)
	}
	return nil
}
