# Prints the output of each test that failed or never ended, from the events of go test -json. A summary follows, because the logs of daemons
# bury the errors.

def text: map(.Output // "") | join("");
def has_action(actions): any(.Action | IN(actions));

# Panics, data races and compiler errors are not marked as errors, so the first lines stand in for them.
def errors:
  map(select(.OutputType | IN("error", "error-continue"))) as $marked
  | if $marked == [] then map(select(.OutputType != "frame")) else $marked end
  | text | split("\n")[:8] | map(select(. != "") | .[:300] + "\n") | join("");

[inputs | .Pass = input_filename]
| group_by(.Pass, .Package // .ImportPath, .Test)
| map(select(has_action("fail", "build-fail") or (has_action("run") and (has_action("pass", "skip") | not))))
| (.[] | text),
  "\n==> Failed tests\n",
  (.[] | "--> \(.[0].Package // .[0].ImportPath) \(.[0].Test // "")\n", errors)
