package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// applicable returns an error for each mutant whose text has changed, and for each named test that is gone. It compiles nothing.
func applicable() error {
	var errs []error
	for _, group := range groups {
		for _, m := range group.mutants {
			errs = append(errs, m.applies())
		}
		for _, args := range group.tests {
			errs = append(errs, testsExist(args))
		}
	}
	return errors.Join(errs...)
}

func (m mutant) applies() error {
	source, err := os.ReadFile(m.file)
	if err != nil {
		return fmt.Errorf("mutant %q: %w", m.name, err)
	}
	if n := strings.Count(string(source), m.old); n != 1 {
		return fmt.Errorf("mutant %q: %s has %q %d times, want once; update internal/test/mutants", m.name, m.file, m.old, n)
	}
	return nil
}

var (
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)
	// alternative matches the parts of a -run pattern between the bars outside parentheses.
	alternative = regexp.MustCompile(`(?:[^|(]|\([^)]*\))+`)
)

// testsExist checks the arguments of a go test: each package has tests, and each alternative of -run matches one. Subtests are not checked.
func testsExist(args []string) error {
	var names []string
	var errs []error
	for _, dir := range args {
		if strings.HasPrefix(dir, "./") {
			found := testsIn(dir)
			if names = append(names, found...); found == nil {
				errs = append(errs, fmt.Errorf("%s has no tests; update internal/test/mutants", dir))
			}
		}
	}
	if i := slices.Index(args, "-run"); i >= 0 {
		for _, pattern := range alternative.FindAllString(args[i+1], -1) {
			test, _, _ := strings.Cut(pattern, "/")
			if !slices.ContainsFunc(names, regexp.MustCompile(test).MatchString) {
				errs = append(errs, fmt.Errorf("no test in %s matches %q; update internal/test/mutants", args[0], test))
			}
		}
	}
	return errors.Join(errs...)
}

func testsIn(dir string) (names []string) {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	check(err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		check(err)
		for _, found := range testFunction.FindAllSubmatch(source, -1) {
			names = append(names, string(found[1]))
		}
	}
	return names
}
