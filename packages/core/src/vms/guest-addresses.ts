/** The IP addresses that a VM's guest agent reports. The guest is untrusted, so they are used only for display. */
import * as z from 'zod';

export const MAX_GUEST_ADDRESSES_PER_NIC = 8;
export const GuestAddressSchema = z.union([z.ipv4(), z.ipv6()]);

/** What a node knows from a responding guest agent. `nics` has the NICs of the VM that have an address. */
export const GuestAgentReportSchema = z.object({
  nics: z
    .array(
      z.object({ mac: z.string().max(17), addresses: z.array(GuestAddressSchema).max(MAX_GUEST_ADDRESSES_PER_NIC) }),
    )
    .max(8),
});
export type GuestAgentReport = z.infer<typeof GuestAgentReportSchema>;

type AddressedNic = {
  readonly address: string | null;
  readonly ipv6Address?: string | undefined;
  readonly guestAddresses?: readonly string[] | undefined;
};

/** Returns all addresses of a NIC: those that Quorate assigned, followed by those that the guest reports. */
export const listNicAddresses = ({ address, ipv6Address, guestAddresses = [] }: AddressedNic): string[] => [
  ...new Set([...(address === null ? [] : [address]), ...(ipv6Address ? [ipv6Address] : []), ...guestAddresses]),
];
