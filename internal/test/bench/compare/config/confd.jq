# The template of confd.sh. It uses all hosts when none is healthy, and skips invalid addresses.
("web", "a", "b") as $name
| [.node.nodes[]? | select(.key == "/" + $name) | .nodes[]? | select(.value | test("^[0-9.:]+( down)?$"))] as $hosts
| "backend \($name)\n balance roundrobin\n option redispatch",
  (($hosts[] | select(.value | endswith(" down") | not)) // $hosts[]
  | " server \(.key | split("/")[2]) \(.value | rtrimstr(" down")) init-addr libc,none check inter 2s fastinter 500ms downinter 1s fall 2 rise 2")
