package bootstrap

import (
	"context"
	"fmt"
	"strings"

	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
)

// hooksRole joins a pod of "registry hooks". It needs only its certificate and the client settings, and Kubernetes starts it.
type hooksRole struct{}

func (hooksRole) check(context.Context) error                   { return nil }
func (hooksRole) prepare(context.Context, *enroll.Answer) error { return nil }
func (hooksRole) files(*enroll.Answer) []file                   { return nil }
func (hooksRole) start(context.Context) error                   { return nil }

// explainUnknownRole adds the cause to a refusal by nodes of an earlier release. They call the token invalid.
func explainUnknownRole(role pki.Role, err error) error {
	if role.IsHooks() && isRefusal(err, enroll.CodeInvalid) {
		return fmt.Errorf("%w: the nodes do not know the role %s; upgrade them first", err, role)
	}
	return err
}

// syncCommands returns the commands that install the pod sync, with placeholders in capitals.
func syncCommands(addresses []string, token string) string {
	return fmt.Sprintf(`kubectl create secret generic rollcall --from-literal=sync-token=%s
helm install rollcall charts/rollcall --set 'cluster.join={%s}' --set cluster.existingSecret=rollcall \
  --set image.registry=REGISTRY,image.tag=TAG --set endpointSync.enabled=true,endpointSync.namespace=NAMESPACE`,
		token, strings.Join(addresses, ","))
}
