package nginxconf

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	// token matches a comment, a character that ends a directive, or a word. Inside a word, '#', '}' and quotes have no meaning.
	token = regexp.MustCompile(`#.*|[;{}]|"(?s:\\.|[^"\\])*"|'(?s:\\.|[^'\\])*'|(?:\$\{|(?s:\\.)|[^ \t\r\n;{\\])+`)
	// luaToken matches a brace, or a comment or string of Lua, in which braces do not count.
	luaToken = regexp.MustCompile(`(?:--)?\[\[(?s:.*?)\]\]|(?:--)?\[=+\[(?s:.*?)\]=+\]|--.*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|[{}]`)
)

// maxDepth limits blocks within blocks.
const maxDepth = 100

// A parser has read a file up to a byte.
type parser struct {
	file *File
	at   int
}

// parse returns a directive whose block is all of a file.
func parse(file *File) (*Directive, error) {
	block, err := (&parser{file: file}).block(0)
	return &Directive{Words: []string{""}, Block: block, File: file, End: len(file.Text)}, err
}

// next returns the next match, or nothing at the end of the file.
func (p *parser) next(form *regexp.Regexp) string {
	found := form.FindStringIndex(p.file.Text[p.at:])
	if found == nil {
		p.at = len(p.file.Text)
		return ""
	}
	start := p.at + found[0]
	p.at += found[1]
	return p.file.Text[start:p.at]
}

// nextToken is next(token). It finds plain words without the regular expression, since lbsync's file may have 100,000 of them.
func (p *parser) nextToken() string {
	rest := strings.TrimLeft(p.file.Text[p.at:], " \t\r\n")
	end := strings.IndexAny(rest, " \t\r\n;{}#$\\\"'")
	if end < 0 || !strings.ContainsRune(" \t\r\n;{", rune(rest[end])) {
		return p.next(token)
	}
	end = max(end, 1) // ';' and '{' are tokens themselves.
	p.at = len(p.file.Text) - len(rest) + end
	return rest[:end]
}

// block reads directives up to the end of the block or the file.
func (p *parser) block(depth int) (found []*Directive, err error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("%s has blocks nested more than %d deep", p.file.Path, maxDepth)
	}
	for d := (&Directive{File: p.file}); ; {
		switch word := p.nextToken(); {
		case word == "" || word == "}":
			return found, nil
		case word[0] == '#':
		case word != ";" && word != "{":
			if len(d.Words) == 0 {
				d.Start = p.at - len(word)
			}
			d.Words, d.Written = append(d.Words, strings.Trim(word, `"'`)), append(d.Written, word)
		case len(d.Words) > 0:
			if word == "{" {
				if d.Block, err = p.body(d, depth+1); err != nil {
					return nil, err
				}
			}
			d.End = p.at
			found, d = append(found, d), &Directive{File: p.file}
		}
	}
}

// body reads what follows the opening brace of a directive. It skips Lua code.
func (p *parser) body(d *Directive, depth int) ([]*Directive, error) {
	if !strings.HasSuffix(d.Name(), "_by_lua_block") {
		return p.block(depth)
	}
	for open := 1; open > 0 && p.at < len(p.file.Text); {
		switch p.next(luaToken) {
		case "{":
			open++
		case "}":
			open--
		}
	}
	return nil, nil
}
