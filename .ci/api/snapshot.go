package main

import (
	"fmt"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	module = "rollcall/"
	// foreign starts the names of other modules' types. Only their identity counts.
	foreign = "Foreign_"
)

// snapshot returns the API of a tree as the declarations of one Go package, in which lbsync/guard.Cause is Lbsync_guard_Cause.
// It is one package because apidiff follows a type that has moved behind an alias only within a package.
func snapshot(tree string) (string, error) {
	public, err := load(tree)
	if err != nil {
		return "", err
	}
	f := flattener{packages: map[string]*types.Package{}, aliased: map[types.Object]bool{}, seen: map[types.Object]bool{}}
	for _, pkg := range public {
		for _, name := range pkg.Scope().Names() {
			if obj := pkg.Scope().Lookup(name); obj.Exported() {
				f.addRoot(obj)
			}
		}
	}
	for i := 0; i < len(f.queue); i++ {
		f.declare(f.queue[i])
	}
	return "// Written by make record-release. Do not edit.\npackage api\n" + f.out.String(), nil
}

// A flattener writes declarations, and those of the types that they mention.
type flattener struct {
	packages map[string]*types.Package // by path
	aliased  map[types.Object]bool     // types with an exported name, perhaps in another package
	seen     map[types.Object]bool
	queue    []types.Object
	out      strings.Builder
}

func (f *flattener) addRoot(obj types.Object) {
	f.name(obj)
	if _, isType := obj.(*types.TypeName); isType {
		if named, ok := types.Unalias(obj.Type()).(*types.Named); ok {
			f.aliased[named.Obj()] = true
		}
	}
}

func (f *flattener) printf(format string, args ...any) { fmt.Fprintf(&f.out, format+"\n", args...) }

var (
	nonLetter = regexp.MustCompile(`\W`)
	qualified = regexp.MustCompile(`«(.*?)»\.(\w+)`)
	// The compiler gives such names to the unnamed results of some functions.
	generated = regexp.MustCompile(`#rv\d+`)
)

// name returns the name of an object in the snapshot, and queues its declaration. It is exported if programs can spell it.
func (f *flattener) name(obj types.Object) string {
	if !f.seen[obj] {
		f.seen[obj], f.queue = true, append(f.queue, obj)
	}
	path, isOurs := strings.CutPrefix(obj.Pkg().Path(), module)
	name := nonLetter.ReplaceAllString(path, "_") + "_" + obj.Name()
	switch {
	case !isOurs:
		return foreign + name
	case obj.Exported() && !isInternal(obj.Pkg().Path()):
		return strings.ToUpper(name[:1]) + name[1:]
	}
	return name
}

// text spells a type with the names of the snapshot.
func (f *flattener) text(t types.Type) string {
	text := types.TypeString(t, func(pkg *types.Package) string {
		f.packages[pkg.Path()] = pkg
		return "«" + pkg.Path() + "»"
	})
	return qualified.ReplaceAllStringFunc(generated.ReplaceAllString(text, "_"), func(name string) string {
		parts := qualified.FindStringSubmatch(name)
		return f.name(f.packages[parts[1]].Scope().Lookup(parts[2]))
	})
}

func (f *flattener) signature(fn types.Object) string {
	return strings.TrimPrefix(f.text(fn.Type()), "func")
}

func (f *flattener) declare(obj types.Object) {
	switch obj := obj.(type) {
	case *types.Const:
		f.declareConst(obj)
	case *types.Var:
		f.printf("var %s %s", f.name(obj), f.text(obj.Type()))
	case *types.Func:
		f.printf("func %s%s {}", f.name(obj), f.signature(obj))
	case *types.TypeName:
		if obj.IsAlias() {
			f.printf("type %s = %s", f.text(obj.Type()), f.text(types.Unalias(obj.Type())))
		} else {
			f.declareType(obj.Type().(*types.Named))
		}
	}
}

func (f *flattener) declareConst(c *types.Const) {
	basic, value := c.Type().Underlying().(*types.Basic), c.Val().ExactString()
	switch {
	case basic.Info()&types.IsFloat != 0:
		value = "1.0 * " + value // The exact value is a fraction.
	case basic.Kind() == types.UntypedRune:
		value = `'\x00' + ` + value
	}
	if basic.Info()&types.IsUntyped == 0 {
		value = f.text(c.Type()) + "(" + value + ")"
	}
	f.printf("const %s = %s", f.name(c), value)
}

// declareType leaves out the members of other modules' types, and of internal types that have no exported alias.
func (f *flattener) declareType(t *types.Named) {
	path := t.Obj().Pkg().Path()
	if !strings.HasPrefix(path, module) || isInternal(path) && !f.aliased[t.Obj()] {
		f.printf("type %s %s", f.text(t), opaque(t))
		return
	}
	switch u := t.Underlying().(type) {
	case *types.Interface:
		f.declareInterface(t, u)
		return
	case *types.Struct:
		f.declareStruct(t, u)
	default:
		f.printf("type %s %s", f.text(t), f.text(u))
	}
	f.declareMethods(t)
}

// opaque returns a type without members that can be used wherever t can.
func opaque(t types.Type) string {
	if basic, ok := t.Underlying().(*types.Basic); ok {
		return basic.Name()
	}
	if types.Comparable(t) {
		return "struct{}"
	}
	return "struct{ _ func() }"
}

// declareInterface lists the methods of embedded interfaces too.
func (f *flattener) declareInterface(t *types.Named, u *types.Interface) {
	if !u.IsMethodSet() {
		f.printf("type %s %s", f.text(t), f.text(u))
		return
	}
	f.printf("type %s interface {", f.text(t))
	for m := range u.Methods() {
		f.printf("\t%s%s", m.Name(), f.signature(m))
	}
	f.printf("}")
}

// declareStruct keeps promoted fields in an embedded struct, because a composite literal cannot set them.
func (f *flattener) declareStruct(t *types.Named, u *types.Struct) {
	f.printf("type %s struct {", f.text(t))
	f.declareFields(slices.Collect(u.Fields()))
	if !types.Comparable(t) {
		f.printf("\t_ func()")
	}
	if promoted := promotedFields(t); len(promoted) > 0 {
		f.printf("\tpromoted_%[1]s\n}\ntype promoted_%[1]s struct {", f.name(t.Obj()))
		f.declareFields(promoted)
	}
	f.printf("}")
}

func (f *flattener) declareFields(fields []*types.Var) {
	for _, field := range fields {
		if field.Exported() {
			f.printf("\t%s %s", field.Name(), f.text(field.Type()))
		}
	}
}

// promotedFields returns the exported fields that a struct has from the structs that it embeds.
func promotedFields(t types.Type) (promoted []*types.Var) {
	names := map[string]bool{}
	addFieldNames(names, t, map[types.Type]bool{})
	for _, name := range slices.Sorted(maps.Keys(names)) {
		obj, path, _ := types.LookupFieldOrMethod(t, true, nil, name)
		if field, ok := obj.(*types.Var); ok && len(path) > 1 {
			promoted = append(promoted, field)
		}
	}
	return promoted
}

func addFieldNames(names map[string]bool, t types.Type, visited map[types.Type]bool) {
	if pointer, ok := types.Unalias(t).(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if s, ok := t.Underlying().(*types.Struct); ok && !visited[s] {
		visited[s] = true
		for field := range s.Fields() {
			names[field.Name()] = true
			if field.Embedded() {
				addFieldNames(names, field.Type(), visited)
			}
		}
	}
}

// declareMethods includes promoted methods.
func (f *flattener) declareMethods(t *types.Named) {
	var params []string
	for param := range t.TypeParams().TypeParams() {
		params = append(params, param.Obj().Name())
	}
	name := f.name(t.Obj())
	if params != nil {
		name += "[" + strings.Join(params, ", ") + "]"
	}
	ofValue := types.NewMethodSet(t)
	for selection := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		m, receiver := selection.Obj(), name
		if ofValue.Lookup(m.Pkg(), m.Name()) == nil {
			receiver = "*" + name
		}
		if m.Exported() {
			f.printf("func (%s) %s%s {}", receiver, m.Name(), f.signature(m))
		}
	}
}
