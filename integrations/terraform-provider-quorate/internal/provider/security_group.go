package provider

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/oapi-codegen/nullable"

	"terraform-provider-quorate/internal/api"
)

type securityGroupModel struct {
	Metadata
	Selector        *string     `tfsdk:"selector"`
	RestrictInbound *bool       `tfsdk:"restrict_inbound"`
	Inbound         []ruleModel `tfsdk:"inbound"`
	Outbound        []ruleModel `tfsdk:"outbound"`
}

type ruleModel struct {
	Protocol    *string    `tfsdk:"protocol"`
	Ports       []string   `tfsdk:"ports"`
	Peer        *peerModel `tfsdk:"peer"`
	Description *string    `tfsdk:"description"`
}

// peerModel has the fields of all variants of the union api.RulePeer, and is converted through JSON.
type peerModel struct {
	Type     *string `tfsdk:"type" json:"type"`
	CIDR     *string `tfsdk:"cidr" json:"cidr,omitempty"`
	Selector *string `tfsdk:"selector" json:"selector,omitempty"`
	Name     *string `tfsdk:"name" json:"name,omitempty"`
}

func newSecurityGroup() resource.Resource {
	rule := attributes{
		"protocol":    required.enum("Protocol.", "tcp", "udp", "icmp", "vrrp", "any"),
		"ports":       stringsOrEmpty("Destination ports, such as `443` or `8000-8099`. An empty list means all ports."),
		"description": optional.string("Description of the rule."),
		"peer": required.object("The other side of the connection.", attributes{
			"type":     required.enum("Type of the peer.", "any", "network", "proxy", "cidr", "selector", "load-balancer"),
			"cidr":     optional.string("CIDR block, for the type `cidr`."),
			"selector": optional.string("Label selector for VMs, for the type `selector`."),
			"name":     optional.string("Name of the load balancer, for the type `load-balancer`."),
		}),
	}
	return &managed[securityGroupModel]{
		typeName: "quorate_security_group", noun: "security group", names: resourceNames,
		description: "Firewall rules for the VMs that a label selector matches.",
		attributes: attributes{
			"selector":         required.string("Label selector. An empty selector matches all VMs of the project."),
			"restrict_inbound": boolWithDefault(true, "Whether the group restricts inbound traffic."),
			"inbound":          objectsOrEmpty("Allowed inbound traffic.", rule),
			"outbound":         optional.objects("Allowed outbound traffic. Omit it to leave that traffic unrestricted.", rule),
		},
		create: createSecurityGroup, read: readSecurityGroup, update: updateSecurityGroup, delete: deleteSecurityGroup,
		check: checkSecurityGroup,
	}
}

func checkSecurityGroup(_ context.Context, _ *operation, change *change[securityGroupModel]) error {
	planned := deref(change.planned)
	if planned.RestrictInbound != nil && !*planned.RestrictInbound && len(planned.Inbound) > 0 {
		return errors.New(`inbound rules require "restrict_inbound = true"`)
	}
	return nil
}

func convertJSON(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}

func toRuleRequests(rules []ruleModel, isRestricted bool) (nullable.Nullable[[]api.SecurityRuleRequest], error) {
	if !isRestricted {
		return nullable.NewNullNullable[[]api.SecurityRuleRequest](), nil
	}
	requests := make([]api.SecurityRuleRequest, len(rules))
	for index, rule := range rules {
		requests[index] = api.SecurityRuleRequest{Protocol: *rule.Protocol, Description: rule.Description}
		request := &requests[index]
		if err := errors.Join(convertJSON(rule.Ports, &request.Ports), convertJSON(rule.Peer, &request.Peer)); err != nil {
			return nil, err
		}
	}
	return toNullable(&requests), nil
}

func toRuleModels(prior []ruleModel, rules *[]api.SecurityRule) ([]ruleModel, error) {
	if rules == nil {
		return nil, nil
	}
	models := make([]ruleModel, len(*rules))
	copy(models, prior)
	for index, rule := range *rules {
		var peer peerModel
		if err := convertJSON(rule.Peer, &peer); err != nil {
			return nil, err
		}
		peer.Name = resourceNames.toReference(deref(models[index].Peer).Name, peer.Name)
		models[index] = ruleModel{&rule.Protocol, rule.Ports, &peer, rule.Description}
	}
	return models, nil
}

func (m securityGroupModel) toSpec() (api.SecurityGroupSpecRequest, error) {
	inbound, inboundErr := toRuleRequests(m.Inbound, *m.RestrictInbound)
	outbound, outboundErr := toRuleRequests(m.Outbound, m.Outbound != nil)
	spec := api.SecurityGroupSpecRequest{Selector: *m.Selector, Inbound: inbound, Outbound: outbound}
	return spec, errors.Join(inboundErr, outboundErr)
}

func createSecurityGroup(ctx context.Context, op *operation, planned securityGroupModel) error {
	spec, err := planned.toSpec()
	if err != nil {
		return err
	}
	_, err = op.SecurityGroupsCreateWithResponse(ctx, nil, api.SecurityGroupsCreateJSONRequestBody{
		Metadata: planned.toRequest(op.name), Spec: spec,
	})
	return err
}

func readSecurityGroup(ctx context.Context, op *operation, prior securityGroupModel) (securityGroupModel, error) {
	response, err := op.SecurityGroupsGetWithResponse(ctx, op.name, nil)
	if err != nil {
		return prior, err
	}
	group := response.JSON200
	inbound, inboundErr := toRuleModels(prior.Inbound, fromNullable(group.Spec.Inbound))
	outbound, outboundErr := toRuleModels(prior.Outbound, fromNullable(group.Spec.Outbound))
	return securityGroupModel{
		Metadata:        prior.refreshed(group.Metadata),
		Selector:        &group.Spec.Selector,
		RestrictInbound: new(inbound != nil),
		Inbound:         orEmpty(inbound),
		Outbound:        outbound,
	}, errors.Join(inboundErr, outboundErr)
}

func updateSecurityGroup(ctx context.Context, op *operation, _, planned securityGroupModel) error {
	spec, err := planned.toSpec()
	if err != nil {
		return err
	}
	_, err = op.SecurityGroupsUpdateWithResponse(ctx, op.name, nil, api.SecurityGroupsUpdateJSONRequestBody{
		Metadata: planned.toUpdate(), Spec: spec,
	})
	return err
}

func deleteSecurityGroup(ctx context.Context, op *operation) error {
	_, err := op.SecurityGroupsDeleteWithResponse(ctx, op.name, nil)
	return err
}
