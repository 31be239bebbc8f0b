package provider

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/resource"

	"terraform-provider-quorate/internal/api"
)

type networkModel struct {
	Metadata
	Bridge        *string     `tfsdk:"bridge"`
	CIDR          *string     `tfsdk:"cidr"`
	Gateway       *string     `tfsdk:"gateway"`
	DNS           []string    `tfsdk:"dns"`
	SearchDomains []string    `tfsdk:"search_domains"`
	MTU           *int64      `tfsdk:"mtu"`
	VLAN          *int64      `tfsdk:"vlan"`
	Range         *rangeModel `tfsdk:"range"`
	Allow         []string    `tfsdk:"allow"`
	Deny          []string    `tfsdk:"deny"`
	IPv6CIDR      *string     `tfsdk:"ipv6_cidr"`
	Domain        *string     `tfsdk:"domain"`
}

type rangeModel struct {
	First *string `tfsdk:"first"`
	Last  *string `tfsdk:"last"`
}

func newNetwork() resource.Resource {
	return &managed[networkModel]{
		typeName: "quorate_network", noun: "network", names: resourceNames,
		description: "An overlay network or a bridge network.",
		attributes: attributes{
			"bridge":         optional.string("Linux bridge on the nodes. Omit it to create an overlay network."),
			"cidr":           automatic.string("IPv4 subnet."),
			"gateway":        automatic.string("Default gateway. It can be set only for a bridge network."),
			"dns":            stringsOrEmpty("DNS servers in the order of preference. By default, an overlay network resolves names like its hosts."),
			"search_domains": stringsOrEmpty("DNS search domains."),
			"mtu":            automatic.int("MTU of the guests in bytes."),
			"vlan":           optional.int("VLAN of all NICs in a bridge network."),
			"range": optional.object("Addresses that are assigned to VMs.", attributes{
				"first": required.string("First address."),
				"last":  required.string("Last address."),
			}),
			"allow":     stringsOrEmpty("Outside destinations that the VMs may reach, such as `10.0.0.5:443`."),
			"deny":      stringsOrEmpty("Outside destinations that the VMs may not reach."),
			"ipv6_cidr": readOnly.string("IPv6 subnet of an overlay network."),
			"domain":    readOnly.string("DNS domain of an overlay network."),
		},
		immutable: []string{"bridge", "cidr", "vlan"},
		create:    createNetwork, read: readNetwork, update: updateNetwork, delete: deleteNetwork,
	}
}

func createNetwork(ctx context.Context, op *operation, planned networkModel) error {
	spec := api.NetworkSpecRequest{
		Bridge:  planned.Bridge,
		Cidr:    planned.CIDR,
		Gateway: planned.Gateway,
		Dns:     new(orEmpty(planned.DNS)),
		Mtu:     planned.MTU,
		Vlan:    planned.VLAN,
	}
	if len(planned.SearchDomains) > 0 {
		spec.SearchDomains = &planned.SearchDomains
	}
	if planned.Bridge != nil {
		spec.Type = new("bridge")
	}
	if planned.Range != nil {
		spec.Range = &api.AddressRange{First: *planned.Range.First, Last: *planned.Range.Last}
	}
	if len(planned.Allow)+len(planned.Deny) > 0 {
		spec.Rules = &api.NetworkRulesRequest{Allow: &planned.Allow, Deny: &planned.Deny}
	}
	body := api.NetworksCreateJSONRequestBody{Metadata: planned.toRequest(op.name), Spec: &spec}
	_, err := op.NetworksCreateWithResponse(ctx, nil, body)
	return err
}

func readNetwork(ctx context.Context, op *operation, prior networkModel) (networkModel, error) {
	response, err := op.NetworksGetWithResponse(ctx, op.name, nil)
	if err != nil {
		return prior, err
	}
	spec := response.JSON200.Spec
	status := response.JSON200.Status
	current := networkModel{
		Metadata:      prior.refreshed(response.JSON200.Metadata),
		Bridge:        spec.Bridge,
		CIDR:          spec.Cidr,
		Gateway:       fromNullable(status.Gateway),
		DNS:           orEmpty(spec.Dns),
		SearchDomains: orEmpty(deref(spec.SearchDomains)),
		MTU:           cmp.Or(status.Mtu, spec.Mtu),
		VLAN:          spec.Vlan,
		Allow:         orEmpty(deref(spec.Rules).Allow),
		Deny:          orEmpty(deref(spec.Rules).Deny),
		IPv6CIDR:      status.Ipv6Cidr,
		Domain:        status.Domain,
	}
	if spec.Range != nil {
		current.Range = &rangeModel{&spec.Range.First, &spec.Range.Last}
	}
	return current, nil
}

func updateNetwork(ctx context.Context, op *operation, prior, planned networkModel) error {
	if spec := toNetworkUpdate(prior, planned); !reflect.ValueOf(spec).IsZero() {
		if _, err := op.NetworksUpdateWithResponse(ctx, op.name, nil, api.NetworksUpdateJSONRequestBody{Spec: spec}); err != nil {
			return err
		}
	}
	return setMetadata(ctx, op.name, prior.Metadata, planned.Metadata, op.NetworksSetMetadataWithResponse)
}

// toNetworkUpdate returns only the fields that have changed.
func toNetworkUpdate(prior, planned networkModel) (spec api.NetworkSpecUpdate) {
	if !slices.Equal(prior.Allow, planned.Allow) || !slices.Equal(prior.Deny, planned.Deny) {
		spec.Rules = &api.NetworkRules{Allow: planned.Allow, Deny: planned.Deny}
	}
	if !slices.Equal(prior.DNS, planned.DNS) {
		spec.Dns = new(orEmpty(planned.DNS))
	}
	if !slices.Equal(prior.SearchDomains, planned.SearchDomains) {
		spec.SearchDomains = new(orEmpty(planned.SearchDomains))
	}
	if planned.MTU != nil && *planned.MTU != deref(prior.MTU) {
		spec.Mtu.Set(*planned.MTU)
	}
	if planned.Gateway != nil && *planned.Gateway != deref(prior.Gateway) {
		spec.Gateway.Set(*planned.Gateway)
	}
	if planned.Range == nil && prior.Range != nil {
		spec.Range.SetNull()
	} else if !reflect.DeepEqual(prior.Range, planned.Range) {
		spec.Range.Set(api.AddressRange{First: *planned.Range.First, Last: *planned.Range.Last})
	}
	return spec
}

func deleteNetwork(ctx context.Context, op *operation) error {
	_, err := op.NetworksDeleteWithResponse(ctx, op.name, nil)
	return err
}
