package hooks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling/types"
)

// An AutoScalingGroup is a [Source]: the instances of a group in AWS.
type AutoScalingGroup struct {
	Name string
	// Port is that of the service on all of them.
	Port uint16
	AWS  aws.Config

	api *autoscaling.Client
}

// Members implements [Source].
func (g *AutoScalingGroup) Members(ctx context.Context, registered map[string]Member) (map[string]Member, error) {
	if g.api == nil {
		g.api = autoscaling.NewFromConfig(g.AWS)
	}
	out, err := g.api.DescribeAutoScalingGroups(ctx, &autoscaling.DescribeAutoScalingGroupsInput{AutoScalingGroupNames: []string{g.Name}})
	if err != nil {
		return nil, err
	}
	if len(out.AutoScalingGroups) != 1 {
		return nil, fmt.Errorf("autoscaling group %q not found in %s", g.Name, g.AWS.Region)
	}
	instances := slices.DeleteFunc(out.AutoScalingGroups[0].Instances, func(i types.Instance) bool { return i.LifecycleState != types.LifecycleStateInService })
	var unknown []string
	for _, i := range instances {
		if id := aws.ToString(i.InstanceId); !registered[id].Addr.IsValid() {
			unknown = append(unknown, id)
		}
	}
	described, err := describeAll(ctx, g.AWS, unknown)
	if err != nil {
		return nil, err
	}
	members := map[string]Member{}
	for _, i := range instances {
		id := aws.ToString(i.InstanceId)
		if addr := cmp.Or(described[id].addr, registered[id].Addr); addr.IsValid() { // Else it is gone, or so new that only the next look finds it.
			members[id] = Member{Addr: addr, Port: g.Port, Zone: aws.ToString(i.AvailabilityZone)}
		}
	}
	return members, nil
}

// Ended implements [EndSource]. An instance that shuts down may still serve, and one that EC2 does not list may be too new.
func (g *AutoScalingGroup) Ended(ctx context.Context, ids []string) ([]string, error) {
	described, err := describeAll(ctx, g.AWS, ids)
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !described[id].ended }), err
}

// EC2's client would be twice as large as the rest of this program, for one request.

const (
	// maxFilter is the most values that a filter of EC2 can have.
	maxFilter = 200
	// addressTimeout bounds a request.
	addressTimeout = 10 * time.Second
	// maxInstances bounds an answer, in bytes. An instance has some 5 kB.
	maxInstances = 16 << 20
)

// An instance is what EC2 says of one.
type instance struct {
	addr  netip.Addr // the private one
	ended bool
}

// describeAll returns the instances that EC2 knows, by their ids.
func describeAll(ctx context.Context, conf aws.Config, ids []string) (map[string]instance, error) {
	found := map[string]instance{}
	for some := range slices.Chunk(ids, maxFilter) {
		if err := describe(ctx, conf, some, found); err != nil {
			return nil, fmt.Errorf("describe instances: %w", err)
		}
	}
	return found, nil
}

// describe adds some instances.
func describe(ctx context.Context, conf aws.Config, ids []string, found map[string]instance) error {
	// A filter ignores what is not there. A list of ids would fail for one that has just ended.
	query := url.Values{"Action": {"DescribeInstances"}, "Version": {"2016-11-15"}, "Filter.1.Name": {"instance-id"}}
	for i, id := range ids {
		query.Set("Filter.1.Value."+strconv.Itoa(i+1), id)
	}
	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	req, err := newEC2Request(ctx, conf, query.Encode())
	if err != nil {
		return err
	}
	resp, err := cmp.Or[aws.HTTPClient](conf.HTTPClient, http.DefaultClient).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var answer struct {
		Instances []struct {
			ID      string `xml:"instanceId"`
			Address string `xml:"privateIpAddress"`
			State   string `xml:"instanceState>name"`
		} `xml:"reservationSet>item>instancesSet>item"`
		Faults []struct{ Code, Message string } `xml:"Errors>Error"`
	}
	if err := xml.NewDecoder(io.LimitReader(resp.Body, maxInstances)).Decode(&answer); err != nil {
		return fmt.Errorf("HTTP status %s: %w", resp.Status, err)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("HTTP status %s: %+v", resp.Status, answer.Faults)
	}
	for _, i := range answer.Instances {
		addr, _ := netip.ParseAddr(i.Address) // A terminated instance has none.
		found[i.ID] = instance{addr, i.State == "terminated" || i.State == "stopped"}
	}
	return nil
}

// newEC2Request returns a signed request.
func newEC2Request(ctx context.Context, conf aws.Config, body string) (*http.Request, error) {
	endpoint, err := ec2Endpoint(ctx, conf)
	if err != nil {
		return nil, err
	}
	credentials, err := conf.Credentials.Retrieve(ctx)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	hash := sha256.Sum256([]byte(body))
	return req, v4.NewSigner().SignHTTP(ctx, credentials, req, hex.EncodeToString(hash[:]), "ec2", conf.Region, time.Now())
}

// ec2Endpoint returns where EC2 is: beside Auto Scaling, in every partition of AWS.
func ec2Endpoint(ctx context.Context, conf aws.Config) (string, error) {
	if conf.BaseEndpoint != nil {
		return *conf.BaseEndpoint + "/", nil
	}
	scaling, err := autoscaling.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, autoscaling.EndpointParameters{
		Region: &conf.Region, UseDualStack: aws.Bool(false), UseFIPS: aws.Bool(false),
	})
	return strings.Replace(scaling.URI.String(), "//autoscaling.", "//ec2.", 1) + "/", err
}
