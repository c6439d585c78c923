package main

import (
	"bytes"
	"encoding/gob"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand"
	"os"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Job is the record of examples/app.db.
type Job struct {
	Kind   string
	Status string
	At     time.Time
}

// Leaf and Nest are the concrete types of interfaces, besides Go's basic types.
type Leaf struct {
	Name string
	N    int
}

type Nest struct {
	Inner any
	Next  *Nest
}

var (
	timeType   = reflect.TypeOf(time.Time{})
	bigType    = reflect.TypeOf(&big.Int{})
	bytesType  = reflect.TypeOf([]byte{})
	anyType    = reflect.TypeOf((*any)(nil)).Elem()
	basicTypes = typesOf(false, 0, int8(0), int64(0), uint16(0), uint64(0), float32(0), 0.0, 0i, "", []byte{})
	namedTypes = typesOf(Leaf{}, Nest{})
	keyTypes   = typesOf("", "", 0, uint64(0), false, [2]int8{}, Leaf{})
)

func typesOf(values ...any) (types []reflect.Type) {
	for _, value := range values {
		types = append(types, reflect.TypeOf(value))
	}
	return types
}

func pick[T any](random *rand.Rand, items ...T) T { return items[random.Intn(len(items))] }

func randomType(random *rand.Rand, depth int) reflect.Type {
	if depth == 0 {
		return pick(random, basicTypes...)
	}
	switch random.Intn(10) {
	case 0:
		return reflect.SliceOf(randomType(random, depth-1))
	case 1:
		return reflect.ArrayOf(1+random.Intn(2), randomType(random, depth-1))
	case 2:
		return reflect.MapOf(pick(random, keyTypes...), randomType(random, depth-1))
	case 3, 4:
		return randomStruct(random, depth-1)
	case 5:
		return anyType
	case 6:
		return pick(random, timeType, namedTypes[1])
	}
	return pick(random, basicTypes...)
}

func randomStruct(random *rand.Rand, depth int) reflect.Type {
	fields := make([]reflect.StructField, 1+random.Intn(6))
	for n := range fields {
		t := randomType(random, depth)
		// Only a field can be a nil pointer.
		if t.Kind() == reflect.Struct && t != timeType && random.Intn(2) == 0 {
			t = reflect.PointerTo(t)
		} else if random.Intn(15) == 0 {
			t = bigType
		}
		fields[n] = reflect.StructField{Name: fmt.Sprint("F", n), Type: t}
	}
	return reflect.StructOf(fields)
}

// randomValue often returns the zero value, which gob omits.
func randomValue(random *rand.Rand, t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	if random.Intn(3) == 0 {
		return v
	}
	text := pick(random, "a", "0x00", "null", "7", "é<\"\\\n", "\xff\x00", "2025-01-01T00:00:00Z", strings.Repeat("long", 70))
	number := pick(random, 1, -1.5, 0.1, 100, 1e20, math.Inf(1), math.Inf(-1), math.NaN())
	switch {
	case t == timeType:
		zone := pick(random, time.UTC, time.FixedZone("", 3600), time.FixedZone("", -12600))
		v.Set(reflect.ValueOf(time.Unix(random.Int63n(1<<32), pick[int64](random, 0, 123456789)).In(zone)))
	case t == bigType:
		v.Set(reflect.ValueOf(big.NewInt(1 + random.Int63())))
	case t == bytesType:
		v.SetBytes([]byte(text))
	case t == anyType:
		v.Set(randomValue(random, pick(random, pick(random, basicTypes, namedTypes)...)))
	case v.CanInt():
		v.SetInt(int64(random.Uint64()) >> random.Intn(64))
	case v.CanUint():
		v.SetUint(random.Uint64() >> random.Intn(64))
	case v.CanFloat():
		v.SetFloat(number)
	case v.CanComplex():
		v.SetComplex(complex(number, float64(random.Intn(2))))
	}
	switch t.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString(text)
	case reflect.Pointer:
		if t != bigType {
			v.Set(randomValue(random, t.Elem()).Addr())
		}
	case reflect.Slice:
		for n := random.Intn(4); n > 0 && t != bytesType; n-- {
			v.Set(reflect.Append(v, randomValue(random, t.Elem())))
		}
	case reflect.Array:
		for n := 0; n < t.Len(); n++ {
			v.Index(n).Set(randomValue(random, t.Elem()))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		for n := random.Intn(4); n > 0; n-- {
			v.SetMapIndex(randomValue(random, t.Key()), randomValue(random, t.Elem()))
		}
	case reflect.Struct:
		for n := 0; n < t.NumField() && t != timeType; n++ {
			v.Field(n).Set(randomValue(random, t.Field(n).Type))
		}
	}
	return v
}

// mutate replaces v or a part of v.
func mutate(random *rand.Rand, v reflect.Value) {
	switch descends := random.Intn(4) > 0; {
	case descends && v.Kind() == reflect.Struct && v.Type() != timeType:
		mutate(random, v.Field(random.Intn(v.NumField())))
	case descends && (v.Kind() == reflect.Slice || v.Kind() == reflect.Array) && v.Len() > 0 && v.Type() != bytesType:
		mutate(random, v.Index(random.Intn(v.Len())))
	default:
		v.Set(randomValue(random, v.Type()))
	}
}

// shown returns the JSON that boltfs(1) specifies for v. It is derived from Go's value, not from the encoding.
func shown(v reflect.Value) any {
	t := v.Type()
	switch {
	case t == timeType:
		return v.Interface().(time.Time).Format(time.RFC3339Nano)
	case t == bytesType:
		if text := string(v.Bytes()); utf8.ValidString(text) && !strings.HasPrefix(text, "0x") {
			return text
		}
		return "0x" + hex.EncodeToString(v.Bytes())
	case v.CanInt() && (v.Int() > 1<<53 || v.Int() < -1<<53), v.CanUint() && v.Uint() > 1<<53:
		return fmt.Sprint(v.Interface())
	case v.CanFloat():
		if word, ok := map[string]string{"NaN": "NaN", "+Inf": "inf", "-Inf": "-inf"}[fmt.Sprint(v.Float())]; ok {
			return word
		}
		return v.Float()
	case v.CanComplex():
		return shown(reflect.ValueOf([]float64{real(v.Complex()), imag(v.Complex())}))
	case t.Kind() == reflect.String && !utf8.ValidString(v.String()):
		return map[string]any{"$bytes": "0x" + hex.EncodeToString([]byte(v.String()))}
	case (t.Kind() == reflect.Pointer || t == anyType) && v.IsNil():
		return nil
	case t == bigType:
		encoded, _ := v.Interface().(*big.Int).GobEncode()
		return "0x" + hex.EncodeToString(encoded)
	case t == anyType:
		return map[string]any{"$type": v.Elem().Type().String(), "$value": shown(v.Elem())}
	}
	object, list := map[string]any{}, []any{}
	switch t.Kind() {
	case reflect.Pointer:
		return shown(v.Elem())
	case reflect.Slice, reflect.Array:
		for n := 0; n < v.Len(); n++ {
			list = append(list, shown(v.Index(n)))
		}
		return list
	case reflect.Map:
		zero := reflect.Zero(t.Key())
		isObject := zero.CanInt() || zero.CanUint() || zero.Kind() == reflect.String
		for _, key := range v.MapKeys() {
			name, item := fmt.Sprint(key.Interface()), shown(v.MapIndex(key))
			isObject = isObject && utf8.ValidString(name)
			object[name] = item
			list = append(list, map[string]any{"key": shown(key), "value": item})
		}
		if !isObject {
			return list
		}
		return object
	case reflect.Struct:
		for n := 0; n < t.NumField(); n++ {
			field := v.Field(n)
			object[t.Field(n).Name] = shown(field)
			if field.IsZero() && (field.Type() == timeType || field.Kind() == reflect.Map) {
				object[t.Field(n).Name] = nil
			}
		}
		return object
	}
	return v.Interface()
}

func gobOf(v reflect.Value) []byte {
	var out bytes.Buffer
	if err := gob.NewEncoder(&out).EncodeValue(v); err != nil {
		panic(err)
	}
	return out.Bytes()
}

// Invoice has a type with its own encoding, and an interface.
type Invoice struct {
	Status string
	Total  *big.Int
	Extra  any
}

// Task and Score have the same fields in different types.
type Task struct {
	Name string
	N    int
	Tags []string
}

type Score struct {
	Name string
	N    float64
	Tags []string
}

// Settings has pointers, bytes and a time.
type Settings struct {
	On    *bool
	Limit *int
	Parts []struct{ On *bool }
	IP    []byte
	Total *big.Int
	Until time.Time
}

// applicationTypes are the types of `oracle gob-convert`.
var applicationTypes = map[string]any{
	"int": 0, "float": 0.0, "string": "", "strings": []string{}, "uints": []uint64{},
	"counts": map[string]int{}, "ratios": map[string]float64{},
	"task": Task{}, "score": Score{}, "settings": Settings{}, "grown": grownTask(),
	"ticket": Ticket{}, "ledger": Ledger{},
}

// grownTask returns a Task as a later release of the application declares it.
func grownTask() any {
	type Task struct {
		Name  string
		N     int
		Tags  []string
		Tries int
	}
	return Task{}
}

// Ticket is a record for the tests of searches.
type Ticket struct {
	Geo               struct{ Lat, Lon int }
	ID                int
	Image, Name, Note string
	On                bool
	Ports             []int
	Role              string
	Tags              []string
	URL               string
}

// Ledger has bytes, and a map whose keys cannot be the names of JSON's members.
type Ledger struct {
	Notes map[time.Time]string
	Note  string
	Sum   []byte
}

// convert encodes each request {"type", "value"} as gob in hex, and decodes each {"type", "hex"}.
// The type "json" is any JSON. A value that Go rejects yields {"error"}.
func convert() (answers []any, err error) {
	var requests []struct {
		Type  string
		Value json.RawMessage
		Hex   *string
	}
	err = json.NewDecoder(os.Stdin).Decode(&requests)
	for _, request := range requests {
		v := reflect.New(anyType)
		if request.Type != "json" {
			v = reflect.New(reflect.TypeOf(applicationTypes[request.Type]))
		}
		if request.Hex == nil {
			if err := json.Unmarshal(request.Value, v.Interface()); err != nil {
				return nil, err
			}
			encoded, _ := json.Marshal(v.Interface())
			if request.Type != "json" {
				encoded = gobOf(v.Elem())
			}
			answers = append(answers, hex.EncodeToString(encoded))
			continue
		}
		stored, failure := hex.DecodeString(*request.Hex)
		if request.Type == "json" {
			failure = json.Unmarshal(stored, v.Interface())
		} else {
			failure = gob.NewDecoder(bytes.NewReader(stored)).DecodeValue(v)
		}
		if failure != nil {
			answers = append(answers, map[string]any{"error": failure.Error()})
		} else {
			answers = append(answers, v.Interface())
		}
	}
	return answers, err
}

// gobCommand runs `oracle gob-…`.
func gobCommand(command string, args []string) error {
	gob.Register(Leaf{})
	gob.Register(Nest{})
	out := json.NewEncoder(os.Stdout)
	if command == "gob-convert" {
		answers, err := convert()
		if err != nil {
			return err
		}
		return out.Encode(answers)
	}
	if command == "gob-job" {
		var job Job
		if err := gob.NewDecoder(os.Stdin).Decode(&job); err != nil {
			return err
		}
		return out.Encode(job)
	}
	if command == "gob-invoices" {
		for n, invoice := range []Invoice{{"open", nil, nil}, {"open", big.NewInt(5), nil}, {"open", nil, Leaf{"a", 1}}} {
			line := map[string]any{"path": fmt.Sprint("invoices/", n), "base64": gobOf(reflect.ValueOf(invoice))}
			if err := out.Encode(line); err != nil {
				return err
			}
		}
		return nil
	}
	seed, err := strconv.ParseInt(args[0], 10, 64)
	if err != nil {
		return err
	}
	random := rand.New(rand.NewSource(seed))
	t := randomStruct(random, 3)
	if other := randomType(random, 3); random.Intn(4) == 0 && other != anyType {
		t = other
	}
	if command == "gob-read" {
		values := []any{}
		for _, text := range args[1:] {
			v := reflect.New(t)
			if err := gob.NewDecoder(hex.NewDecoder(strings.NewReader(text))).DecodeValue(v); err != nil {
				return fmt.Errorf("%v as %v: %w", text, t, err)
			}
			values = append(values, shown(v.Elem()))
		}
		return out.Encode(values)
	}
	var states []any
	for v := randomValue(random, t); len(states) < 20; mutate(random, v) {
		states = append(states, map[string]any{"hex": hex.EncodeToString(gobOf(v)), "shown": shown(v)})
	}
	return out.Encode(states)
}
