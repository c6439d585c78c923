# The functions that jaq lacks, or that differ from jq's. The operators here are jaq's own.

# The functions of jaq that this file replaces, and still needs.
def _floor: floor;
def _ceil: ceil;
def _round: round;
def _gmtime: gmtime;
def _localtime: localtime;
def _strftime($format): strftime($format);
def _strflocaltime($format): strflocaltime($format);
def _todate: todateiso8601;
def _contains($part): contains($part);

# The targets of rewrite.rs.
def _assign(p; $x): _update(p; $x);
def _update_add(p; $x): _update(p; _add($x; .));
def _update_subtract(p; $x): _update(p; _subtract($x; .));
def _update_multiply(p; $x): _update(p; _multiply($x; .));
def _update_divide(p; $x): _update(p; _divide($x; .));
def _update_remainder(p; $x): _update(p; _remainder($x; .));
def _update_default(p; $x): _update(p; . // $x);
def _lookup(f; $index): f | _index($index);
def _try_lookup(f; $index): f | try _index($index);

# Paths.
def getpath($path): reduce $path[] as $step (.; _index($step));
def setpath($path; $x): _update(getpath($path); $x);
def delpaths($paths): _delete($paths);
def del(p): _delete([path(p)]);
def has($index): _has($index);
def in(xs): . as $index | xs | _has($index);

# Conversions.
def tojson: _to_json;
def tostring: _to_string;
def fromjson: _from_json;
def tonumber: _to_number;

# Numbers. jaq would make an exact integer of a float that has lost digits.
def floor: if _is_inexact then . else _floor end;
def ceil: if _is_inexact then . else _ceil end;
def round: if _is_inexact then . else _round end;
def add(f): reduce f as $x (null; _add($x; .));
def add: add(.[]);

# Times. jaq multiplies seconds by a million, which overflows for nanoseconds.
def _seconds: if isnumber and fabs > 253402300799 then error("\(.) is too large for a time in seconds") end;
def gmtime: _seconds | _gmtime;
def localtime: _seconds | _localtime;
def strftime($format): _seconds | _strftime($format);
def strflocaltime($format): _seconds | _strflocaltime($format);
def todateiso8601: _seconds | floor | _todate;
def todate: todateiso8601;

# Collections.
def _scalar_text: if . == null then "" elif . >= [] then error("\(tojson) is not a text or a number") else tostring end;
def join($separator): reduce (.[] | _scalar_text) as $x (null; if . == null then $x else . + $separator + $x end) // "";
def flatten($depth): if $depth < 0 then error("the depth of flatten is negative") end
  | def items($depth): .[] | if isarray and $depth > 0 then items($depth - 1) end; [items($depth)];
def flatten: flatten(infinite);
def from_entries: reduce .[] as $entry ({};
  ($entry | .key // .name // .Key // .Name // error("an entry has no key") | _name) as $name
  | .[$name] = ($entry | if has("value") then .value else .Value end));
def with_entries(f): to_entries | map(f) | from_entries;
def contains($part): if type == ($part | type) then _contains($part)
  else error("cannot test whether \(tojson) contains \($part | tojson)") end;
def inside(xs): . as $part | xs | contains($part);
def last(f): reduce f as $x (null; $x);
def input: first(inputs, error("there are no more inputs"));
def IN(s): any(_equal(0; s; .); .);
def IN(source; s): any(_equal(0; s; source); .);
def INDEX(s; f): reduce s as $x ({}; .[$x | f | tostring] = $x);
def INDEX(f): INDEX(.[]; f);
def test($regex; $flags): _regex_test($regex; $flags);
def test($regex): test($regex; null);
def sub($regex; f; $flags): _regex_replace(f; $regex; $flags);
def sub($regex; f): _regex_replace(f; $regex; null);
def gsub($regex; f; $flags): _regex_replace(f; $regex; "g" + $flags);
def gsub($regex; f): _regex_replace(f; $regex; "g");

# Formats.
def _replace($old; $new): if _contains($old) then split($old) | join($new) end;
def _row: if isarray then . else error("\(tojson) is not an array") end;
def @text: tostring;
def @json: tojson;
def @base64d: tostring | . + "==="[:(4 - length % 4) % 4] | decode_base64;
def @csv: _row | map(if isstring then "\"" + (tostring | _replace("\""; "\"\"")) + "\"" end) | join(",");
def @tsv: _row
  | map(if isstring then tostring | _replace("\\"; "\\\\") | _replace("\t"; "\\t") | _replace("\n"; "\\n") | _replace("\r"; "\\r") end)
  | join("\t");
