package haproxyapi

import "strings"

const (
	// GenerationVariable is the variable by which a worker tells which structure it has loaded.
	GenerationVariable = "proc.rollcall_gen"
	// CmdGeneration asks for it.
	CmdGeneration = "get var " + GenerationVariable
)

// ParseGeneration reads the reply to get var: "proc.rollcall_gen: type=str value=<0123456789abcdef>". It returns "" for
// a process without the variable, or with one of another type.
func ParseGeneration(reply string) (string, error) {
	text, ok := Line(reply)
	if value, found := strings.CutPrefix(text, GenerationVariable+": type=str value=<"); ok && found {
		if generation, found := strings.CutSuffix(value, ">"); found {
			return generation, nil
		}
	}
	if ok && (text == "Variable not found." || text == GenerationVariable+": undefined") {
		return "", nil
	}
	return "", &ReplyError{Command: CmdGeneration, Reply: reply}
}
