package provider

import (
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	"terraform-provider-quorate/internal/api"
)

type nicModel struct {
	Network        *string        `tfsdk:"network"`
	Address        *string        `tfsdk:"address"`
	MAC            *string        `tfsdk:"mac"`
	Model          *string        `tfsdk:"model"`
	DefaultRoute   *bool          `tfsdk:"default_route"`
	VLAN           *int64         `tfsdk:"vlan"`
	Trunks         *string        `tfsdk:"trunks"`
	LinkDown       *bool          `tfsdk:"link_down"`
	RateLimitMbps  *int64         `tfsdk:"rate_limit_mbps"`
	SecurityGroups *bool          `tfsdk:"security_groups"`
	AntiSpoofing   *bool          `tfsdk:"anti_spoofing"`
	Allowed        []string       `tfsdk:"allowed_addresses"`
	Forwards       []forwardModel `tfsdk:"forwards"`
	IPv6Address    *string        `tfsdk:"ipv6_address"`
	DNSName        *string        `tfsdk:"dns_name"`
	GuestAddresses []string       `tfsdk:"guest_addresses"`
}

type forwardModel struct {
	Protocol      *string `tfsdk:"protocol"`
	HostPort      *int64  `tfsdk:"host_port"`
	GuestPort     *int64  `tfsdk:"guest_port"`
	ClientAddress *string `tfsdk:"client_address"`
}

func nicsAttribute() schema.Attribute {
	return required.objects("NICs. A NIC that stays in its network keeps its addresses.", attributes{
		"network":           required.string("Network, such as `default`."),
		"address":           automatic.string("IPv4 address. It is null if an external DHCP server assigns the address."),
		"mac":               automatic.string("MAC address, with colons, hyphens, dots or no separators."),
		"model":             automatic.string("Device model, such as `virtio` or `e1000e`."),
		"default_route":     optional.bool("Whether the default route of the guest uses this NIC. If it is omitted, the route stays where it is."),
		"vlan":              automatic.int("VLAN tag on a bridge, or 0 for none."),
		"trunks":            automatic.string("VLANs that the guest may tag on a bridge, such as `10,100-199`, or an empty text for none."),
		"link_down":         automatic.bool("Whether the NIC is disconnected, as if its cable were unplugged."),
		"rate_limit_mbps":   optional.int("Limit for each direction on a bridge, in Mbit/s."),
		"security_groups":   automatic.bool("Whether security groups apply. This is always true in an overlay network."),
		"anti_spoofing":     automatic.bool("Whether forged packets are dropped. This is always true in an overlay network."),
		"allowed_addresses": stringsOrEmpty("Additional IPv4 addresses, ranges and CIDR blocks that the guest may use."),
		"forwards": objectsOrEmpty("Ports that are forwarded from the node.", attributes{
			"protocol":       withDefault("tcp", optional.enum("Protocol.", "tcp", "udp")),
			"host_port":      required.int("Port on the node."),
			"guest_port":     required.int("Port in the guest."),
			"client_address": optional.enum("How the guest learns the address of the client.", "preserve", "proxy-protocol"),
		}),
		"ipv6_address":    readOnly.string("IPv6 address in an overlay network."),
		"dns_name":        readOnly.string("DNS name in an overlay network."),
		"guest_addresses": readOnly.strings("Addresses that the guest agent reported at the last refresh."),
	})
}

// macDigits returns the same text for all spellings of a MAC address.
func macDigits(mac *string) string {
	return strings.NewReplacer(":", "", "-", "", ".", "").Replace(strings.ToLower(deref(mac)))
}

// keepMACSpelling returns a reported MAC address as the configuration spells it, so that it is not reported as drift.
func keepMACSpelling(prior []nicModel, reported *string) *string {
	for _, nic := range prior {
		if macDigits(nic.MAC) == macDigits(reported) {
			return nic.MAC
		}
	}
	return reported
}

// retainNICs returns the prior NIC for each planned NIC, or an empty NIC if the addresses will be new. Like Quorate, it
// matches a NIC by its MAC address, or else by its network. The position in the list does not identify a NIC.
func retainNICs(prior, planned []nicModel) []nicModel {
	// While a network is unknown, it is also unknown which of the other NICs will match.
	if slices.ContainsFunc(planned, func(nic nicModel) bool { return nic.Network == nil }) {
		return nil
	}
	claimed := map[string]bool{}
	for _, nic := range planned {
		claimed[macDigits(nic.MAC)] = true
	}
	retained := make([]nicModel, len(planned))
	for index, nic := range planned {
		for _, candidate := range prior {
			mac := macDigits(candidate.MAC)
			isMatch := macDigits(nic.MAC) == mac || (nic.MAC == nil && !claimed[mac])
			if isMatch && resourceNames.isSame(candidate.Network, nic.Network) {
				claimed[mac] = true
				retained[index] = candidate
				break
			}
		}
	}
	return retained
}

func toNICRequests(nics []nicModel) *[]api.NicRequest {
	requests := make([]api.NicRequest, len(nics))
	for index, nic := range nics {
		forwards := []api.ForwardRequest{}
		for _, forward := range nic.Forwards {
			forwards = append(forwards, api.ForwardRequest{
				Protocol: forward.Protocol, HostPort: *forward.HostPort, GuestPort: *forward.GuestPort,
				ClientAddress: forward.ClientAddress,
			})
		}
		requests[index] = api.NicRequest{
			Network:          *nic.Network,
			Address:          nic.Address,
			Mac:              nic.MAC,
			Model:            nic.Model,
			DefaultRoute:     nic.DefaultRoute,
			Vlan:             toNullable(omitEmpty(nic.VLAN)),
			Trunks:           toNullable(omitEmpty(nic.Trunks)),
			LinkDown:         nic.LinkDown,
			RateLimitMbps:    toNullable(nic.RateLimitMbps),
			SecurityGroups:   nic.SecurityGroups,
			AntiSpoofing:     nic.AntiSpoofing,
			AllowedAddresses: new(orEmpty(nic.Allowed)),
			Forwards:         &forwards,
		}
	}
	return &requests
}

// toNICUpdates is like toNICRequests. The two types differ only in the default of a field that is always sent.
func toNICUpdates(nics []nicModel) *[]api.NicUpdate {
	updates := []api.NicUpdate{}
	for _, request := range *toNICRequests(nics) {
		updates = append(updates, api.NicUpdate(request))
	}
	return &updates
}

func toNICModels(prior []nicModel, nics []api.VmNic) []nicModel {
	models := make([]nicModel, len(nics))
	copy(models, prior)
	for index, nic := range nics {
		forwards := []forwardModel{}
		for _, forward := range nic.Forwards {
			forwards = append(forwards, forwardModel{&forward.Protocol, &forward.HostPort, &forward.GuestPort, forward.ClientAddress})
		}
		isOverlay := nic.DnsName != nil
		var defaultRoute *bool
		if models[index].DefaultRoute != nil {
			defaultRoute = new(deref(nic.HasDefaultRoute))
		}
		models[index] = nicModel{
			Network:        resourceNames.toReference(models[index].Network, &nic.Network),
			Address:        fromNullable(nic.Address),
			MAC:            keepMACSpelling(prior, &nic.Mac),
			Model:          &nic.Model,
			DefaultRoute:   defaultRoute,
			VLAN:           new(deref(nic.Vlan)),
			Trunks:         new(deref(nic.Trunks)),
			LinkDown:       new(deref(nic.LinkDown)),
			RateLimitMbps:  nic.RateLimitMbps,
			SecurityGroups: new(isOverlay || deref(nic.SecurityGroups)),
			AntiSpoofing:   new(isOverlay || deref(nic.AntiSpoofing)),
			Allowed:        orEmpty(deref(nic.AllowedAddresses)),
			Forwards:       forwards,
			IPv6Address:    nic.Ipv6Address,
			DNSName:        nic.DnsName,
			GuestAddresses: orEmpty(nic.GuestAddresses),
		}
	}
	return models
}
