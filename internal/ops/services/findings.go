package services

import (
	"slices"
	"strings"
)

// findings are texts in their order, each with the load balancers or settings that it is about.
type findings []finding

type finding struct {
	subjects []string
	text     string
}

func (all *findings) add(subject, text string) {
	i := slices.IndexFunc(*all, func(f finding) bool { return f.text == text })
	if i < 0 {
		*all = append(*all, finding{[]string{subject}, text})
		return
	}
	(*all)[i].subjects = append((*all)[i].subjects, subject)
}

// lines has each text once, as in "vm6, vm7: is stopped".
func (all *findings) lines() []string {
	var lines []string
	for _, f := range *all {
		lines = append(lines, strings.Join(f.subjects, ", ")+": "+f.text)
	}
	return lines
}
