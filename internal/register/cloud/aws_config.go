package cloud

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"regexp"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/smithy-go/logging"
)

// awsTimeout bounds a request to AWS, so that an AWS that does not answer holds nothing up. The longest ones wait 20 seconds for messages.
const awsTimeout = 30 * time.Second

// LoadAWS returns the configuration of AWS: credentials and region are those of the environment, of ~/.aws, or of this machine's role.
func LoadAWS(ctx context.Context) (aws.Config, error) {
	logger := config.WithLogger(logging.StandardLogger{Logger: log.New(log.Writer(), "SDK ", log.LstdFlags)}) // The default blocks on os.Stderr.
	settings, err := config.LoadDefaultConfig(ctx, logger, config.WithHTTPClient(withoutProxy()))
	if err != nil {
		return settings, fmt.Errorf("AWS configuration: %w", err)
	}
	metadata := imds.NewFromConfig(settings)
	conf, err := config.LoadDefaultConfig(ctx, logger,
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(awsTimeout)),
		config.WithEC2IMDSRegion(func(o *config.UseEC2IMDSRegion) { o.Client = metadata }),
		config.WithEC2RoleCredentialOptions(func(o *ec2rolecreds.Options) { o.Client = metadata }),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = withoutProxy() }),
	)
	switch {
	case err != nil:
		return conf, fmt.Errorf("AWS configuration: %w (outside of AWS set AWS_REGION)", Explain(err))
	case conf.Region == "":
		return conf, errors.New("unknown AWS region: set AWS_REGION")
	}
	return conf, nil
}

// withoutProxy returns a client for metadata. A proxy would answer for its own machine.
func withoutProxy() *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.Proxy = nil })
}

// noSession matches what the SDK says when the metadata service's token does not arrive: it waits in vain, or asks without one. It
// keeps only the text of some of these errors.
var noSession = regexp.MustCompile(`ec2imds.*(timeout awaiting|deadline exceeded|StatusCode: 401)`)

// Explain adds the usual cause to an error of AWS's metadata service. Other errors stay as they are.
func Explain(err error) error {
	if err == nil || !noSession.MatchString(err.Error()) || errors.Is(err, errHopLimit) {
		return err
	}
	return fmt.Errorf("%w: %w", errHopLimit, err)
}

var errHopLimit = errors.New("the metadata service does not respond; a container on EC2 needs hop limit 2 or host networking")
