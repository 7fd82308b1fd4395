package pool_test

import (
	"fmt"

	"rollcall/internal/model/pool"
)

// A value is a server or is rejected for a reason; there is nothing in between.
func ExampleParseValue() {
	for _, value := range []string{"10.0.1.1", `{"addr":"10.0.1.2","port":81,"weight":50}`, "10.0.1.3 weight 9"} {
		s, err := pool.ParseValue(value, 8080)
		if err != nil {
			fmt.Println(err)
			continue
		}
		fmt.Println(s.Name(), s.Addr, s.Weight)
	}
	// Output:
	// s_10.0.1.1_8080 10.0.1.1:8080 100
	// s_10.0.1.2_81 10.0.1.2:81 50
	// entry rejected: bad_syntax
}
