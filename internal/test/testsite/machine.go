package testsite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A Machine is a directory that stands for the root of a file system. Its methods take paths below that, or results of [Machine.Path].
type Machine struct {
	Name string
	root string
	site *Site
	// enter precedes its set-up and its services, if it has a network of its own.
	enter []string
}

const clientFile = "etc/rollcall/client.yaml"

func (s *Site) newMachine(name string) (*Machine, error) {
	m := &Machine{Name: name, root: filepath.Join(s.dir, name), site: s}
	if err := os.Mkdir(m.root, 0o755); err != nil {
		return nil, err
	}
	return m, errors.Join(os.Mkdir(m.Path("run"), 0o755), os.MkdirAll(m.Path("var/log"), 0o755))
}

// Path returns the absolute path of a file.
func (m *Machine) Path(name string) string {
	return filepath.Join(m.root, strings.TrimPrefix(name, m.root))
}

// Write replaces a file atomically. Unlike an editor, it does not wait for the disk.
func (m *Machine) Write(name, text string) error {
	path, draft := m.Path(name), m.Path("run/"+filepath.Base(name)+".new")
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(draft, []byte(text), 0o644)); err != nil {
		return err
	}
	return os.Rename(draft, path)
}

// Edit replaces the first occurrence of a text in a file. It fails if the file lacks the text.
func (m *Machine) Edit(name, old, replacement string) error {
	text, err := os.ReadFile(m.Path(name))
	if err != nil {
		return err
	}
	if !strings.Contains(string(text), old) {
		return fmt.Errorf("%s does not have %q", m.Path(name), old)
	}
	return m.Write(name, strings.Replace(string(text), old, replacement, 1))
}

// configure merges YAML into a file.
func (m *Machine) configure(name, settings string) error {
	text, err := os.ReadFile(m.Path(name))
	var file, change yaml.Node
	if err := errors.Join(err, yaml.Unmarshal(text, &file), yaml.Unmarshal([]byte(settings), &change)); err != nil {
		return fmt.Errorf("set %s in %s: %w", settings, name, err)
	}
	if len(change.Content) == 0 {
		return nil
	}
	merge(file.Content[0], change.Content[0])
	if text, err = yaml.Marshal(&file); err != nil {
		return err
	}
	return m.Write(name, string(text))
}

// merge merges mappings by key, and a list of one mapping into the first item. Null removes a key. Any other value replaces the present one.
func merge(into, change *yaml.Node) {
	switch {
	case into.Kind == yaml.MappingNode && change.Kind == yaml.MappingNode:
		for pair := range slices.Chunk(change.Content, 2) {
			mergeKey(into, pair[0], pair[1])
		}
	case into.Kind == yaml.SequenceNode && len(into.Content) > 0 && len(change.Content) == 1 && change.Content[0].Kind == yaml.MappingNode:
		merge(into.Content[0], change.Content[0])
	default:
		*into = *change
	}
}

func mergeKey(into, key, value *yaml.Node) {
	at := 0
	for at < len(into.Content) && into.Content[at].Value != key.Value {
		at += 2
	}
	if at == len(into.Content) {
		into.Content = append(into.Content, key, &yaml.Node{})
	}
	if merge(into.Content[at+1], value); value.Tag == "!!null" {
		into.Content = slices.Delete(into.Content, at, at+2)
	}
}

// Command prepares a command of the program with the machine's client settings.
func (m *Machine) Command(ctx context.Context, args ...string) *exec.Cmd {
	return m.command(ctx, append([]string{m.site.options.Program}, args...))
}

func (m *Machine) command(ctx context.Context, argv []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = m.environment()
	return cmd
}

// environment keeps the settings of the real machine from applying.
func (m *Machine) environment() []string {
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ROLLCALL_") })
	inherited = append(inherited, m.site.options.Env...)
	return append(inherited, "ROLLCALL_CLIENT_CONFIG="+m.Path(clientFile), "GORACE=atexit_sleep_ms=0")
}
