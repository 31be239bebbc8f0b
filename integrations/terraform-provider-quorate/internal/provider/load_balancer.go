package provider

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/resource"

	"terraform-provider-quorate/internal/api"
)

type loadBalancerModel struct {
	Metadata
	Network       *string         `tfsdk:"network"`
	Address       *string         `tfsdk:"address"`
	Port          *int64          `tfsdk:"port"`
	TargetPort    *int64          `tfsdk:"target_port"`
	Selector      *string         `tfsdk:"selector"`
	CheckPath     *string         `tfsdk:"health_check_path"`
	CheckSeconds  *int64          `tfsdk:"health_check_interval_seconds"`
	CheckPort     *int64          `tfsdk:"health_check_port"`
	CheckTLS      *bool           `tfsdk:"health_check_tls"`
	CheckCloses   *bool           `tfsdk:"health_check_close_connections"`
	ProxyProtocol *bool           `tfsdk:"proxy_protocol"`
	Published     *publishedModel `tfsdk:"published"`
	Endpoints     []string        `tfsdk:"endpoints"`
}

type publishedModel struct {
	Port           *int64   `tfsdk:"port"`
	AllowedSources []string `tfsdk:"allowed_sources"`
}

func newLoadBalancer() resource.Resource {
	return &managed[loadBalancerModel]{
		typeName: "quorate_load_balancer", noun: "load balancer", names: resourceNames,
		description: "A TCP load balancer for the VMs that a label selector matches.",
		attributes: attributes{
			"network":     withDefault("default", optional.string("Overlay network.")),
			"address":     automatic.string("IPv4 address in the network."),
			"port":        required.int("TCP port in the network."),
			"target_port": optional.int("TCP port of the backends. Default: `port`."),
			"selector":    required.string("Label selector for the backends."),

			"health_check_path":              optional.string("HTTP path to check. Omit it to check only the TCP port."),
			"health_check_interval_seconds":  automatic.int("Time between two checks of a backend."),
			"health_check_port":              optional.int("TCP port to check. Default: the port that receives the connections."),
			"health_check_tls":               boolWithDefault(false, "Whether the check uses TLS. The certificate is not verified."),
			"health_check_close_connections": boolWithDefault(false, "Whether a failed check closes the backend's connections."),
			"proxy_protocol":                 boolWithDefault(false, "Whether the backends receive a PROXY protocol v2 header."),
			"published": optional.object("Makes the load balancer reachable from outside the network.", attributes{
				"port":            required.int("TCP port on every node and on the virtual IP."),
				"allowed_sources": stringsOrEmpty("CIDR blocks of the clients. An empty list allows all clients."),
			}),
			"endpoints": readOnly.strings("`HOST:PORT` addresses of the published port."),
		},
		create: createLoadBalancer, read: readLoadBalancer, update: updateLoadBalancer, delete: deleteLoadBalancer,
		retain: retainLoadBalancer,
	}
}

func retainLoadBalancer(prior, planned loadBalancerModel) loadBalancerModel {
	if !resourceNames.isSame(prior.Network, planned.Network) {
		prior.Address = nil
	}
	if planned.Published == nil || !reflect.DeepEqual(prior.Published, planned.Published) {
		prior.Endpoints = nil
	}
	return prior
}

func (m loadBalancerModel) toSpec() api.LoadBalancerSpecRequest {
	spec := api.LoadBalancerSpecRequest{
		Network:    m.Network,
		Address:    m.Address,
		Port:       *m.Port,
		TargetPort: m.TargetPort,
		Selector:   *m.Selector,
		HealthCheck: &api.HealthCheckRequest{
			HttpPath: m.CheckPath, IntervalSeconds: m.CheckSeconds,
			Port: m.CheckPort, Tls: m.CheckTLS, CloseConnections: m.CheckCloses,
		},
		ProxyProtocol: m.ProxyProtocol,
	}
	if m.Published != nil {
		spec.Published.Set(api.PublishedPortRequest{Port: *m.Published.Port, AllowedSources: &m.Published.AllowedSources})
	}
	return spec
}

func createLoadBalancer(ctx context.Context, op *operation, planned loadBalancerModel) error {
	_, err := op.LoadBalancersCreateWithResponse(ctx, nil, api.LoadBalancersCreateJSONRequestBody{
		Metadata: planned.toRequest(op.name), Spec: planned.toSpec(),
	})
	return err
}

func readLoadBalancer(ctx context.Context, op *operation, prior loadBalancerModel) (loadBalancerModel, error) {
	response, err := op.LoadBalancersGetWithResponse(ctx, op.name, nil)
	if err != nil {
		return prior, err
	}
	balancer := response.JSON200
	spec := balancer.Spec
	current := loadBalancerModel{
		Metadata:      prior.refreshed(balancer.Metadata),
		Network:       resourceNames.toReference(prior.Network, &spec.Network),
		Address:       &balancer.Status.Address,
		Port:          &spec.Port,
		TargetPort:    spec.TargetPort,
		Selector:      &spec.Selector,
		CheckPath:     spec.HealthCheck.HttpPath,
		CheckSeconds:  &spec.HealthCheck.IntervalSeconds,
		CheckPort:     spec.HealthCheck.Port,
		CheckTLS:      new(deref(spec.HealthCheck.Tls)),
		CheckCloses:   new(deref(spec.HealthCheck.CloseConnections)),
		ProxyProtocol: new(deref(spec.ProxyProtocol)),
		Endpoints:     balancer.Status.Endpoints,
	}
	if published := fromNullable(spec.Published); published != nil {
		// Quorate reports a single address as a range, which is not drift.
		for index, source := range published.AllowedSources {
			if address := strings.TrimSuffix(source, "/32"); slices.Contains(deref(prior.Published).AllowedSources, address) {
				published.AllowedSources[index] = address
			}
		}
		current.Published = &publishedModel{&published.Port, published.AllowedSources}
	}
	return current, nil
}

func updateLoadBalancer(ctx context.Context, op *operation, _, planned loadBalancerModel) error {
	_, err := op.LoadBalancersUpdateWithResponse(ctx, op.name, nil, api.LoadBalancersUpdateJSONRequestBody{
		Metadata: planned.toUpdate(), Spec: planned.toSpec(),
	})
	return err
}

func deleteLoadBalancer(ctx context.Context, op *operation) error {
	_, err := op.LoadBalancersDeleteWithResponse(ctx, op.name, nil)
	return err
}
